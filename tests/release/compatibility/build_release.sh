#!/bin/sh
# Builds a released commit from git history, with program/ added to it as an example.
# Usage: build_release.sh fba3c0e|c47ddd2|a7d0634|2178c950|9579db96|31c220f4|e813f416 DIRECTORY
# Afterwards DIRECTORY holds the sources, and DIRECTORY/build/release/bin has peerq and example_compatibility.
set -eu
release=$1
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)
mkdir -p "$2"
cd "$2"

history() { git -c safe.directory="$root" -C "$root" "$@"; }

if [ ! -e "unpacked-$release" ]; then
  if ! history cat-file -e "$release^{commit}" 2>/dev/null; then
    echo "the released commit $release is not in the git history of $root; use a full clone" >&2
    exit 1
  fi
  history archive -o "$PWD/sources.tar" "$release"
  tar -xf sources.tar
  rm sources.tar
  : >"unpacked-$release"
fi
rm -rf examples/compatibility
cp -pR "$here/program" examples/compatibility
(cd "$here/../.." &&
  cp -p --parents harness/storage/rebuilt.hpp support/eventually.hpp "$OLDPWD/examples/compatibility")
case $release in
  fba3c0e)
    too_new='second_release third_release fourth_release corrected_rules fifth_release sixth_release'
    ;;
  c47ddd2) too_new='third_release fourth_release corrected_rules fifth_release sixth_release' ;;
  a7d0634) too_new='fourth_release corrected_rules fifth_release sixth_release' ;;
  2178c950) too_new='fifth_release sixth_release' ;;
  9579db96) too_new=sixth_release ;;
  *) too_new= ;;
esac
for name in $too_new; do rm examples/compatibility/$name.*; done
# Before 0.5.0, the internal headers lay beside the public ones.
[ -e include/peerq/detail/declaration_support.hpp ] ||
  sed -i 's|<peerq/detail/\(.*_support\.hpp\)>|<peerq/\1>|' examples/compatibility/*.?pp
[ "$release" != 31c220f4 ] || cp -p "$here/golden/sixth/content.inc" examples/compatibility

export CCACHE_NOHASHDIR=1 CCACHE_BASEDIR="$PWD"
set -- -DPEERQ_BUILD_TESTS=OFF -DPEERQ_BUILD_BENCHMARKS=OFF
# 0.6.0 sizes its units by the machine's cores, and does not compile with every size.
[ "$release" != e813f416 ] || set -- "$@" -DPEERQ_UNITY_SIZE=200
cmake --preset release "$@"
cmake --build build/release -j "${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}" -t peerq_peerq example_compatibility
