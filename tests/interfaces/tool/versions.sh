#!/bin/sh
# Unsupported versions of LMDB and libraft are refused at configure time and at open.
# Usage: versions.sh PEERQ lmdb|raft PRELOAD_OTHER_VERSIONS SOURCE_DIR
. "$(dirname "$0")/common.sh"
preload=$3
source=$4

# refused TEXT COMMAND...
refused() {
  text=$1
  shift
  if "$@" >output 2>&1 </dev/null; then fail "not refused: $*"; fi
  tr -s ' \n' ' ' <output | grep -q -- "$text" || fail "no \"$text\" from: $* ($(cat output))"
}

accepted() { "$@" >output 2>&1 </dev/null || fail "refused: $* ($(cat output))"; }

# Creates the directory `data` by serving it for a moment. The arguments precede the command.
create_data() {
  under=$*
  start_server listening data --listen "shm://$work/socket"
  kill "$server"
  wait "$server"
  server=
}

# project PACKAGE LANGUAGE: a project that only finds the package.
project() {
  mkdir project
  cat >project/CMakeLists.txt <<END
cmake_minimum_required(VERSION 4.4)
project(versions $2)
list(APPEND CMAKE_MODULE_PATH "$source/cmake")
find_package($1 REQUIRED)
END
}

configure_with_lmdb() {
  mkdir -p include
  printf '#define MDB_VERSION_MAJOR %s\n#define MDB_VERSION_MINOR %s\n#define MDB_VERSION_PATCH %s\n' "$@" \
    >include/lmdb.h
  cmake -S project -B build -G Ninja -DLMDB_INCLUDE_DIR="$work/include" -DLMDB_LIBRARY="$work/liblmdb.so"
}

with_lmdb() {
  version=$1
  shift
  timeout $wait_limit env LD_PRELOAD="$preload" PEERQ_FAKE_LMDB="$version" "$tool" "$@"
}

lmdb() {
  project LMDB NONE
  for version in 0.9.23 0.9.70 0.9.90 1.0.0; do
    refused "LMDB $version.*0.9.24" configure_with_lmdb $(echo $version | tr . ' ')
    refused "version_mismatch.*LMDB $version.*0.9.24" \
      with_lmdb $version serve data --listen "shm://$work/socket"
    [ ! -e data ] || fail "a directory was created with LMDB $version"
  done
  create_data
  for version in 0.9.24 0.9.36 0.9.69; do
    accepted configure_with_lmdb $(echo $version | tr . ' ')
    accepted with_lmdb $version -d data queue create orders
  done
  # A release that is newer than the tested ones works, but its files are not compacted.
  create_data env LD_PRELOAD="$preload" PEERQ_FAKE_LMDB=0.9.36
  ! grep 'compaction is tested' log || fail "a warning with a tested LMDB"
  create_data env LD_PRELOAD="$preload" PEERQ_FAKE_LMDB=0.9.37
  grep -q 'compaction is tested.*0.9.37' log || fail "no warning: $(cat log)"
  accepted "$tool" backup data copy
  refused "LMDB 1.0.0" with_lmdb 1.0.0 -d data queue list
  refused "LMDB 1.0.0" with_lmdb 1.0.0 backup data second
  refused "LMDB 1.0.0" with_lmdb 1.0.0 restore copy restored
  accepted "$tool" -d data send orders one
}

raft() {
  project Raft C
  accepted cmake -S project -B build -G Ninja
  refused "release 0.22.1" env LD_PRELOAD="$preload" PEERQ_FAKE_RAFT=1 cmake -S project -B build -G Ninja
  accepted cmake -S project -B build -G Ninja
  refused "version_mismatch.*release 0.22.1" timeout $wait_limit env LD_PRELOAD="$preload" PEERQ_FAKE_RAFT=1 \
    "$tool" serve data --listen "shm://$work/socket" --peer "shm://$work/socket"
  [ ! -e data ] || fail "a directory was created"
  # A node that is alone does not use libraft.
  create_data
  accepted env LD_PRELOAD="$preload" PEERQ_FAKE_RAFT=1 "$tool" -d data queue create orders
}

"$step"
