#!/bin/sh
# peerq builds with g++ 11, the oldest supported compiler, and its programs run. The script runs the examples
# and the demo, and opens the released formats, all unoptimized.
# Usage: gcc11.sh SOURCE_DIR WORK_DIR; needs g++-11 and the packages of ./run test.
. "$(dirname "$0")/toolchain.sh"

"$source_dir/tests/interfaces/headers/host_macros.sh" "$source_dir/include" g++-11
build_and_run_programs -DCMAKE_C_COMPILER=gcc-11 -DCMAKE_CXX_COMPILER=g++-11
