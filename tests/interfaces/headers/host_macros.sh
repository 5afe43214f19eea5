#!/bin/sh
# Every public header compiles after the macros of host_macros.txt and of system headers, and leaves them
# defined.
# Usage: host_macros.sh INCLUDE_DIR COMPILER [INCLUDE_DIR_OF_A_DEPENDENCY...]
set -eu
include_dir=$1
compiler=$2
shift 2
for directory in "$@"; do set -- "$@" -idirafter "$directory" && shift; done
macros=$(grep -v '^#' "$(dirname "$0")/host_macros.txt" | xargs -n 1)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$include_dir"

# In one translation unit a header could pass only because another one includes it first.
status=0
for header in $(grep -rlE '^(namespace|template)' peerq); do
  if [ "$(grep -m 1 '^#include' "$header")" != '#include "peerq/base/header_begin.ipp"' ] ||
    [ "$(tail -n 1 "$header")" != '#include "peerq/base/header_end.ipp"' ]; then
    echo "$header must include peerq/base/header_begin.ipp first and header_end.ipp last"
    status=1
  fi
done
sed -n 's/^#pragma push_macro//p' peerq/base/header_begin.ipp | sort >"$work/suspended"
sed -n 's/^#pragma pop_macro//p' peerq/base/header_end.ipp | sort | diff "$work/suspended" - || status=1

{
  # libstdc++ removes min and max when it is first included, so that must happen before they are defined.
  printf '#include <%s>\n' cstddef signal.h sys/ioctl.h sys/sysmacros.h syslog.h termios.h
  # No expansion compiles, so that a macro cannot silently change the meaning of a header.
  echo "$macros" | sed 's/^\([A-Za-z_]*\).*/#undef \1\n#define & @/'
  find peerq -name '*.hpp' | sort | sed 's/.*/#include <&>/'
  echo "$macros" | sed 's/^\([A-Za-z_]*\).*/#ifndef \1\n#error \1 was removed\n#endif/'
} >"$work/host.cpp"
"$compiler" -std=gnu++20 -fsyntax-only -I . "$@" "$work/host.cpp" || status=1

# Restoring them must not undo that removal: the standard headers would no longer compile.
printf '%s\n' '#define min(a, b) @' '#include <peerq/version.hpp>' '#include <algorithm>' >"$work/first.cpp"
"$compiler" -std=c++20 -fsyntax-only -I . "$work/first.cpp" || status=1
exit $status
