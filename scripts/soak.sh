#!/bin/sh
# soak.sh: repeats the chaos test with a new seed each round, until a round fails or time is up, and
# prints a report of all rounds. Four rounds have all trials (tests/internal/chaos/trial.go).
#
#   CHAOS_FOR=30m        duration (default 10m)
#   CHAOS_ROUNDS=5       minimum number of rounds (default 1)
#   CHAOS_MESSAGES=10000 messages per round, 125 a second (default 5000)
#   CHAOS_SEED=1         seed of the first round (default random); a failing run prints its seed
#   CHAOS_CLOCKS=0       keeps the clocks of the workers correct
#
# The clocks of the workers are wrong by up to ten minutes in both directions. Go reads the clock
# without the C library, so the usual tools cannot change it. The test is built with a time.Now that
# adds the value of OUTBOX_TEST_CLOCK.
set -eu
cd "$(dirname "$0")/../tests"

: "${CHAOS_FOR=10m}" "${CHAOS_MESSAGES=5000}" "${CHAOS_CLOCKS=1}" "${CHAOS_ROUNDS=1}"
: "${CHAOS_SEED=$(od -An -N3 -tu4 /dev/urandom | tr -d ' ')}"
export CHAOS_SEED CHAOS_ROUNDS CHAOS_FOR CHAOS_MESSAGES CHAOS_CLOCKS GOWORK=off CGO_ENABLED=1

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
overlay=
if [ "$CHAOS_CLOCKS" = 1 ]; then
	std=$(go env GOROOT)/src/time
	cat >"$work/clock.go" <<-'GO'
		package time

		import "syscall"

		var testClock = func() int64 {
			text, _ := syscall.Getenv("OUTBOX_TEST_CLOCK")
			by, _ := ParseDuration(text)
			return int64(by / Second)
		}()
	GO
	sed '/^func Now() Time {/,/^}/ s/sec, nsec, mono := runtimeNow()/&; sec += testClock/' \
		"$std/time.go" >"$work/time.go"
	cat >"$work/overlay.json" <<-JSON
		{"Replace": {
			"$std/time.go": "$work/time.go",
			"$std/outbox_test_clock.go": "$work/clock.go"
		}}
	JSON
	overlay="-overlay=$work/overlay.json"
fi
go test -race $overlay -count=1 -run '^TestChaos$' -v -timeout 0 ./chaos
