#!/bin/sh
# servers.sh [SERVER]...: runs the tests that depend on the database server on each one, and prints a
# table of the results. A server is a product with its version, such as postgres-13, mysql-8.4 or
# mariadb-11.8, or a cluster of two nodes: galera or group-replication. scripts/server-binaries.sh
# installs them. It fails if a test fails or a server cannot be had.
set -u
cd "$(dirname "$0")/.." || exit 1

[ $# -gt 0 ] || set -- postgres-13 postgres-15 postgres-18 mysql-8.0.20 mysql-8.4 mysql-9.6 \
	mariadb-10.11 mariadb-11.8 sqlite-3.38 galera group-replication

# packages SERVER: prints the packages with tests that its planner, catalog or dialect can change.
# OUTBOX_ENGINE then skips their tests of other engines.
packages() {
	everywhere="worker schema operator enqueue declared failover"
	case $1 in
	postgres-*) echo contract "$everywhere" isolation security model ;;
	mysql-*) echo contract/mysql mysql "$everywhere" security ;;
	mariadb-*) echo contract/mariadb mysql "$everywhere" ;;
	galera | group-replication) echo cluster ;;
	esac
	# The oldest and the newest versions. Rows can only be counted from PostgreSQL 15 on.
	case $1 in postgres-13 | postgres-15 | postgres-18 | mysql-8.0.20 | mysql-9.6) echo cost ;; esac
}

out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
chmod a+rx "$out" # nodes of a cluster run as another user

for package in $(for server; do packages "$server"; done | tr ' ' '\n' | sort -u); do
	(cd tests && CGO_ENABLED=0 go test -vet=off -c -ldflags='-s -w' -tags cluster \
		-o "$out/$(echo "$package" | tr / -).test" "./$package") || exit 1
done

# run PACKAGE: runs the test program of a package.
run() {
	echo "-- tests/$1"
	(cd "tests/$1" && $as "$out/$(echo "$1" | tr / -).test" \
		-test.v -test.timeout "${TIMEOUT:-15m}") || echo "FAILED: tests/$1"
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
		echo "-- tests/contract/libsqlite"
		CGO_ENABLED=1 CGO_CFLAGS="-I$bin/../include" CGO_LDFLAGS="-L$bin/../lib -Wl,-rpath,$bin/../lib" \
			OUTBOX_SQLITE_VERSION=$version go test -vet=off -v -count=1 -timeout "${TIMEOUT:-15m}" \
			-tags libsqlite3,linked ./tests/contract/libsqlite || echo "FAILED: tests/contract/libsqlite"
		return
	fi
	case $product in
	postgres) export OUTBOX_PG_BIN="$bin" ;;
	mysql) export OUTBOX_MYSQL_BIN="$bin" ;;
	mariadb) export OUTBOX_MARIADB_BIN="$bin" ;;
	esac
	export OUTBOX_ENGINE="$product"
	for package in $(packages "$1"); do
		run "$package"
	done
}

# report SERVER: prints its row.
report() {
	log=$out/$1.log
	if grep -q '^NOT RUN' "$log"; then
		result="not run: $(sed -n 's/^NOT RUN: //p' "$log")"
		touch "$out/failed"
	else
		result=$(awk -f scripts/count-tests.awk "$log") || touch "$out/failed"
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
	grep -q '^FAILED' "$out/$server.log" &&
		grep -vE '^=== (PAUSE|CONT|RUN)|^ *--- (PASS|SKIP)' "$out/$server.log"
done
printf '| %-18s | result |\n|---|---|\n' server
for server; do
	report "$server"
done
[ ! -e "$out/failed" ]
