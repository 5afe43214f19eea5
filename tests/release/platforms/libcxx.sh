#!/bin/sh
# peerq builds with the newest clang and libc++ of conda-forge, and its programs run. The script runs the
# examples and the demo, and opens the released formats, all unoptimized.
# Usage: libcxx.sh SOURCE_DIR WORK_DIR; needs micromamba, and Debian for source packages.
#
# conda-forge builds its C++ libraries for libstdc++. Of those with standard types in their interfaces, date
# and prometheus-cpp are therefore compiled here, and fmt is used as headers. Cap'n Proto has no such types,
# and is linked as it is. Catch2 and RapidCheck are installed only so that CMake registers the tests.
. "$(dirname "$0")/toolchain.sh"

conda_environment clang clangxx libcxx-devel cmake ninja pkg-config capnproto cli11 fmt libboost-devel \
  libsodium 'lmdb<0.9.70' nlohmann_json openssl utfcpp xxhash catch2 rapidcheck aiosmtpd libcurl libpng \
  libuv zlib
"$source_dir/tests/release/platforms/debian_sources.sh" "$work/sources"
export PATH="$work/env/bin:$PATH" CC=clang CXX=clang++ CXXFLAGS=-stdlib=libc++

# build_library SOURCE_PACKAGE CMAKE_ARGUMENTS...: installs it into $work/libraries, once.
build_library() {
  package=$1
  shift
  [ ! -e "$work/$package/installed" ] || return 0
  rm -rf "${work:?}/$package"
  mkdir -p "$work/$package/source"
  cd "$work/$package"
  "$source_dir/tools/dev/private_apt.sh" "$work/apt" source source --only-source "$package"
  tar -xf ./*.orig.tar.?z -C source --strip-components=1 --no-same-owner
  cmake -S source -B build -G Ninja -DCMAKE_INSTALL_PREFIX="$work/libraries" -DCMAKE_INSTALL_LIBDIR=lib \
    -DCMAKE_POSITION_INDEPENDENT_CODE=ON "$@"
  cmake --build build -t install
  : >installed
}
build_library howardhinnant-date -DBUILD_TZ_LIB=ON -DUSE_SYSTEM_TZ_DB=ON
build_library prometheus-cpp -DENABLE_PULL=OFF -DENABLE_PUSH=OFF -DENABLE_TESTING=OFF

mkdir -p "$work/fmt"
cp "$work/env/lib/cmake/fmt/fmt-config-version.cmake" "$work/fmt/"
cat >"$work/fmt/fmt-config.cmake" <<'TEXT'
if(NOT TARGET fmt::fmt)
  add_library(fmt::fmt INTERFACE IMPORTED)
  set_target_properties(fmt::fmt PROPERTIES INTERFACE_COMPILE_DEFINITIONS FMT_HEADER_ONLY)
endif()
TEXT

cmake -S "$source_dir" -B "$work/build" -G Ninja -DCMAKE_BUILD_TYPE=Debug -DCMAKE_CXX_FLAGS_DEBUG=-O0 \
  -DPEERQ_WITH_HTTP=ON -DPEERQ_BUILD_BENCHMARKS=OFF -DPEERQ_BUILD_ALL_EXAMPLES=ON -DPEERQ_DOWNLOAD=OFF \
  -DCMAKE_PREFIX_PATH="$work/libraries" -Dfmt_DIR="$work/fmt" -DPEERQ_RAFT_SOURCE="$work/sources/raft"
cmake --build "$work/build" -t examples/all tools/all tools/demo/all compatibility
ctest --test-dir "$work/build" --output-on-failure --no-tests=error -R '^example: |^compatibility: .* whole$'

needed=$(readelf -d "$work/build/bin/peerq" | grep NEEDED)
if ! echo "$needed" | grep -qF libc++.so || echo "$needed" | grep -F libstdc++; then
  echo "libcxx.sh: the tool does not use libc++ alone" >&2
  exit 1
fi
