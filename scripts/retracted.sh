#!/bin/sh
# retracted.sh: fails if a module requires a version that its authors have retracted, because go get
# would warn our users about it. It also fails if it cannot find that out.
set -eu
cd "$(dirname "$0")/.."

# Our own modules are left out, because they may not be published yet.
required=$(find . -name go.mod -not -path '*/.*/*' -not -path '*/testdata/*' -exec awk '
	{ sub(/^require /, "") }
	$2 ~ /^v[0-9]/ && $1 !~ /gorm-outbox/ { print $1 "@" $2 }' {} + | sort -u)

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
cd "$tmp"
format='{{if .Retracted}}{{.Path}}@{{.Version}} is retracted: {{index .Retracted 0}}
{{- else if .Error}}{{.Path}}@{{.Version}} could not be checked: {{.Error.Err}}{{end}}'
# shellcheck disable=SC2086 # one word per module
findings=$(GOWORK=off go list -m -e -retracted -f "$format" $required)
[ -n "$findings" ] || exit 0
echo "$findings" >&2
exit 1
