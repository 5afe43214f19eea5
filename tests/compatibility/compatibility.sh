#!/bin/sh
# One compatibility test, on a copy of an archive in golden/.
# Usage: compatibility.sh RELEASE node|cluster PROGRAM
#        compatibility.sh RELEASE backup|format PROGRAM
#        compatibility.sh RELEASE export PROGRAM TOOL CLOCK_PRELOAD
#        compatibility.sh RELEASE examples|joined COMPILER FLAGS...
#        compatibility.sh RELEASE c COMPILER LIBRARY
#        compatibility.sh RELEASE python LIBRARY TOOL
# RELEASE is first, second, third, fourth or fifth. `joined` compiles most examples as one unit, which is much
# quicker, but lets one example use the headers of another.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
case $1 in
  first) golden=$here/golden read=read demo=examples/demo ;;
  *) golden=$here/golden/$1 read=read-$1 demo=tools/demo ;;
esac
c_cases='messages settling queues batches transactions calls cancelling lifetimes arguments bad_options'
python_tests='api asyncio manual'
if [ "$1" = fourth ] || [ "$1" = fifth ]; then
  c_cases="$c_cases consumer inspecting dead_letters schedules groups requests topics cancel_running"
  python_tests="$python_tests management topics"
fi
[ "$1" != fifth ] || python_tests="$python_tests drain"
name=$2
shift 2

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
case $name in
  c | python | joined) archive=examples ;;
  format) archive=cluster ;;
  *) archive=$name ;;
esac
tar -xzf "$golden/$archive.tar.gz" --no-same-owner
case $name in
  c | python) [ ! -e "$golden/corrections.patch" ] || git apply "$golden/corrections.patch" ;;
esac

# The build compiles the current examples, and other tests run the current C and Python programs. Those that
# have not changed since the release are therefore skipped.
is_current() {
  for path; do diff -rq "$path" "$here/../../$path" >/dev/null 2>&1 || return 1; done
  echo "unchanged since the release: $*"
}

fits_in_namespace() { ! grep -qE '^(#include "|template <>|namespace peerq)' "$1"; }

if [ "$name" = examples ] || [ "$name" = joined ]; then
  compile() { "$@" -std=c++20 -fsyntax-only -DEMAIL_SERVER='"server.py"' -DEMAIL_PYTHON='"python3"'; }
  : >headers.hpp
  echo '#include "headers.hpp"' >joined.cpp
  # The demo has many small sources; as one unit it takes a tenth of the time.
  is_current $demo/*pp || printf '#include "%s"\n' $demo/*.cpp >demo.cpp
  for source in examples/*.cpp examples/email/*.cpp examples/standalone/*.cpp demo.cpp; do
    if [ ! -e "$source" ] || is_current "$source"; then continue; fi
    echo "$source"
    if [ "$name" = joined ] && fits_in_namespace "$source"; then
      grep '^#include <' "$source" >>headers.hpp
      printf 'namespace example_%s {\n#include "%s"\n}\n' "$(wc -l <joined.cpp)" "$source" >>joined.cpp
    else
      compile "$@" "$source"
    fi
  done
  compile "$@" -Wno-return-type joined.cpp # in a namespace, `main` is an ordinary function
elif [ "$name" = c ]; then
  if is_current include/peerq.h tests/c/*; then exit 0; fi
  # With the release's header, it is the binary that a user has. With the current one, it is a rebuild.
  "$1" -std=c99 -D_GNU_SOURCE -I"$here/../../include" -Werror -fsyntax-only tests/c/*.c
  "$1" -std=c99 -D_GNU_SOURCE -Iinclude -pthread -o program tests/c/*.c "$2" -Wl,-rpath,"$(dirname "$2")"
  ./program $c_cases
elif [ "$name" = python ]; then
  # The release's tests and the programs of its manual, on the current package.
  mkdir lib
  ln -s "$here/../../lib/bindings" "$here/../../lib/bindings/python" lib # 0.2.0 had it in lib/python
  cp "$here/../../include/peerq.h" include
  for script in $python_tests; do
    files="tests/python/test_$script.py tests/python/support.py"
    [ $script != manual ] || files="$files docs/python.md"
    if is_current $files; then continue; fi
    PEERQ_LIBRARY=$1 PEERQ_TEST_TOOL=$2 python3 -B tests/python/test_$script.py
  done
elif [ "$name" = format ]; then
  # This version stores all that the release could, and must not raise the format for any of it.
  mkdir written
  (cd written && "$1" "write${read#read}" cluster)
  for peer in peer*; do cmp "$peer/FORMAT" "written/$peer/FORMAT"; done
else
  [ "$name" != export ] || LD_PRELOAD=$3 "$2" --dir imported import export.jsonl
  # expected.txt is what the release printed for the same files.
  "$1" $read "$name" >actual.txt
  diff -u -F '^[a-z]' expected.txt actual.txt
fi
