#!/bin/sh
# oldest.sh [FLAG]...: tests with the old versions that the core and the most used modules require,
# which go.work otherwise raises. It runs the contract on every engine, the tests of these modules,
# and the integration tests of pgwake and oteloutbox. It passes the flags to go test.
set -eu
cd "$(dirname "$0")/.."
. scripts/env.sh
. scripts/modules.sh

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 130' INT TERM

# Only a replacement can select a lower version than the module of the tests requires.
# shellcheck disable=SC2086 # one word per module
requirements $old_modules | awk '!seen[$1]++' >"$tmp/versions"
# The tests also use the SDK of OpenTelemetry, which compiles only with the API of its own release.
otel=$(sed -n 's|^go.opentelemetry.io/otel ||p' "$tmp/versions")
printf 'go.opentelemetry.io/otel/%s %s\n' sdk "$otel" sdk/metric "$otel" >>"$tmp/versions"
{
	grep '^go ' go.work
	workspace_modules | while read -r dir; do (cd "$dir" && echo "use \"$PWD\""); done
	awk '{ print "replace", $1, "=>", $1, $2 }' "$tmp/versions"
} >"$tmp/go.work"
cp go.work.sum "$tmp"
export GOWORK="$tmp/go.work"
# shellcheck disable=SC2046 # one word per module
go list -m -f '{{.Replace}}' $(cut -d ' ' -f 1 "$tmp/versions")

packages=
for dir in $old_modules; do packages="$packages ./$dir"; done
status=0
run() { go test -vet=off -count=1 -timeout "${TIMEOUT:-15m}" "$@" || status=1; }
run -run '^TestContract(OnMySQL|OnMariaDB)?$' "$@" \
	./tests/contract ./tests/contract/mysql ./tests/contract/mariadb
# shellcheck disable=SC2086 # one word per package
run "$@" $packages ./outboxtest/... ./tests/drivers/modernc ./tests/telemetry
run -run '^Test(WakeUp|Listener)' "$@" ./tests/worker
exit $status
