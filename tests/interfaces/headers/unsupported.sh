#!/bin/sh
# A platform that peerq does not support gets exactly one error, which names the reason. Other targets are
# imitated by the compiler's predefined macros, so that no cross compiler is needed.
# Usage: unsupported.sh SOURCE_DIR COMPILER CMAKE
set -eu
source_dir=$1
compiler=$2
cmake=$3
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
status=0

# one_error ERROR_PATTERN REASON COMMAND...
one_error() {
  pattern=$1
  reason=$2
  shift 2
  if "$@" >"$work/output" 2>&1 || [ "$(grep -c "$pattern" "$work/output")" -ne 1 ] ||
    ! grep -qF "$reason" "$work/output"; then
    echo "FAILED: expected one error with '$reason' from: $*"
    head -n 40 "$work/output"
    status=1
  fi
}

# compiler_refuses REASON FLAGS...
compiler_refuses() {
  reason=$1
  shift
  for header in peerq.hpp asio.hpp fmt.hpp http.hpp version.hpp testkit/cluster.hpp engine/wording.hpp; do
    echo "#include <peerq/$header>" >"$work/host.cpp"
    one_error 'error:' "$reason" "$compiler" -fsyntax-only -I "$source_dir/include" "$@" "$work/host.cpp"
  done
}

# cmake_refuses REASON FLAGS
cmake_refuses() {
  rm -rf "$work/tree"
  one_error 'CMake Error' "$1" "$cmake" -G Ninja -S "$source_dir" -B "$work/tree" \
    -DCMAKE_CXX_COMPILER="$compiler" -DCMAKE_CXX_FLAGS="$2" -DPEERQ_DOWNLOAD=OFF
}

refused() {
  compiler_refuses "$1" -std=c++20 $2
  cmake_refuses "$1" "$2"
}

compiler_refuses 'peerq needs C++20' -std=c++17
compiler_refuses 'peerq needs C++20' -std=c++11
# CMake asks for C++20 itself. A compiler that has only a draft of it then reports this.
cmake_refuses 'peerq needs C++20' '-U__cplusplus -D__cplusplus=201709L'
refused 'peerq supports only Linux' -U__linux__
refused 'peerq supports only 64-bit targets' '-U__SIZEOF_POINTER__ -D__SIZEOF_POINTER__=4'
refused 'peerq supports only little-endian targets' '-U__BYTE_ORDER__ -D__BYTE_ORDER__=__ORDER_BIG_ENDIAN__'
mkdir "$work/old_library"
: >"$work/old_library/version"
refused 'peerq needs libstdc++ 16' "-I$work/old_library"
echo '#define _GLIBCXX_RELEASE 15' >"$work/old_library/version"
refused 'peerq needs libstdc++ 16' "-I$work/old_library"
too_old='peerq needs g++ 16 or clang 22 - its environment.yml'
compiler_refuses "$too_old" -std=c++17 -U__clang__ -U__GNUC__ -D__GNUC__=15
refused "$too_old" '-U__clang__ -D__clang__ -U__clang_major__ -D__clang_major__=21'
exit $status
