# What conan.sh and conda.sh share; sourced with their arguments SOURCE_DIR and WORK_DIR.
set -eu
[ $# -ge 2 ] || { echo "usage: ${0##*/} SOURCE_DIR WORK_DIR" >&2; exit 2; }
mkdir -p "$2"
source_dir=$(cd "$1" && pwd)
work=$(cd "$2" && pwd)
export CMAKE_BUILD_PARALLEL_LEVEL="${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}"
export CCACHE_NOHASHDIR=1 CCACHE_BASEDIR="$source_dir"

# conda_environment ARGUMENTS...: makes $work/env with the newest packages, and prints their versions.
# An earlier environment would keep its versions, and an earlier build would not notice the new ones.
conda_environment() {
  command -v micromamba >/dev/null || { echo "${0##*/}: needs micromamba on the path" >&2; exit 1; }
  rm -rf "$work/env" "$work/build"
  micromamba create --yes --quiet --prefix "$work/env" --override-channels --channel conda-forge "$@"
  micromamba list --prefix "$work/env" |
    awk '$1 ~ /^(gxx|cmake|libboost-headers|fmt|capnproto|lmdb)$/ { print $1, $2 }'
}

in_environment() { micromamba run --prefix "$work/env" "$@"; }
