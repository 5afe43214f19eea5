#!/bin/sh
# How cmake/PeerqUnits.cmake joins sources and takes edited ones out, in a small project that is really built.
# Usage: units.sh SOURCE_DIR CXX
set -eu
source_dir=$1
compiler=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
unset CMAKE_BUILD_PARALLEL_LEVEL
failures=0

# check TITLE EXPECTED ACTUAL
check() {
  [ "$2" != "$3" ] || return 0
  echo "FAILED: $1: expected '$2', got '$3'"
  failures=$((failures + 1))
}

mkdir 'a project'
cd 'a project'
cat >CMakeLists.txt <<'TEXT'
cmake_minimum_required(VERSION 4.4)
project(small CXX)
include("${UNITS}")
if(DEFINED MIB)
  peerq_limit_compilers(${MIB})
endif()
add_library(small STATIC)
file(GLOB part *.cpp)
peerq_add_units(small part)
TEXT
for name in a b c d e f g h i j k l; do echo "int $name() { return 0; }" >$name.cpp; done

configure() {
  cmake -G Ninja -B build "-DCMAKE_CXX_COMPILER=$compiler" "-DUNITS=$source_dir/cmake/PeerqUnits.cmake" \
    "$@" 2>&1
}

# Builds, and prints the files that were compiled.
compiled() {
  cmake --build build | sed -n 's|.*Building CXX object .*/\([a-z_0-9]*\)\.c..\.o$|\1|p' | sort | xargs
}

edit() {
  sleep 1 # some file systems keep only seconds
  for name in "$@"; do echo "// edited" >>"$name.cpp"; done
}

configure -DPEERQ_UNITY_SIZE=5 -DPEERQ_SPLIT_EDITED=ON >/dev/null
check "a first build" "part_0 part_1 part_2" "$(compiled)"
check "nothing has changed" "" "$(compiled)"
edit f
check "a first edit leaves the other units alone" "f part_1" "$(compiled)"
edit f
check "a second edit" "f" "$(compiled)"
edit a
check "another source" "a part_0" "$(compiled)"
edit a f
check "both stay apart" "a f" "$(compiled)"
check "each source is compiled once" 12 "$(nm build/libsmall.a | grep -c ' T ')"
edit b c d e g h i j k
check "after many edits, all return" "part_0 part_1 part_2" "$(compiled)"

edit a b e f g i j k
check "eight stay apart" "a b e f g h i j k l part_0" "$(compiled)"
edit c
check "the ninth sends one back" "c d part_2" "$(compiled)"
configure -DPEERQ_EDITED_SOURCES= >/dev/null
check "all are sent back by hand" "part_0 part_1 part_2" "$(compiled)"

configure -DPEERQ_SPLIT_EDITED=OFF >/dev/null
edit a
check "without the option" "part_0" "$(compiled)"

rm -r build
configure -DPEERQ_UNITY=none -DCMAKE_JOB_POOLS=link=1 -DCMAKE_JOB_POOL_LINK=link >/dev/null
pools=$(cat build/build.ninja build/CMakeFiles/rules.ninja | sed -n 's/^pool //p' | xargs)
check "the user's pools stay" "link peerq_compilers" "$pools"
check "no units" "a b c d e f g h i j k l" "$(compiled)"

# with_parent BEFORE AFTER: builds a project with these lines around its add_subdirectory. Prints the pools.
with_parent() (
  rm -rf '../a parent'
  mkdir '../a parent'
  cd '../a parent'
  echo 'int main() { return 0; }' >main.cpp
  cat >CMakeLists.txt <<TEXT
cmake_minimum_required(VERSION 4.4)
project(parent CXX)
$1
add_subdirectory("../a project" small)
$2
add_executable(parent main.cpp)
set_property(TARGET parent PROPERTY JOB_POOL_LINK link)
TEXT
  configure >/dev/null && cmake --build build >/dev/null &&
    sed -n 's/^pool //p' build/CMakeFiles/rules.ninja | xargs
)
for line in 'set_property(GLOBAL PROPERTY JOB_POOLS link=1)' 'set(CMAKE_JOB_POOLS link=1)' \
  'set_property(GLOBAL APPEND PROPERTY JOB_POOLS link=1)'; do
  check "a parent begins with $line" "link peerq_compilers" "$(with_parent "$line" "")"
  check "a parent ends with $line" "link peerq_compilers" "$(with_parent "" "$line")"
done

# units_for CORES: the text of all units of a tree that is configured for that many jobs.
units_for() {
  rm -r build
  CMAKE_BUILD_PARALLEL_LEVEL=$1 configure >/dev/null
  tail -n +1 build/Unity/*.cxx
}
for number in $(seq 100); do : >"more_$number.cpp"; done
units=$(units_for 2)
check "112 sources" "part_0.cxx part_1.cxx part_2.cxx" "$(ls build/Unity | xargs)"
for cores in 8 12 32; do check "the units for $cores cores" "$units" "$(units_for $cores)"; done

compilers_in() {
  configure -DCMAKE_JOB_POOL_COMPILE=peerq_compilers "-DMIB=$1" >/dev/null
  sed -n 's/^ *depth = //p' build/CMakeFiles/rules.ninja
}
check "the compilers follow the memory" 12 "$(compilers_in 24000)"
check "little memory" 2 "$(compilers_in 4000)"
check "hardly any memory" 1 "$(compilers_in 500)"

[ $failures -eq 0 ]
