#!/bin/sh
# On a system without LMDB and libraft, a project takes peerq by a git URL and runs the README's program and a
# cluster of three peers: static and shared, as a subproject and installed.
# Usage: without_libraries.sh SOURCE_DIR WORK_DIR
# The libraries are hidden in a private mount namespace. That needs root or user namespaces, and overlayfs.
set -eu
[ $# -eq 2 ] || { echo "usage: without_libraries.sh SOURCE_DIR WORK_DIR" >&2; exit 2; }
source_dir=$(realpath "$1")
mkdir -p "$2"
work=$(realpath "$2")
here=$source_dir/tests/release/platforms

if [ "${PEERQ_OUTER_NAMESPACE:-}" = "" ]; then
  "$here/debian_sources.sh" "$work/sources"
  PEERQ_OUTER_NAMESPACE=$(readlink /proc/self/ns/mnt)
  export PEERQ_OUTER_NAMESPACE
  user=--map-root-user
  [ "$(id -u)" -ne 0 ] || user=
  exec unshare $user --mount --propagation private "$here/without_libraries.sh" "$source_dir" "$work"
fi

fail() {
  echo "without_libraries.sh: $*" >&2
  exit 1
}

[ "$PEERQ_OUTER_NAMESPACE" != "$(readlink /proc/self/ns/mnt)" ] || fail "not in a private mount namespace"
cd "$work"
export CMAKE_BUILD_PARALLEL_LEVEL="${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}"
if command -v ccache >/dev/null; then
  export CMAKE_C_COMPILER_LAUNCHER=ccache CMAKE_CXX_COMPILER_LAUNCHER=ccache CCACHE_BASEDIR="$work"
fi

library_files() {
  find /usr/include /usr/lib /usr/local/include /usr/local/lib -maxdepth 3 \( -name lmdb.h -o -name raft.h \
    -o -name 'liblmdb.*' -o -name 'libraft.*' -o -name lmdb.pc -o -name raft.pc \)
}

# Covers /usr with a read-only overlay that has a whiteout for each file.
hide_libraries() {
  files=$(library_files)
  [ -n "$files" ] || return 0
  mkdir -p whiteouts
  mount -t tmpfs tmpfs whiteouts
  for file in $files; do
    mkdir -p "whiteouts$(dirname "$file")"
    mknod "whiteouts$file" c 0 0
  done
  mount -t overlay overlay -o "ro,lowerdir=$work/whiteouts/usr:/usr" /usr
  [ -z "$(library_files)" ] || fail "still visible: $(library_files)"
}

# A repository with the sources as they are now.
commit_sources() {
  git init -q -b main repository
  set -- git --git-dir="$work/repository/.git" --work-tree="$source_dir" -C "$source_dir"
  "$@" add -A CMakeLists.txt LICENSE cmake include lib transports
  "$@" -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit -q --allow-empty \
    -m sources
}

# The programs also define every function of both libraries, as a program with its own copies does. A call
# from peerq to one of them aborts.
write_project() {
  mkdir -p project
  awk -v "directory=$work/project" -f "$source_dir/tests/release/packaging/readme/extract.awk" \
    "$source_dir/README.md"
  cp "$here/without_libraries/CMakeLists.txt" "$source_dir/examples/cluster.cpp" project
  cat sources/lmdb/libraries/liblmdb/lmdb.h sources/raft/include/raft.h.in |
    grep -oE '\b(mdb|raft)_[a-z0-9_]+\(' | sort -u |
    sed 's/.*/extern "C" void &) { __builtin_abort(); }/' >project/own_symbols.cpp
  grep -q mdb_txn_begin project/own_symbols.cpp
  grep -q raft_step project/own_symbols.cpp
}

# run_programs DIR
run_programs() {
  rm -rf run
  mkdir run
  (cd run && timeout 120 "../$1/hello" && timeout 120 "../$1/cluster") >output || fail "$1: $(cat output)"
  grep -x "received: hello" output
  grep -x "30 jobs done, although one of three peers was lost" output
}

# check_symbols KIND
check_symbols() {
  find "$1" -path '*/peerq_bundled_*' -name '*.o' -exec nm -gP --defined-only {} + | grep ' ' >symbols
  grep -q '^peerq_mdb_txn_begin T' symbols
  grep -q '^peerq_raft_step T' symbols
  if grep -v '^peerq_' symbols; then fail "these bundled symbols have no prefix"; fi
  [ "$1" = shared ] || return 0
  nm -DP "prefix_$1/lib/libpeerq.so" | cut -d ' ' -f 1 >dynamic
  if cut -d ' ' -f 1 symbols | grep -Fxf - dynamic; then fail "the shared library exports these"; fi
}

# try KIND OPTION...
try() {
  kind=$1
  shift
  echo "== $kind, as a subproject"
  cmake -G Ninja -S project -B "$kind" "-DPEERQ_URL=file://$work/repository" -DPEERQ_DOWNLOAD=OFF \
    -DCMAKE_BUILD_TYPE=Release -DCMAKE_CXX_FLAGS_RELEASE=-O0 -DCMAKE_INSTALL_LIBDIR=lib -DPEERQ_INSTALL=ON \
    -DPEERQ_WITH_HTTP=OFF -DPEERQ_WITH_TESTKIT=OFF "$@" >output 2>&1 || fail "$(cat output)"
  grep "own LMDB, because LMDB was not found" output
  grep "own libraft, because libraft was not found" output
  cmake --build "$kind"
  run_programs "$kind"

  echo "== $kind, installed"
  prefix=$work/prefix_$kind
  rm -rf "$prefix"
  cmake --install "$kind" --prefix "$prefix" >/dev/null
  check_symbols "$kind"
  for text in lmdb/LICENSE lmdb/COPYRIGHT raft/LICENSE; do
    [ -s "$prefix/share/doc/peerq/licenses/$text" ] || fail "the licence text $text is not installed"
  done
  cmake -G Ninja -S project -B "found_$kind" "-DCMAKE_PREFIX_PATH=$prefix"
  cmake --build "found_$kind"
  run_programs "found_$kind"

  echo "== $kind, with pkg-config"
  mkdir -p "linked_$kind"
  objects=found_$kind/CMakeFiles
  flags=$(PKG_CONFIG_PATH=$prefix/lib/pkgconfig:${PKG_CONFIG_PATH:-} pkg-config --libs peerq fmt)
  for program in hello cluster; do
    ${CXX:-c++} -o "linked_$kind/$program" "$objects/$program.dir"/*.o $flags "-Wl,-rpath,$prefix/lib"
  done
  run_programs "linked_$kind"
}

hide_libraries
commit_sources
write_project
# Between them, the two builds take each form of source. A file:// URL takes the path of the download.
try static "-DPEERQ_LMDB_SOURCE=$work/sources/lmdb" "-DPEERQ_RAFT_SOURCE=file://$work/sources/raft.tar.gz"
try shared "-DPEERQ_LMDB_SOURCE=$work/sources/lmdb" "-DPEERQ_RAFT_SOURCE=$work/sources/raft" \
  -DBUILD_SHARED_LIBS=ON -DPEERQ_WITH_TCP=OFF -DPEERQ_WITH_TESTKIT=ON
echo "without_libraries: all held"
