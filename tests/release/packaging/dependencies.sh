#!/bin/sh
# How peerq finds its dependencies, and what it says when it cannot. Nothing is compiled or downloaded:
# tests/release/platforms/without_libraries.sh builds the real sources.
# Usage: dependencies.sh SOURCE_DIR BUILD_DIR STEP
set -eu
source_dir=$1
build_dir=$2
step=$3
scratch=$build_dir/packaging/dependencies_$step
rm -rf "$scratch"
mkdir -p "$scratch"
cd "$scratch"

fail() {
  echo "$*" >&2
  cat output >&2
  exit 1
}

# configure OPTION...: configures the core library. The tree is reused, but not the options of earlier calls.
configure() {
  cmake -G Ninja -S "$source_dir" -B build -U 'PEERQ_BU*' -U 'PEERQ_*_SOURCE' -U 'PEERQ_WITH_*' \
    -U 'CMAKE_DISABLE_FIND_*' -U 'FETCHCONTENT_*' -U 'LMDB_*' -U 'RAFT_*' -U 'fmt_*' -U 'CapnProto_*' \
    -DPEERQ_DOWNLOAD=OFF -DPEERQ_WITH_TCP=OFF -DPEERQ_BUILD_TOOLS=OFF "$@"
}

accepted() { "$@" >output 2>&1 || fail "refused: $*"; }
refused() { if "$@" >output 2>&1; then fail "not refused: $*"; fi; }

# says PATTERN...: the last output matches each of them, wherever CMake broke its lines.
says() {
  for pattern; do tr -s ' \n' ' ' <output | grep -qE -- "$pattern" || fail "the output lacks: $pattern"; done
}

# header FILE PREFIX LAST_PART MAJOR MINOR LAST
header() {
  mkdir -p "$(dirname "$1")"
  printf "#define $2_VERSION_%s %s\n" MAJOR "$4" MINOR "$5" "$3" "$6" >"$1"
}

# lmdb_folder DIR MAJOR MINOR PATCH and raft_folder: folders with the files of a release, but no code.
lmdb_folder() {
  header "$1/lmdb.h" MDB PATCH "$2" "$3" "$4"
  (cd "$1" && touch mdb.c midl.c midl.h COPYRIGHT LICENSE)
}

raft_folder() {
  header "$1/include/raft.h.in" RAFT RELEASE "$2" "$3" "$4"
  mkdir "$1/src"
  touch "$1/LICENSE"
  for name in byte client configuration convert election entry err heap membership message progress raft \
    random recv recv_append_entries recv_append_entries_result recv_install_snapshot recv_request_vote \
    recv_request_vote_result recv_timeout_now replication restore state timeout tracing trail; do
    touch "$1/src/$name.c"
  done
}

# system NAME LMDB_VERSION RAFT_VERSION: the options that make these the system's libraries.
system() {
  header "$1/lmdb.h" MDB PATCH $(echo "$2" | tr . ' ')
  header "$1/raft.h" RAFT RELEASE $(echo "$3" | tr . ' ')
  echo 'static void mdb_env_open(void) {}' >>"$1/lmdb.h"
  echo 'static void raft_step(void) {}' >>"$1/raft.h"
  for name in lmdb raft; do echo '!<arch>' >"$1/lib$name.a"; done
  echo "-DLMDB_INCLUDE_DIR=$PWD/$1 -DLMDB_LIBRARY=$PWD/$1/liblmdb.a" \
    "-DRAFT_INCLUDE_DIR=$PWD/$1 -DRAFT_LIBRARY=$PWD/$1/libraft.a"
}

lmdb_folder lmdb/libraries/liblmdb 0 9 31
raft_folder raft 0 22 1
folders="-DPEERQ_LMDB_SOURCE=$PWD/lmdb -DPEERQ_RAFT_SOURCE=$PWD/raft"
bundle="-DPEERQ_BUNDLE_LMDB=ON -DPEERQ_BUNDLE_RAFT=ON"

# requires MODULES: which of lmdb and raft the pkg-config file asks for.
requires() {
  found=$(grep -E '^(Requires|Libs):' build/peerq-core.pc | grep -oE -- ' -llmdb|, raft' |
    grep -oE 'lmdb|raft' | sort | xargs)
  [ "$found" = "$1" ] || fail "peerq-core.pc requires \"$found\", not \"$1\""
}

