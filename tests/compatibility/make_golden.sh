#!/bin/sh
# Writes golden/ again with the released library. Needed only when program/ stores or prints something new;
# never to make a failing test pass.
# Usage: make_golden.sh [DIRECTORY]; the release is built in DIRECTORY, by default build/released.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
released=$(realpath -m "${1:-$here/../../build/released}")
"$here/build_release.sh" "$released"
program=$released/build/release/bin/example_compatibility

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# pack NAME TAR_ARGUMENTS...
pack() {
  archive=$here/golden/$1.tar.gz
  shift
  tar -c -f "$archive" -I 'gzip -9n' --sparse --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner "$@"
}

for name in node cluster; do
  mkdir "$work/$name"
  (cd "$work/$name" && "$program" write $name)
  cp -pR "$work/$name" "$work/copy"
  (cd "$work/copy" && "$program" read $name) >"$work/$name/expected.txt"
  rm -rf "$work/copy"
  pack $name -C "$work/$name" .
done
pack examples -C "$released" --exclude=examples/compatibility examples
