#!/bin/sh
# build-command.sh vX.Y.Z DIR: builds the command of a release that scripts/release.sh has tagged in
# this clone, and puts an archive for each platform and their checksums into DIR. PLATFORMS selects
# others than the default ones. An archive has the command, its license and those of its libraries.
#
# It builds as a user does, with go install, so that the command knows its version.
set -eu
[ $# = 2 ] || {
	echo "usage: scripts/build-command.sh vX.Y.Z DIR" >&2
	exit 1
}
release=$1
mkdir -p "$2"
builds=$(cd "$2" && pwd)
cd "$(dirname "$0")/.."

root=github.com/gorm-outbox/outbox
platforms=${PLATFORMS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64}
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# The tags may never be published, so they stay out of the usual module cache.
GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"
export GOPROXY GOPATH="$tmp/go" GOMODCACHE="$tmp/modules" GOBIN='' GONOPROXY=$root GONOSUMDB=$root
export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.$PWD.insteadOf" GIT_CONFIG_VALUE_0="https://$root"
export GOWORK=off GOFLAGS="-modcacherw -trimpath" CGO_ENABLED=0

# copy_licenses NAME DIR: copies the licenses and notices of a library into the archive.
copy_licenses() {
	files=$(cd "$2" && find . -name testdata -prune -o -type f ! -name '*.go' -print |
		grep -iE '/[^/]*(licen[cs]e|copying|notice|patents)[^/]*$') || {
		echo "build-command.sh: $1 has no license file" >&2
		exit 1
	}
	echo "$files" | while read -r file; do
		mkdir -p "$(dirname "$content/licenses/$1/$file")"
		cat "$2/$file" >"$content/licenses/$1/$file"
	done
}

# add_licenses PROGRAM: adds the licenses of Go and of the modules that are linked into the program.
add_licenses() {
	mkdir -p "$content/licenses/go"
	go version -m "$1" >"$tmp/linked"
	libraries=$(awk -v own="$root" '$1 == "dep" && index($2, own) != 1 { print $2 "@" $3 }' "$tmp/linked")
	for library in $libraries; do
		copy_licenses "${library%@*}" "$(cd "$tmp" && go list -m -f '{{.Dir}}' "$library")"
	done
	# Some packages of Go move its license out of GOROOT. golang.org/x/text has the same one.
	license=$(go env GOROOT)/LICENSE
	[ -f "$license" ] || license=$content/licenses/golang.org/x/text/LICENSE
	cat "$license" >"$content/licenses/go/LICENSE"
	# The Mozilla Public License of the MySQL driver requires saying where its source is.
	printf '%s\n' "The command contains Go's standard library and the modules below, unmodified." \
		'"go mod download MODULE@VERSION" gets the source code of a module.' "" "$libraries" \
		>"$content/licenses/README"
}

for platform in $platforms; do
	os=${platform%/*} arch=${platform#*/}
	GOOS=$os GOARCH=$arch go install -ldflags='-s -w' "$root/cmd/outbox@$release"
	program=$(find "$GOPATH/bin" -type f)
	archive=$builds/outbox_${release#v}_${os}_$arch
	content=$tmp/${os}_$arch
	add_licenses "$program"
	cp LICENSE "$content"
	mv "$program" "$content"
	if [ "$os" = windows ]; then
		(cd "$content" && zip -q -r "$archive.zip" LICENSE licenses outbox.exe)
	else
		tar -czf "$archive.tar.gz" -C "$content" LICENSE licenses outbox
	fi
done
cd "$builds"
shasum -a 256 outbox_* >checksums.txt