choice() {
  fitting=$(system fitting 0.9.36 0.22.1)
  accepted configure $folders $fitting
  says "system's LMDB 0.9.36" "system's libraft 0.22.1"
  requires "lmdb raft"
  accepted configure $folders $fitting -DPEERQ_BUNDLE_LMDB=ON
  says "own LMDB, because PEERQ_BUNDLE_LMDB is on" "system's libraft"
  requires raft
  accepted configure $folders $(system untested 0.9.37 0.22.1)
  says "own LMDB, because LMDB 0.9.37 is newer than 0.9.36, .* returns disk space" "system's libraft"
  requires raft
  accepted configure $folders $(system unfit 1.0.0 0.22.0)
  says "own LMDB, because LMDB 1.0.0 .* not supported" "own libraft, because libraft 0.22.0 .* not supported"
  requires ""
  for name in lmdb raft; do echo 'for another machine' >"fitting/lib$name.a"; done
  (export PEERQ_LMDB_SOURCE="$PWD/lmdb" PEERQ_RAFT_SOURCE="$PWD/raft" && accepted configure $fitting)
  says "own LMDB, because .* cannot use .*liblmdb.a" "own libraft, because .* cannot use .*libraft.a"
  # The packages were removed after an earlier run had found them.
  rm -r fitting
  accepted configure $fitting "-DFETCHCONTENT_SOURCE_DIR_PEERQ_LMDB=$PWD/lmdb/libraries/liblmdb" \
    "-DFETCHCONTENT_SOURCE_DIR_PEERQ_RAFT=$PWD/raft"
  says "own LMDB, because LMDB was not found" "own libraft, because libraft was not found"
}

# Wherever downloads are allowed or their prohibition is tested, both sources are local URLs.
sources() {
  closed="-DPEERQ_LMDB_SOURCE=http://127.0.0.1:0/lmdb -DPEERQ_RAFT_SOURCE=http://127.0.0.1:0/raft"
  no_proxy=127.0.0.1
  export no_proxy
  refused configure $closed $(system unfit 1.0.0 0.22.0)
  says "LMDB 1.0.0 .* forbidden.* -DPEERQ_LMDB_SOURCE=PATH.* -DPEERQ_DOWNLOAD=ON.* libraft 0.22.0" \
    "-DPEERQ_RAFT_SOURCE=PATH.* -DPEERQ_WITH_CLUSTER=OFF"
  refused configure $closed $bundle -DPEERQ_DOWNLOAD=ON -DFETCHCONTENT_FULLY_DISCONNECTED=ON
  says -DFETCHCONTENT_FULLY_DISCONNECTED=OFF -DPEERQ_BUNDLE_LMDB=OFF -DPEERQ_BUNDLE_RAFT=OFF
  refused configure $closed $bundle -DPEERQ_DOWNLOAD=ON
  says "Downloading http://127.0.0.1:0/lmdb failed.* -DPEERQ_LMDB_SOURCE=PATH"

  tar -czf other.tar.gz raft
  raft_folder old_raft 0 22 0
  lmdb_folder new_lmdb 1 0 0
  # The rejected download comes twice, because it must not be kept.
  while read -r library source problem; do
    refused configure $folders $bundle "-DPEERQ_${library}_SOURCE=$source"
    says "$problem.* -DPEERQ_${library}_SOURCE=PATH"
  done <<END
RAFT file://$PWD/absent.tar.gz Downloading .*absent.tar.gz failed
RAFT file://$PWD/other.tar.gz other.tar.gz is not the pinned archive
RAFT file://$PWD/other.tar.gz other.tar.gz is not the pinned archive
RAFT $PWD/other.tar.gz other.tar.gz is not the pinned archive
RAFT $PWD/absent absent does not exist
RAFT $PWD/lmdb raft.h.in is missing
RAFT $PWD/old_raft libraft 0.22.0 .* not supported
LMDB $PWD/new_lmdb LMDB 1.0.0 .* not supported
END
}

