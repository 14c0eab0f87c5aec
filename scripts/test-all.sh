#!/bin/sh
# test-all.sh [FLAG]...: runs every test of the workspace with the race detector, and passes the
# flags to go test.
set -eu
cd "$(dirname "$0")/.."

# The race detector leaves out SQLite's translated C, where it would take most of the time. The other
# packages of modernc.org need it, or it reports races in encoding/json that do not exist. The flags
# are in GOFLAGS so that tests which build a program find its dependencies in the build cache.
# Optimising SQLite's C would take longer than its test.
export CGO_ENABLED=1 CGO_CFLAGS=-O0
GOFLAGS="$(go env GOFLAGS) -race '-gcflags=modernc.org/...=-d=checkptr=0'"
export GOFLAGS="$GOFLAGS '-gcflags=modernc.org/sqlite/lib=-race=false -d=checkptr=0'"

# The longest come first, and tests/api last because it needs the others compiled. make test-install
# and make lint run the two packages that are left out.
# shellcheck disable=SC2046 # one word per package
go test -vet=off -p "${PACKAGES:-3}" -parallel "${TESTS:-4}" -timeout "${TIMEOUT:-15m}" "$@" \
	./tests/worker ./tests/dashboard ./transports/amqp ./tests/contract/... ./tests/chaos \
	./tests/schema ./tests/mix ./tests/upgrade \
	$(go list work | grep -v -e /tests/api -e /tests/install -e /tests/internal/shape) ./tests/api
