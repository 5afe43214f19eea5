#!/bin/sh
# One compatibility test, on a copy of an archive in golden/.
# Usage: compatibility.sh node|cluster PROGRAM
#        compatibility.sh examples COMPILER FLAGS...
set -eu
golden=$(cd "$(dirname "$0")/golden" && pwd)
name=$1
shift

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
tar -xzf "$golden/$name.tar.gz" --no-same-owner

if [ "$name" = examples ]; then
  # The demo has many small sources; as one unit it takes a tenth of the time.
  printf '#include "%s"\n' examples/demo/*.cpp >demo.cpp
  for source in examples/*.cpp examples/email/*.cpp examples/standalone/*.cpp demo.cpp; do
    echo "$source"
    "$@" -std=c++20 -fsyntax-only -DEMAIL_SERVER='"server.py"' "$source"
  done
else
  # expected.txt is what the release printed for the same files.
  "$1" read "$name" >actual.txt
  diff -u -F '^[a-z]' expected.txt actual.txt
fi
