#!/usr/bin/env bash
# vitess.sh [TEST_FLAG]...: runs tests/vitess on Vitess keyspaces with two shards and with one. The
# first run builds Vitess, which takes a quarter of an hour on two cores.
set -euo pipefail
cd "$(dirname "$0")/.."

command -v mysql >/dev/null || {
	echo "vitess: needs the program mysql, such as that of the package mariadb-client" >&2
	exit 1
}

version=0.24.4
mysql=$(scripts/server-binaries.sh mysql 8.4)
home=$(dirname "$(dirname "$mysql")")/vitess-$version
if [ ! -e "$home/complete" ]; then
	echo "vitess: building $version" >&2
	mkdir -p "$home/bin" "$home/build"
	(
		cd "$home/build"
		[ -e go.mod ] || go mod init build
		programs=(vitess.io/vitess/go/cmd/{vtcombo,vttestserver,mysqlctl})
		go get "${programs[@]/%/@v$version}"
		GOWORK=off go build -o "$home/bin" "${programs[@]}"
		cp -r "$(go list -m -f '{{.Dir}}' vitess.io/vitess)/config" "$home"
	)
	chmod -R u+w,a+rX "$home"
	touch "$home/complete"
fi

# Vitess wants a client beside the server, and refuses to run as root.
data=$(mktemp -d -p "$([ -d /dev/shm ] && echo /dev/shm || echo "${TMPDIR:-/tmp}")" outbox-vitess-XXXX)
mkdir -p "$data/mysql/bin" "$data/vt"
ln -s "$(dirname "$mysql")"/{share,lib} "$data/mysql"
ln -s "$mysql"/* "$(command -v mysql)" "$data/mysql/bin"
cp -r tests/vitess/schema "$data"

# vttestserver passes no flags on to vtcombo. Errors must not quote values, and the contract needs
# more than four connections.
mkdir -p "$data/root/bin"
ln -s "$home/config" "$data/root"
ln -s "$home"/bin/{vttestserver,mysqlctl} "$data/root/bin"
cat >"$data/root/bin/vtcombo" <<-END
	#!/bin/sh
	exec "$home/bin/vtcombo" "\$@" --queryserver-config-terse-errors \\
		--queryserver-config-pool-size 16 --queryserver-config-transaction-cap 60
END
chmod +x "$data/root/bin/vtcombo"
as=()
if [ "$(id -u)" = 0 ]; then
	chown -R nobody "$data"
	as=(setpriv --reuid=nobody --regid="$(id -g nobody)" --clear-groups)
fi
cat >"$data/loopback.cnf" <<-END
	[mysqld]
	bind-address = 127.0.0.1
	mysqlx = OFF
	sync-binlog = 0
	innodb-flush-log-at-trx-commit = 0
END
port=$((20000 + RANDOM % 10000))
"${as[@]}" env VTROOT="$data/root" VT_MYSQL_ROOT="$data/mysql" VTDATAROOT="$data/vt" HOME="$data" \
	TMPDIR="$data" PATH="$data/root/bin:$data/mysql/bin:$PATH" \
	vttestserver --port=$port --keyspaces=shop,ids,plain,sequenced --num-shards=2,1,1,1 \
	--data-dir="$data/vt" --extra-my-cnf="$data/loopback.cnf" --schema-dir="$data/schema" \
	--mysql-bind-host=127.0.0.1 --vtcombo-bind-host=127.0.0.1 --grpc-bind-address=127.0.0.1 \
	>"$data/log" 2>&1 &
server=$!

# Without mysqladmin, Vitess cannot stop its mysqld, and mysqld_safe would start it again.
stop() {
	mysqld=$(cat "$data"/vt/vt_*/mysql.pid 2>/dev/null) &&
		kill -9 "$(ps -o ppid= -p "$mysqld" | tr -d ' ')" "$mysqld" || true
	kill "$server" 2>/dev/null && wait "$server" || true
	rm -rf "$data"
}
trap stop EXIT

gate=127.0.0.1:$((port + 3))
for second in $(seq 120); do
	mysql -h127.0.0.1 -P$((port + 3)) -uroot -e 'SHOW VITESS_SHARDS' 2>/dev/null | grep -q shop/80- && break
	if [ "$second" = 120 ] || ! kill -0 "$server" 2>/dev/null; then
		tail -n 20 "$data/log" >&2
		exit 1
	fi
	sleep 1
done
cd tests && OUTBOX_VITESS=$gate GOWORK=off go test -race -count=1 -timeout 30m -tags vitess "$@" ./vitess
