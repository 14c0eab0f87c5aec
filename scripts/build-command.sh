#!/bin/sh
# build-command.sh vX.Y.Z DIR: builds the command of a release that scripts/release.sh has tagged in
# this clone, and puts an archive for each platform and their checksums into DIR. PLATFORMS selects
# others than the default ones.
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

for platform in $platforms; do
	os=${platform%/*} arch=${platform#*/}
	GOOS=$os GOARCH=$arch go install -ldflags='-s -w' "$root/cmd/outbox@$release"
	program=$(find "$GOPATH/bin" -type f)
	archive=$builds/outbox_${release#v}_${os}_$arch
	if [ "$os" = windows ]; then
		zip -q -j "$archive.zip" LICENSE "$program"
	else
		tar -czf "$archive.tar.gz" LICENSE -C "$(dirname "$program")" outbox
	fi
	rm "$program"
done
cd "$builds"
shasum -a 256 outbox_* >checksums.txt
