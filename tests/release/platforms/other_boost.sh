#!/bin/sh
# An application with another Boost's Asio and its own LMDB serves over tcp and HTTP through a static peerq
# that was built with the system's Boost. The tests of completion tokens run with that Asio too.
# Usage: other_boost.sh SOURCE_DIR WORK_DIR
# Needs micromamba, which gets the other Boost from conda-forge.
set -eu
[ $# -eq 2 ] || { echo "usage: other_boost.sh SOURCE_DIR WORK_DIR" >&2; exit 2; }
source_dir=$(realpath "$1")
mkdir -p "$2"
cd "$2"
work=$PWD
here=$source_dir/tests/release/platforms

fail() {
  echo "other_boost.sh: $*" >&2
  exit 1
}

export CMAKE_BUILD_PARALLEL_LEVEL="${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}"
if command -v ccache >/dev/null; then export CMAKE_CXX_COMPILER_LAUNCHER=ccache; fi

if [ ! -f boost/include/boost/version.hpp ]; then
  command -v micromamba >/dev/null || fail "micromamba is not installed"
  micromamba create -q -y -p "$work/boost" --override-channels -c conda-forge libboost-headers
fi
version_in() { sed -n 's/^#define BOOST_LIB_VERSION "\(.*\)"/\1/p' "$1/boost/version.hpp"; }
own=$(version_in /usr/include)
other=$(version_in boost/include)
[ "$own" != "$other" ] || fail "the system and conda-forge both have Boost $own"
"$here/debian_sources.sh" sources

# Without optimization nothing is inlined, so the linker could mix the most functions.
unoptimized="-DCMAKE_BUILD_TYPE=Release -DCMAKE_CXX_FLAGS_RELEASE=-O0"
cmake -G Ninja -S "$source_dir" -B peerq $unoptimized -DCMAKE_INSTALL_LIBDIR=lib -DPEERQ_WITH_HTTP=ON \
  -DCMAKE_C_FLAGS_RELEASE=-O0 -DPEERQ_WITH_TESTKIT=OFF -DPEERQ_BUILD_TOOLS=OFF \
  -DPEERQ_BUNDLE_LMDB=ON -DPEERQ_DOWNLOAD=OFF "-DPEERQ_LMDB_SOURCE=$work/sources/lmdb" \
  "-DPEERQ_RAFT_SOURCE=$work/sources/raft"
cmake --build peerq
cmake --install peerq --prefix "$work/prefix" >/dev/null
# libpeerq_shm is empty, because that transport is part of the core.
"$source_dir/tests/project/house/symbols.sh" $(find prefix/lib -name 'libpeerq*.a' ! -name libpeerq_shm.a)
if nm -u prefix/lib/libpeerq.a | grep ' mdb_'; then fail "peerq would call the application's LMDB"; fi

cmake -G Ninja -S "$here/other_boost" -B host $unoptimized "-DCMAKE_PREFIX_PATH=$work/prefix" \
  "-DHOST_BOOST=$work/boost/include"
cmake --build host
for run in 1 2 3 4 5; do
  rm -rf run
  mkdir run
  timeout 60 host/host "$work/run" >output || fail "run $run ended with status $? (124 is a timeout)"
  grep -q "^Boost $other, " output && grep -qx 'received: hello' output || fail "run $run: $(cat output)"
done
timeout 300 host/asio_tokens || fail "the tests of completion tokens failed"
host/asio_tokens --list-tests | grep -q cancel_after || fail "Boost $other is too old to test cancel_after"
echo "peerq has Boost $own; the application has $(head -n 1 output)"
