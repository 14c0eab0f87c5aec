#!/bin/sh
# server-binaries.sh PRODUCT [VERSION]: unpacks a program that the tests run into the cache folder,
# and prints the directory of its executables. It needs no root, installs no system package and
# starts no service.
#
# Products: postgres, pgbouncer, mysql, mariadb, sqlite, rabbitmq, postfix, prometheus, promtool, jq
# and chromium. Without a version they come from apt's packages for this system, or else from
# conda-forge. A version of postgres, mysql or sqlite comes from conda-forge, and mariadb 11.8 from
# Debian.
set -eu

say() { echo "server-binaries: $*" >&2; }
die() {
	say "$*"
	exit 1
}

[ $# = 1 ] || [ $# = 2 ] || die "usage: scripts/server-binaries.sh PRODUCT [VERSION]"
product=$1 version=${2-}

# The same folder as in internal/testbin. Servers started by root run as another user, who cannot
# read root's home directory.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/outbox-servers
[ "$(id -u)" != 0 ] || cache=/var/cache/outbox-servers
cache=${OUTBOX_CACHE:-$cache}
home=$cache/$product${version:+-$version}
tree=$home/tree apt=$home/apt

has_apt() { command -v apt-get >/dev/null && command -v dpkg-deb >/dev/null; }

# from_conda PACKAGE: unpacks a package of conda-forge with its dependencies.
from_conda() {
	conda=$(command -v micromamba || command -v mamba || command -v conda) ||
		die "$product $version needs micromamba, mamba or conda on PATH"
	rm -rf "$home"
	CONDA_PKGS_DIRS=$cache/conda CONDA_REGISTER_ENVS=false XDG_CACHE_HOME=$cache/conda \
		"$conda" create -y -q -p "$home" --override-channels -c conda-forge "$1" >&2 ||
		die "conda-forge has no $1 for this system"
}

# from_apt PACKAGE... [OPTION]...: unpacks what apt would install, using package lists of its own.
from_apt() {
	has_apt || die "$product $version comes from apt's packages, and this system has no apt"
	mkdir -p "$tree" "$home/bin" "$apt/lists/partial" "$apt/archives/partial"
	options="-qq -o Dir::State::Lists=$apt/lists -o Dir::Cache=$apt -o Debug::NoLocking=1
		-o APT::Sandbox::User=root -o APT::Install-Recommends=false ${apt_options-}"
	# shellcheck disable=SC2086 # one word per option
	{ apt-get $options update && apt-get $options -y --download-only --reinstall install "$@"; } >&2 ||
		die "apt cannot download $*"
	for package in "$apt"/archives/*.deb; do
		dpkg-deb -x "$package" "$tree"
	done
	rm -rf "$apt"
	libraries=$(find "$tree/lib" "$tree/usr/lib" -maxdepth 2 \
		\( -name '*-linux-gnu*' -o -name postfix -o -name pulseaudio \) -type d 2>/dev/null |
		paste -s -d : -)
}

# wrap PROGRAM [VARIABLE=VALUE]...: adds a script to bin that runs an unpacked program with the
# unpacked libraries.
wrap() {
	program=$1
	shift
	[ -x "$program" ] || die "the packages of $product have no ${program#"$tree"}"
	printf '#!/bin/sh\nexec env LD_LIBRARY_PATH="%s" %s "%s" "$@" %s\n' \
		"$libraries" "$*" "$program" "${arguments-}" >"$home/bin/${program##*/}"
	chmod +x "$home/bin/${program##*/}"
}

