#!/bin/sh
# each.sh [-x DIR]... COMMAND...: runs the command in every module of the repository, with the
# other modules as they are here and with the dependencies that users get. It continues after a
# failure and fails at the end.
# -x skips a module and prints that it does.
set -u
cd "$(dirname "$0")/.." || exit 1

left_out=
while [ "${1-}" = -x ]; do
	left_out="$left_out $2"
	shift 2
done

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 130' INT

modules=$(find . -name go.mod -not -path '*/.*/*' -not -path '*/testdata/*' |
	sed -e 's#/go.mod$##' -e 's#^\./##' | sort)

# workspace DIR: prints the workspace for a module: itself, and the others in place of the versions
# that it requires. go.work would also raise its dependencies to the highest that any module needs.
workspace() {
	if [ "$1" = . ] || grep -q '^replace' "$1/go.mod"; then
		echo off # it requires no other, or replaces them itself
		return
	fi
	mkdir -p "$tmp/work/$1"
	cp go.work.sum "$tmp/work/$1"
	{
		grep '^go ' go.work
		echo "use \"$PWD/$1\""
		for other in $modules; do
			[ "$other" = "$1" ] ||
				echo "replace $(sed -n 's/^module //p' "$other/go.mod") => \"$PWD/$other\""
		done
	} >"$tmp/work/$1/go.work"
	echo "$tmp/work/$1/go.work"
}

# run DIR COMMAND...: runs the command in a module.
run() {
	dir=$1
	shift
	case "$left_out " in *" $dir "*)
		echo "== $dir: skipped: $*"
		return
		;;
	esac
	echo "== $dir: $*"
	work=$(workspace "$dir")
	(cd "$dir" && GOWORK=$work "$@") || echo "$dir" >>"$tmp/failed"
}

for module in $modules; do
	run "$module" "$@"
done

if [ -e "$tmp/failed" ]; then
	echo "failed in $(paste -s -d ' ' "$tmp/failed"): $*" >&2
	exit 1
fi
