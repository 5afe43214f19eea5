#!/bin/sh
# Writes the golden files of a release with that release. Needed only when program/ stores or prints something
# new; never to make a failing test pass.
# Usage: make_golden.sh RELEASE [PROGRAMS]
# RELEASE is first, second, third, fourth, fifth, sixth, sixth_format_6 or seventh.
# PROGRAMS is a folder with the release's peerq and example_compatibility; by default they are built below
# build/released, which needs Boost.URL and Boost.JSON.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)
golden=$here/golden/${1:-} suffix=-${1:-} names='node cluster backup export'
case ${1:-} in
  first) commit=fba3c0e golden=$here/golden suffix='' names='node cluster backup' ;;
  second) commit=c47ddd2 ;;
  third) commit=a7d0634 ;;
  fourth) commit=2178c950 ;;
  fifth) commit=9579db96 ;;
  sixth | sixth_format_6) commit=31c220f4 ;;
  seventh) commit=e813f416 ;;
  *) echo "usage: make_golden.sh RELEASE [PROGRAMS]" >&2 && exit 2 ;;
esac
[ $# -gt 1 ] || "$here/build_release.sh" $commit "$root/build/released/$commit"
programs=$(realpath "${2:-$root/build/released/$commit/build/release/bin}")
program=$programs/example_compatibility

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p "$golden" $names

# pack NAME TAR_ARGUMENTS...
pack() {
  archive=$golden/$1.tar.gz
  shift
  tar -c -f "$archive" -I 'gzip -9n' --sparse --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner "$@"
}

tool() { LD_PRELOAD=$work/clock.so "$programs/peerq" "$@"; }

# From the third release on, lease time counts a machine's uptime between two runs (S2). The files must read
# the same at any time, so they are written under the ids of no real machine or boot.
on_other_machine() {
  cat /proc/sys/kernel/random/uuid >"$work/boot_id"
  tr -d - <"$work/boot_id" >"$work/machine-id"
  unshare --map-root-user --mount sh -ec 'mount --bind "$0/machine-id" /etc/machine-id
    mount --bind "$0/boot_id" /proc/sys/kernel/random/boot_id
    exec "$@"' "$work" "$@"
}

for name in node cluster; do (cd $name && on_other_machine "$program" write$suffix $name); done
if [ "$1" != first ] && [ "$1" != second ] && [ "$1" != third ]; then
  # The first queue of program/corrected_rules.cpp, and so all that follows, must be left to the replay.
  # On a busy machine the writes are slow enough to cause a checkpoint; repeat the script on an idle one.
  for directory in node/node cluster/peer1 cluster/peer2; do
    "$programs/peerq" --json inspect $directory >inspection
    if grep '"fourth.logged.rules.window".*"parts_counted":1' inspection; then
      echo "a checkpoint of $directory covers entries that should be only in the log" >&2
      exit 1
    fi
  done
fi
mv node/backup backup
if [ "$1" != first ]; then
  "${CXX:-c++}" -std=c++20 -shared -fPIC -o clock.so "$here/clock_preload.cpp" "$here/program/wall_clock.cpp"
  cp -pR node/node exported
  tool --dir exported export --output export/export.jsonl
fi
for name in $names; do
  cp -pR $name copy
  [ $name != export ] || tool --dir copy/imported import copy/export.jsonl
  (cd copy && "$program" read$suffix $name) >$name/expected.txt
  rm -rf copy
  pack $name -C $name .
done
