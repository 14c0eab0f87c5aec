#!/bin/sh
# servers.sh [SERVER]...: runs the tests that depend on the database server on each one, and prints a
# table of the results. A server is a product with its version, such as postgres-13, mysql-8.4 or
# mariadb-11.8, or a cluster of two nodes: galera or group-replication. scripts/server-binaries.sh
# installs them. It fails if a test fails or a server cannot be had.
set -u
cd "$(dirname "$0")/.." || exit 1

[ $# -gt 0 ] || set -- postgres-13 postgres-15 postgres-18 mysql-8.0.20 mysql-8.4 mysql-9.6 \
	mariadb-10.11 mariadb-11.8 sqlite-3.38 galera group-replication

# Everything that the planner, the catalog or the dialect can change: the contract, every protocol,
# claims and their plans, schema and migrations, isolation levels, failover.
postgres='TestContract|TestOneClaimNeverTakesMore|TestTheClaimRule|TestEveryProtocolCarries'
postgres="$postgres|TestEveryStatementUsesTheTable|TestOutboxesInOne|TestPlans|TestSchema|TestIsolation"
postgres="$postgres|TestWorkersUnder|TestWakeUp|TestClaims"
postgres="$postgres|TestAClaimNeeds|TestAClaimUnder|TestTheStatements|TestSecurity_Roles"
postgres="$postgres|TestEveryClaim|TestABurstIsNot|TestEachOutcomeOfABatch"
# The subtests for other servers, which are on the second or the third level.
others='(sqlite|mariadb|mysql|postgres_otherwise)'

out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
chmod a+rx "$out" # nodes of a cluster run as another user

# Packages with a TestMain have a server. Those without any of the tests would start it for nothing.
on_postgres=$(for main in tests/*/main_test.go; do
	grep -qE "^func ($postgres)" "${main%/*}"/*_test.go && basename "${main%/*}"
done)
packages=$on_postgres
for server; do
	case $server in postgres-* | sqlite-*) ;; *) packages="$on_postgres contract/mysql contract/mariadb mysql failover cluster" ;; esac
done
for package in $packages; do
	(cd tests && CGO_ENABLED=0 go test -vet=off -c -ldflags='-s -w' -tags cluster \
		-o "$out/$(echo "$package" | tr / -).test" "./$package") || exit 1
done

# run PACKAGE [ARG]...: runs the test program of a package.
run() {
	package=$1
	shift
	echo "-- tests/$package"
	(cd "tests/$package" && $as "$out/$(echo "$package" | tr / -).test" \
		-test.v -test.timeout "${TIMEOUT:-15m}" "$@") || echo "FAILED: tests/$package"
}
as=

# test_on SERVER: runs the tests on one server.
test_on() {
	product=${1%%-[0-9]*} version=${1##*-}
	case $product in
	galera)
		if [ ! -e /usr/lib/galera/libgalera_smm.so ] || ! command -v wsrep_sst_rsync; then
			echo "NOT RUN: the packages galera-4 and mariadb-server are not both installed"
			return
		fi
		# As root, a node cannot copy its data to another one.
		[ "$(id -u)" != 0 ] ||
			as="setpriv --reuid=nobody --regid=$(id -g nobody) --clear-groups env HOME=/tmp"
		OUTBOX_CLUSTER=$product run cluster
		return
		;;
	group-replication)
		OUTBOX_CLUSTER=$product run cluster
		return
		;;
	esac
	if ! bin=$(scripts/server-binaries.sh "$product" "$version" 2>"$out/$1.why"); then
		echo "NOT RUN: $(tail -n 1 "$out/$1.why")"
		return
	fi
	if [ "$product" = sqlite ]; then
		CGO_ENABLED=1 CGO_CFLAGS="-I$bin/../include" CGO_LDFLAGS="-L$bin/../lib -Wl,-rpath,$bin/../lib" \
			OUTBOX_SQLITE_VERSION=$version go test -vet=off -v -count=1 -timeout "${TIMEOUT:-15m}" \
			-tags libsqlite3,linked ./tests/contract/libsqlite || echo "FAILED: tests/contract/libsqlite"
		return
	fi
	if [ "$product" = postgres ]; then
		export OUTBOX_PG_BIN="$bin"
		for package in $on_postgres; do
			run "$package" -test.run "^($postgres)" \
				-test.skip "/$others|//$others"
		done
		return
	fi
	export OUTBOX_MYSQL_BIN="$bin" OUTBOX_MARIADB_BIN="$bin"
	run "contract/$product"
	run mysql -test.run "./^$product\$"
	run failover -test.run "./^$product\$"
}

# report SERVER: prints its row.
report() {
	log=$out/$1.log
	passed=$(grep -c -- '--- PASS' "$log") failed=$(grep -c -- '--- FAIL' "$log")
	if grep -q '^NOT RUN' "$log"; then
		result="not run: $(sed -n 's/^NOT RUN: //p' "$log")"
		touch "$out/failed"
	elif grep -q '^FAILED' "$log" || [ "$passed" = 0 ]; then
		result="FAILED: $failed of $((passed + failed)) tests"
		touch "$out/failed"
	else
		result="$passed tests passed"
	fi
	printf '| %-18s | %s |\n' "$1" "$result"
}

# Two servers run at a time, because tests and server mostly wait for each other.
running=
for server; do
	test_on "$server" >"$out/$server.log" 2>&1 &
	if [ -n "$running" ]; then
		wait
		running=
	else
		running=$server
	fi
done
wait

for server; do
	grep -q '^FAILED' "$out/$server.log" && cat "$out/$server.log"
done
printf '| %-18s | result |\n|---|---|\n' server
for server; do
	report "$server"
done
[ ! -e "$out/failed" ]
