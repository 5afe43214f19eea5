#!/bin/sh
# Checks of the C interface that need other programs. Usage: interface.sh STEP ARGUMENT...
#   exports LIBRARY          it exports the functions of peerq.h and nothing else, under its soname
#   header CC CXX            the header is C99 and C++, has the library's error codes, and is fully tested
#   abi LIBRARY              abidiff finds no incompatible change from peerq_c.abi
#   update-abi               rewrites peerq_c.abi, after functions were added; refuses any other change
#   valgrind PROGRAM CASE... no invalid access and no leak
#   ruby LIBRARY             ruby-ffi sends and receives
#   koffi LIBRARY DIRECTORY  so does Node.js with koffi, which is installed in DIRECTORY
set -eu
here=$(cd "$(dirname "$0")" && pwd)
source_dir=$here/../../..
header=$source_dir/include/peerq.h
soname=libpeerq_c.so.1
compare="abidiff --no-added-syms --no-architecture"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
  echo "FAILED: $*"
  exit 1
}

# One declaration of a function per line.
prototypes() {
  grep -v '^#' "$header" | cc -E -P -x c - | tr '\n' ' ' | tr ';' '\n' | grep 'peerq_[a-z_]*('
}

functions() { prototypes | grep -o 'peerq_[a-z_]*(' | tr -d '(' | sort; }

exports() {
  functions >"$work/declared"
  nm -D --defined-only -P "$1" | awk '$2 != "A" { print $1 }' >"$work/exported"
  if grep -v '@@PEERQ_C_1' "$work/exported"; then fail "these symbols have no version"; fi
  sed 's/@.*//' "$work/exported" | sort | diff "$work/declared" -
  readelf -d "$1" | grep "SONAME.*\[$soname\]"
  if readelf -d "$1" | grep 'NEEDED.*libpeerq'; then fail "it depends on the ABI of the C++ library"; fi
}

check_header() {
  echo '#include <peerq.h>' >"$work/user"
  flags="-Wall -Wextra -pedantic -Werror -fsyntax-only -I $source_dir/include"
  "$1" -std=c99 -Wstrict-prototypes $flags -x c "$work/user"
  "$2" -std=c++11 $flags -x c++ "$work/user"
  sed -n 's/^  X(\([a-z_]*\),.*/\1/p' "$source_dir/include/peerq/base/errc.hpp" |
    awk 'BEGIN { print "PEERQ_OK = 0" } { print "PEERQ_" toupper($1) " = " NR }' >"$work/codes"
  sed -n '/PEERQ_OK = 0/,/^}/p' "$header" | grep -o 'PEERQ_.* = [0-9]*' | diff "$work/codes" -
  for function in $(functions); do
    grep -q "$function(" "$here/arguments.c" || fail "arguments.c does not call $function"
  done
}

# A release build has no debug information about types, and abidiff ignores the constants of a header. This
# library has the header's functions with their types, and an array for each constant that is one longer.
build_typed_library() {
  {
    cat "$header"
    prototypes | sed 's/$/ { __builtin_trap(); }/'
    grep -o 'PEERQ_[A-Z_]* = ' "$header" | sed 's/\(.*\) = /char value_of_\1[\1 + 1];/'
  } >"$work/typed.c"
  { cat "$source_dir/lib/bindings/c/exports.map" && echo 'CONSTANTS { global: value_of_*; };'; } \
    >"$work/exports.map"
  (cd "$work" && cc -std=c99 -g -fPIC -shared -o "$soname" typed.c \
    -Wl,-soname,$soname,--version-script=exports.map)
}

abi() {
  build_typed_library
  $compare "$here/peerq_c.abi" "$work/$soname"
  strip --strip-debug -o "$work/real.so" "$1"
  printf '[suppress_variable]\nsymbol_name_regexp = ^value_of_\n' >"$work/constants"
  $compare --suppressions "$work/constants" "$here/peerq_c.abi" "$work/real.so"

  # The comparison notices a changed parameter, and a changed constant.
  for change in 's/int timeout_ms/int64_t timeout_ms/' 's/PEERQ_EXTEND = 5/PEERQ_EXTEND = 6/'; do
    sed "$change" "$header" >"$work/peerq.h"
    (header=$work/peerq.h && build_typed_library)
    if $compare "$here/peerq_c.abi" "$work/$soname" >/dev/null; then fail "abidiff missed $change"; fi
  done
}

koffi() {
  mkdir -p "$2"
  cp "$here"/javascript/* "$2"
  if ! cmp -s "$2/package-lock.json" "$2/node_modules/.installed-lock"; then
    (cd "$2" && npm ci --ignore-scripts --no-audit --no-fund --no-update-notifier)
    cp "$2/package-lock.json" "$2/node_modules/.installed-lock"
  fi
  node "$2/hello.js" "$1" "$work/data"
}

step=$1
shift
case $step in
  exports | abi | koffi) "$step" "$@" ;;
  header) check_header "$@" ;;
  update-abi)
    build_typed_library
    $compare "$here/peerq_c.abi" "$work/$soname" || fail "peerq_c.abi pins the releases, and may only grow"
    abidw --no-architecture --no-corpus-path --no-comp-dir-path --no-show-locs --no-elf-needed \
      --no-parameter-names --out-file "$here/peerq_c.abi" "$work/$soname"
    ;;
  valgrind) valgrind -q --error-exitcode=1 --leak-check=full --fair-sched=yes "$@" ;;
  ruby) ruby "$here/hello.rb" "$1" "$work/data" ;;
  *) echo "interface.sh: unknown step $step" >&2; exit 2 ;;
esac
