name: release

on:
  workflow_dispatch:
    inputs:
      version:
        description: The version to release, such as v1.0.0
        required: true

permissions:
  actions: read # the result of CI
  contents: write # the commits, the tags and the release

concurrency: release

# Nothing leaves the runner before the last two steps. tests/install runs every step.
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    environment: release # holds RELEASE_KEY, if main is protected
    env:
      VERSION: ${{ inputs.version }}
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the earlier tags
          # Unlike the workflow's token, a deploy key can bypass a ruleset. Without the secret, git
          # uses the token.
          ssh-key: ${{ secrets.RELEASE_KEY }}
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26" # as in ci.yml, which rehearses these steps
          check-latest: true # the command is built with the latest security fixes
          cache-dependency-path: "**/go.sum"
      - name: check that CI has passed on this commit of main
        run: |
          if [ "$GITHUB_REF" != refs/heads/main ]; then
            echo "::error::Start this workflow on main."
            exit 1
          fi
          result=$(gh run list --workflow ci.yml --event push --commit "$GITHUB_SHA" --limit 1 \
            --json conclusion --jq '.[].conclusion')
          if [ "$result" != success ]; then
            echo "::error::CI has not passed on $GITHUB_SHA."
            exit 1
          fi
      - name: tag the modules
        run: |
          git config user.name "$GITHUB_ACTOR"
          git config user.email "$GITHUB_ACTOR_ID+$GITHUB_ACTOR@users.noreply.github.com"
          scripts/release.sh "$VERSION"
      - name: build the command
        run: scripts/build-command.sh "$VERSION" "$RUNNER_TEMP/builds"
      - name: push the commits and the tags
        run: git tag --list "$VERSION" "*/$VERSION" | xargs git push --atomic origin HEAD:main
      - name: publish the builds with the changelog
        run: |
          awk -v version="${VERSION#v}" '/^## / { inside = $2 == version; next } inside' \
            CHANGELOG.md >"$RUNNER_TEMP/notes.md"
          gh release create "$VERSION" --verify-tag --title "$VERSION" \
            --notes-file "$RUNNER_TEMP/notes.md" "$RUNNER_TEMP"/builds/*
