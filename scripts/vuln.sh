#!/bin/sh
# vuln.sh: checks the dependencies of each module for known vulnerabilities. It fails if the
# vulnerability database is not reachable. VULNDB sets another one, which may be a file:// URL.
set -u
cd "$(dirname "$0")/.." || exit 1

govulncheck=golang.org/x/vuln/cmd/govulncheck@v1.9.0
database=${VULNDB:-https://vuln.go.dev}

exec scripts/each.sh go run "$govulncheck" -db "$database" ./...
