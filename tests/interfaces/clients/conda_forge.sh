#!/bin/sh
# Makes an environment with conda-forge's newest PACKAGEs, and prints their versions. It replaces an existing
# environment, because installing into one would keep the old versions.
set -eu
[ $# -ge 2 ] || { echo "usage: ${0##*/} PREFIX PACKAGE..." >&2; exit 2; }
command -v micromamba >/dev/null || { echo "${0##*/}: needs micromamba on the path" >&2; exit 1; }
prefix=$1
shift
micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$@"
micromamba list --prefix "$prefix" | awk -v names=" $* " 'index(names, " " $1 " ") { print $1, $2 }'
