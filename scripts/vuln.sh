#!/bin/sh
# vuln.sh: checks the dependencies of each module for retracted versions and known vulnerabilities.
# It fails if the vulnerability database is not reachable. VULNDB sets another one, which may be a
# file:// URL.
set -u
cd "$(dirname "$0")/.." || exit 1

govulncheck=golang.org/x/vuln/cmd/govulncheck@v1.9.0
database=${VULNDB:-https://vuln.go.dev}

status=0
echo "== retracted versions"
scripts/retracted.sh || status=1

# Each module is checked with the versions of its own go.mod, not with those of the workspace.
scripts/each.sh go run "$govulncheck" -db "$database" ./... || status=1

# A new application gets the drivers that the core requires, but only the core's tests import all
# of them.
echo "== the drivers that the core requires"
GOWORK=off go run "$govulncheck" -db "$database" -test ./... || status=1
exit $status
