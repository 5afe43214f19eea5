# Configuring and building; sourced by run. Each preset has its tree below $builds; a lock keeps two runs
# apart.

jobs=${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}
# One compiler cache for all trees and clones.
export CCACHE_NOHASHDIR=1 CCACHE_BASEDIR="$root"

# Put before a compiler or clang-tidy: with huge pages, they spend half as much time in the kernel.
with_huge_pages="env GLIBC_TUNABLES=glibc.malloc.hugetlb=1"

tree_of() { echo "$builds/$1"; }
bin_dir() { echo "$builds/$1/bin"; }

# The tree that a program is taken from: with a planted bug another than usual.
preset_for() { if [ -n "$plant" ]; then echo plants; else echo "$1"; fi; }

plants_of_this_version() { sed -n 's/^ *X(\([a-z0-9_]*\),.*/\1/p' "$root/include/peerq/base/plant.hpp"; }

check_plant() {
  [ -n "$plant" ] || return 0
  plants_of_this_version | grep -qxF -- "$plant" && return 0
  echo "run: unknown planted bug $plant; there are:" $(plants_of_this_version) >&2
  exit 2
}

# Runs a command with its output in a log, or shown on a terminal; a failure shows the log.
logged() {
  log=$1
  shift
  if [ -t 1 ]; then
    "$@" && return 0
  else
    "$@" >"$log" 2>&1 </dev/null && return 0
    cat "$log" >&2
  fi
  echo "run: failed: $*" >&2
  exit 1
}

# configure PRESET: parts whose packages are installed (`need`) are switched on, and stay on in a tree that
# has them.
configure() {
  tree=$(tree_of "$1")
  wanted=
  for part in TESTS BENCHMARKS ALL_EXAMPLES MQTT_EXAMPLE; do
    setting=OFF
    grep -q "^PEERQ_BUILD_$part:[A-Z]*=ON" "$tree/CMakeCache.txt" 2>/dev/null && setting=ON
    part_is_needed "$part" "$1" && setting=ON
    grep -q "^PEERQ_BUILD_$part:[A-Z]*=$setting" "$tree/CMakeCache.txt" 2>/dev/null ||
      wanted="$wanted -DPEERQ_BUILD_$part=$setting"
  done
  # CMake runs itself again for all of its files but the presets.
  [ -z "$wanted" ] && [ -f "$tree/build.ninja" ] && cmp -s "$root/CMakePresets.json" "$tree/presets.json" &&
    return 0
  # A tree that CMake has refused must not keep the compiler.
  [ -f "$tree/build.ninja" ] || wanted="$wanted --fresh"
  # The thread sanitizer does not start where the kernel scatters addresses widely.
  random_bits=$(cat /proc/sys/vm/mmap_rnd_bits 2>/dev/null || echo 0)
  if [ "${1%_full}" = tsan ] && [ "$random_bits" -gt 28 ] && setarch -R true; then
    wanted="$wanted -DCMAKE_CROSSCOMPILING_EMULATOR=setarch;-R"
  fi
  mkdir -p "$tree"
  (cd "$root" && logged "$tree.configure.log" flock "$tree.lock" cmake --preset "$1" -B "$tree" $wanted)
  cp "$root/CMakePresets.json" "$tree/presets.json"
}

part_is_needed() {
  case $1-$command-$2 in
    TESTS-test-* | TESTS-check-* | TESTS-soak-*) return 0 ;;
    ALL_EXAMPLES-test-dev | ALL_EXAMPLES-test-plants) [ -n "$all$full$filter" ] ;;
    ALL_EXAMPLES-check-lint) return 0 ;;
    *-separate) return 0 ;;
    ALL_EXAMPLES-example-*) [ "$(groups_of_example "$name")" = examples ] ;;
    MQTT_EXAMPLE-example-*) [ "$name" = mqtt ] ;;
    MQTT_EXAMPLE-soak-dev | MQTT_EXAMPLE-soak-release) [ -n "${builds_mqtt:-}" ] ;;
    MQTT_EXAMPLE-check-lint) return 0 ;;
    BENCHMARKS-check-lint | BENCHMARKS-bench-release) return 0 ;;
    *) return 1 ;;
  esac
}

# build PRESET TARGET...
build() {
  preset=$1
  shift
  echo "run: building $preset${1:+ ($*)}" >&2
  configure "$preset"
  tree=$(tree_of "$preset")
  built_trees="${built_trees:-}
$tree"
  logged "$tree.build.log" flock "$tree.lock" $with_huge_pages \
    cmake --build "$tree" -j "$jobs" -t "${@:-all}"
}
