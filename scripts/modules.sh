# shellcheck shell=sh
# modules.sh: is sourced by the scripts that compare or select the versions of dependencies.

# Most applications import these modules, so they require old versions: go get then leaves an
# application's own choice alone. The core comes first, because the others build on its versions.
# shellcheck disable=SC2034 # the other scripts use it
old_modules=". dashboard oteloutbox pgwake transports/email/smtp"

# workspace_modules: prints the directory of each module in go.work.
workspace_modules() { awk '$1 ~ /^\./ { sub(/^\.\//, "", $1); print $1 }' go.work; }

# requirements DIR...: prints the path and version of each dependency of these modules.
requirements() {
	for dir; do
		awk '$2 ~ /^v[0-9]/ && $1 !~ /gorm-outbox/ { print $1, $2 }' "$dir/go.mod"
	done
}
