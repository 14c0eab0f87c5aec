# shellcheck shell=sh
# env.sh: is sourced by the checks, so that they find each other's packages in Go's build cache.

# The cache keeps packages with and without cgo apart, and only the race detector needs it.
export CGO_ENABLED=0

# Compilation takes a fifth less time with fewer garbage collections.
export GOGC="${GOGC:-400}" GOMEMLIMIT="${GOMEMLIMIT:-4GiB}"
