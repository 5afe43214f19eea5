#!/bin/sh
# One compatibility test, on a copy of an archive in golden/.
# Usage: compatibility.sh first|second node|cluster PROGRAM
#        compatibility.sh second backup PROGRAM
#        compatibility.sh second export PROGRAM TOOL CLOCK_PRELOAD
#        compatibility.sh first|second examples COMPILER FLAGS...
set -eu
here=$(cd "$(dirname "$0")" && pwd)
case $1 in
  first) golden=$here/golden read=read demo=examples/demo ;;
  second) golden=$here/golden/second read=read-second demo=tools/demo ;;
esac
name=$2
shift 2

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
tar -xzf "$golden/$name.tar.gz" --no-same-owner

# The build compiles the current examples, so those that have not changed since the release are skipped.
is_current() { diff -rq "$1" "$here/../../$1" >/dev/null 2>&1; }

if [ "$name" = examples ]; then
  # The demo has many small sources; as one unit it takes a tenth of the time.
  is_current $demo || printf '#include "%s"\n' $demo/*.cpp >demo.cpp
  for source in examples/*.cpp examples/email/*.cpp examples/standalone/*.cpp demo.cpp; do
    if [ ! -e "$source" ] || is_current "$source"; then continue; fi
    echo "$source"
    "$@" -std=c++20 -fsyntax-only -DEMAIL_SERVER='"server.py"' "$source"
  done
else
  [ "$name" != export ] || LD_PRELOAD=$3 "$2" --dir imported import export.jsonl
  # expected.txt is what the release printed for the same files.
  "$1" $read "$name" >actual.txt
  diff -u -F '^[a-z]' expected.txt actual.txt
fi