without() { for package; do echo "-DCMAKE_DISABLE_FIND_PACKAGE_$package=ON"; done; }

missing() {
  needed="fmt CapnProto Sodium XxHash UtfCpp"
  optional=$(without Boost PrometheusCore nlohmann_json CLI11 Catch2 rapidcheck CURL PNG benchmark SQLite3)
  everything=
  for option in WITH_TCP WITH_HTTP BUILD_TOOLS BUILD_TESTS BUILD_EXAMPLES BUILD_ALL_EXAMPLES \
    BUILD_BENCHMARKS; do
    everything="$everything -DPEERQ_$option=ON"
  done
  refused configure $folders $everything $optional $(without $needed OpenSSL)
  for package in $needed; do says "-D${package}_ROOT=PATH\."; done
  for pair in Boost:WITH_TCP OpenSSL:WITH_TCP PrometheusCore:WITH_HTTP CLI11:BUILD_TOOLS \
    Catch2:BUILD_TESTS rapidcheck:BUILD_TESTS CURL:BUILD_ALL_EXAMPLES PNG:BUILD_ALL_EXAMPLES \
    benchmark:BUILD_BENCHMARKS SQLite3:BUILD_BENCHMARKS; do
    says "-D${pair%:*}_ROOT=PATH, or do without it: -DPEERQ_${pair#*:}=OFF"
  done
  # The advice is true. OpenSSL stays, because Cap'n Proto's package file may need it.
  advice=$(grep -oE -- '-DPEERQ_[A-Z_]+=OFF' output | sort -u)
  accepted configure $folders $everything $optional $advice
  accepted configure $folders $(without Raft) "-DPEERQ_RAFT_SOURCE=$PWD/absent" -DPEERQ_WITH_CLUSTER=OFF
}

# package NAME VERSION: wraps the installed package in one that accepts only its own major version.
package() {
  mkdir -p "$1-$2"
  cat >"$1-$2/$1ConfigVersion.cmake" <<END
set(PACKAGE_VERSION $2)
if(PACKAGE_FIND_VERSION_MAJOR EQUAL ${2%%.*})
  set(PACKAGE_VERSION_COMPATIBLE TRUE)
endif()
END
  real=$(sed -n "s/^$1_DIR:[A-Z]*=//p" "$build_dir/CMakeCache.txt")
  cat >"$1-$2/$1Config.cmake" <<END
include("$(ls "$real"/*[Cc]onfig.cmake)")
set($1_VERSION $2)
message(STATUS "read $1 $2")
END
  echo "-D$1_DIR=$PWD/$1-$2"
}

major_versions() {
  accepted configure $folders $(package CapnProto 1.1.0) $(package fmt 11.0.2)
  says "read CapnProto 1.1.0" "read fmt 11.0.2"
  refused configure $folders $(package CapnProto 0.8.0) $(package fmt 8.1.1)
  says "fmt 9 or newer .* has 8.1.1.* -Dfmt_DIR=PATH" "Proto 0.9 or newer .* has 0.8.0.* -DCapnProto_DIR=PATH"
}

installed() {
  mkdir project
  printf '%s\n' 'cmake_minimum_required(VERSION 4.4)' 'project(user CXX)' 'find_package(peerq REQUIRED)' \
    >project/CMakeLists.txt
  user() {
    cmake -G Ninja -S project -B build -U 'CMAKE_DISABLE_FIND_*' \
      "-DCMAKE_PREFIX_PATH=$build_dir/packaging/prefix_static" "$@"
  }
  accepted user $(without Boost fmt)
  refused user $(without Sodium)
  says "-DSodium_ROOT=PATH\."
  for package in LMDB Raft; do
    option=PEERQ_BUNDLE_$(echo $package | tr a-z A-Z)
    if grep -q "$option" "$build_dir/packaging/cache.cmake"; then
      accepted user $(without $package)
    else
      refused user $(without $package)
      says "-D${package}_ROOT=PATH, or build peerq with -D$option=ON"
    fi
  done
}

case $step in
  choice | sources | missing | major_versions | installed) "$step" ;;
  *) echo "dependencies.sh: unknown step $step" >&2; exit 2 ;;
esac