postgres() {
	if [ -n "$version" ] || ! has_apt; then
		from_conda "postgresql${version:+=$version}"
		return
	fi
	from_apt '?reverse-depends(?exact-name(postgresql)) ?name(^postgresql-[0-9]+$)' # the default version
	for program in "$tree"/usr/lib/postgresql/*/bin/*; do
		wrap "$program"
	done
}

pgbouncer() {
	from_apt pgbouncer
	wrap "$tree/usr/sbin/pgbouncer"
}

# Debian has no MySQL.
mysql() { from_conda "mysql-server=${version:-8.4}"; }

# The tests link against the library, which is beside bin.
sqlite() { from_conda "sqlite${version:+=$version}"; }

mariadb() {
	if [ "$version" = 11.8 ]; then
		debian_release trixie
	fi
	from_apt mariadb-server-core
	share=$(dirname "$(find "$tree/usr/share" -type d -name english | head -n 1)")
	arguments="--lc-messages-dir='$share' --character-sets-dir='$share/charsets'"
	arguments="$arguments --plugin-dir='$tree/usr/lib/mysql/plugin'"
	wrap "$tree/usr/sbin/mariadbd"
	if [ "$version" = 11.8 ]; then # another release's C library needs its own loader
		loader=$(find "$tree" -name 'ld-linux*' | head -n 1)
		printf '#!/bin/sh\nexec "%s" --library-path "%s" "%s" "$@" %s\n' \
			"$loader" "$libraries" "$tree/usr/sbin/mariadbd" "$arguments" >"$home/bin/mariadbd"
	fi
	"$home/bin/mariadbd" --no-defaults --version | grep -qF " $version" ||
		die "no package of MariaDB $version runs on this system"
}

# debian_release SUITE: makes from_apt use that release of Debian, with all dependencies.
debian_release() {
	mkdir -p "$apt/parts"
	: >"$apt/status"
	mirror=$(grep -rhoE 'https?://[^ ]+/debian/?( |$)' /etc/apt/sources.list /etc/apt/sources.list.d \
		2>/dev/null | head -n 1)
	echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]" \
		"${mirror:-http://deb.debian.org/debian} $1 main" >"$apt/sources"
	apt_options="-o Dir::Etc::SourceList=$apt/sources -o Dir::Etc::SourceParts=$apt/parts
		-o Dir::State=$apt -o Dir::State::status=$apt/status"
}

rabbitmq() {
	from_apt rabbitmq-server
	erlang=$tree/usr/lib/erlang
	if [ -f "$erlang/bin/erl" ]; then # Erlang is not installed
		sed -i "s#/usr/lib/erlang#$erlang#" "$erlang/bin/erl" "$erlang"/erts-*/bin/erl
		ln -s "$erlang"/erts-*/bin/epmd "$home/bin"
	fi
	for program in rabbitmq-server rabbitmqctl; do
		wrap "$tree"/usr/lib/rabbitmq/lib/rabbitmq_server-*/sbin/$program "PATH='$erlang/bin':\"\$PATH\""
	done
}

# The test starts the master process itself, under fakeroot unless it runs as root.
postfix() {
	from_apt postfix fakeroot libfakeroot
	for program in "$tree"/usr/lib/postfix/sbin/*; do
		[ ! -x "$program" ] || wrap "$program"
	done
	printf '#!/bin/sh\nexec "%s" --lib "%s" --faked "%s" -- "$@"\n' "$tree/usr/bin/fakeroot-sysv" \
		"$(find "$tree" -name libfakeroot-sysv.so | head -n 1)" "$tree/usr/bin/faked-sysv" >"$home/bin/fakeroot"
	chmod +x "$home/bin/fakeroot"
}

prometheus() { from_conda prometheus; }

promtool() {
	if ! has_apt; then
		from_conda prometheus
		return
	fi
	from_apt prometheus
	find "$tree" -type f -size +1M ! -name promtool ! -name '*.so*' -delete # the server and its UI
	wrap "$tree/usr/bin/promtool"
}

jq() {
	if ! has_apt; then
		from_conda jq
		return
	fi
	from_apt jq
	wrap "$tree/usr/bin/jq"
}

chromium() {
	from_apt chromium-headless-shell fonts-dejavu-core
	echo "<fontconfig><dir>$tree/usr/share/fonts</dir><include ignore_missing='yes'>/etc/fonts/fonts.conf</include></fontconfig>" \
		>"$home/fonts.conf"
	wrap "$tree/usr/lib/chromium/chromium-headless-shell" "FONTCONFIG_FILE='$home/fonts.conf'"
}

if [ ! -e "$home/complete" ]; then
	case $product in
	postgres | pgbouncer | mysql | mariadb | sqlite | rabbitmq | postfix) ;;
	prometheus | promtool | jq | chromium) ;;
	*) die "unknown product $product" ;;
	esac
	say "unpacking $product${version:+ $version} into $home"
	rm -rf "$home"
	umask 022
	mkdir -p "$cache"
	trap '[ -e "$home/complete" ] || rm -rf "$home"' EXIT
	"$product"
	chmod -R a+rX "$home"
	touch "$home/complete"
fi
echo "$home/bin"
