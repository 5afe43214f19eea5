#!/bin/sh
# Runs one command of a list of steps for release_check.py, which sets PEERQ_BUILD_DIR.
# Usage: release_step.sh COMMAND [SEED]
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
builds=$PEERQ_BUILD_DIR
seed=${2:-}
plant=
command=soak # the trees are configured as for ./run soak
for file in packages build tests soak package; do . "$root/tools/dev/$file.sh"; done
bare_root=$builds/bare_root
tests=0 && failed=0

codename() { sed -n 's/^VERSION_CODENAME=//p' "$etc/os-release"; }
debian_archive() { apt_sources_with "$(codename)" | head -n 1 | cut -d '|' -f 1; }
in_git() { git -c safe.directory="$root" "$@"; }

# check_space DIRECTORY GIB
check_space() {
  free_gib=$(df -Pk "$1" | awk 'NR == 2 { print int($4 / 1048576) }')
  [ "$free_gib" -ge "$2" ] || echo "$2 GiB of free space in $1, which has $free_gib"
}

# check_need WORD: prints what is missing, if apt cannot provide it.
check_need() {
  case $1 in
    micromamba) is_present micromamba || echo "micromamba on the path" ;;
    large_tmp) check_space "${TMPDIR:-/tmp}" 16 ;;
    loop_devices) [ -w /dev/loop-control ] || echo "the right to use loop devices" ;;
    tun) [ -w /dev/net/tun ] || echo "the right to use /dev/net/tun" ;;
    bare_root)
      [ "$(id -u)" -eq 0 ] || echo "root, for debootstrap"
      [ -n "$(debian_archive)" ] || echo "a Debian archive among apt's sources"
      ;;
    history)
      for commit in $released_commits; do
        in_git cat-file -e "$commit" 2>/dev/null || echo "the released commit $commit; use a full clone"
      done
      ;;
  esac
}

# prepare GIB NEED...: names all that the user must provide, or else installs the missing packages.
prepare() {
  gib=$1
  shift
  lacking=$(
    unshare --pid --fork --mount-proc true 2>/dev/null || echo "root, to give each step a PID namespace"
    check_space "$builds" "$gib"
    for word in "$@"; do check_need "$word"; done
    survey "$(distribution)" "$@" | sed -n 's/^absent //p'
  )
  if [ -n "$lacking" ]; then
    echo "release-check: these are missing:" >&2
    echo "$lacking" | sed 's/^/  /' >&2
    exit 1
  fi
  need build test "$@"
}

# soak NAME OPTIONS...
soak() {
  name=$1
  shift
  ./run soak $([ "$name" = fuzz ] || echo --release) --only "$name" \
    $(soak_options "$*" "$(soak_amount "$name" 3)")
}

# The rest of the step uses a release tree of its own, which has the LMDB and libraft of the packages.
with_bundled() {
  builds=$builds/bundled
  export PEERQ_BUILD_DIR="$builds"
  # Configuring takes longer than some soaks, so it is repeated only if the pinned releases may have changed.
  pins=cmake/PeerqBundled.cmake
  if cmp -s $pins "$(tree_of release)/configured_pins"; then return; fi
  configure_bundled release
  cp $pins "$(tree_of release)/configured_pins"
}

# Builds all soak programs at once, which keeps both cores busy, and checks which libraries they got.
build_bundled_soaks() {
  build release peerq_soak peerq_preloads compatibility
  cd "$(bin_dir release)"
  for symbol in peerq_mdb_txn_begin peerq_raft_step; do nm peerq | grep -w $symbol; done
  if ldd peerq soak_* 2>&1 | grep -E 'liblmdb|libraft'; then exit 1; fi
  echo "bundled: programs $(ls soak_* | wc -l)"
}

report_tests() {
  echo "step: tests $tests failed $failed${seed:+ seed $seed}"
  [ "$failed" -eq 0 ]
}

# matrix EXPRESSION [TARGET...]: the tests with the label matrix whose names match.
matrix() {
  expression=$1
  shift
  keep_test_files_in_memory
  build release "${@:-build.ninja}"
  # With the output of the tests that pass, the log shows the clients' versions and any skipped case.
  count_tests release -L matrix -R "$expression" --verbose
  report_tests
}

# The tests that CI runs in the development tree, on the optimized code that is shipped.
optimized_tests() {
  keep_test_files_in_memory
  unpack_prometheus
  build release all frozen_programs
  count_tests release -LE '^matrix$'
  report_tests
}

# sanitized PRESET PART/PARTS SEED: an equal part of all the tests.
sanitized() {
  export PEERQ_SEED="$3"
  keep_test_files_in_memory
  build "$1"
  count_tests "$1" -I "${2%/*},,${2#*/}"
  report_tests
}

# sanitized_soak NAME OPTIONS...
sanitized_soak() {
  build asan_full "soak_$1" peerq_preloads
  tools/dev/soak_one.sh "$(bin_dir asan_full)" "$@"
}

# run_cases PRESET PROGRAM TEST_SPEC [OPTIONS...]: runs Catch2's cases without the settings that ctest gives
# them, each in its own process, and adds to $tests and $failed.
run_cases() {
  build "$1" "$2" peerq_preloads
  program=$(bin_dir "$1")/$2
  cases=$("$program" --list-tests --verbosity quiet "$3" | sed 's/[][,\"*~]/\\&/g' | grep .)
  cd "$(tree_of "$1")"
  shift 3
  while IFS= read -r title; do
    tests=$((tests + 1))
    "$program" "$title" "$@" </dev/null || failed=$((failed + 1))
  done <<TEXT
$cases
TEXT
}

# sanitized_way WAY
sanitized_way() {
  export PEERQ_TEST_WAY="$1"
  keep_test_files_in_memory
  run_cases asan_full peerq_integration "[ways]~[not_$1]~[heavy]"
  report_tests
}

# sweeps SEED: the tests that have a fixed seed, or try only a sample, under ctest.
sweeps() {
  export PEERQ_SEED="$1" RC_PARAMS="seed=$1" PEERQ_SWEEP_STRIDE=7
  export PEERQ_TEST_FIRST_ORDER="$1" PEERQ_TEST_ORDERS=100
  keep_test_files_in_memory
  run_cases release peerq_model '~[.]' --rng-seed "$1"
  run_cases release peerq_allocations '~[.]'
  run_cases release peerq_sim_tests 'auto join:*'
  run_cases release peerq_sim_tests 'start order:*'
  report_tests
}

# The next two functions divide ./run soak --only separate into steps.
separate_product() {
  select_objects -v '^tests/'
  $with_huge_pages ninja -C "$tree" -j "$jobs" -k 0 $objects
  build separate lib/all tools/all examples/all benchmarks/all
  echo "separate: units $units"
}

# separate_syntax EXPRESSION: finding a missing include needs no object file. The commands run without ninja,
# which would first build the programs that some tests start.
separate_syntax() {
  select_objects -P "$1"
  cd "$tree"
  ninja -t commands -s $objects | sed 's/$/ -fsyntax-only/' >syntax_commands
  [ "$(wc -l <syntax_commands)" -eq "$units" ]
  dirname $objects | xargs mkdir -p # for the dependency files
  $with_huge_pages xargs -a syntax_commands -d '\n' -n 1 -P "$jobs" sh -c
  echo "separate: units $units"
}

# select_objects GREP_ARGUMENTS...: sets $objects to the paths that these select, and $units to their number.
select_objects() {
  build separate peerq_wire_generated
  objects=$(ninja -C "$tree" -t targets all | sed -n 's/\.o: .*/.o/p' | grep "$@")
  units=$(echo "$objects" | wc -l)
}

remove_bare_root() { rm -rf --one-file-system "$bare_root"; }

# make_bare_root SUITE [PACKAGE]: a failed step leaves the root for inspection, until the next is made.
make_bare_root() {
  remove_bare_root
  tests/release/platforms/bare_root.sh make "$bare_root" "$1" "$(debian_archive)" ${2:-}
}

# with_packages [--only KIND]: makes the packages in $made, where tests/release/platforms/image.sh also takes
# them.
with_packages() {
  made=$builds/checked_packages
  rm -rf "$made"
  ./run package "$made" "$@"
  export PEERQ_TEST_PACKAGES="$made"
}

# try_archive SUITE...: uses the archive in a bare root of each of these Debian releases.
try_archive() {
  counts=
  for suite in "$@"; do
    make_bare_root "$suite"
    bash -o pipefail -c 'tests/release/packaging/archive_root.sh "$1" "$2" | tee "$1/archive.log"' - \
      "$bare_root" "$made"/peerq-*-linux-*.tar.gz
    counts="${counts:+$counts, }$suite $(sed -n 's/^archive: //p' "$bare_root/archive.log" | grep .)"
  done
  remove_bare_root
  echo "archive: $counts"
}

# The wheel goes into a virtual environment, and all packages into a bare root.
try_packages() {
  wheel=$(ls "$made"/*.whl)
  PEERQ_TEST_WHEEL=$wheel /usr/bin/python3 -B tests/interfaces/python/test_install.py Wheel
  make_bare_root "$(codename)"
  tests/release/packaging/debian_root.sh "$bare_root" "$made"
  remove_bare_root
  echo "packages: images $tests wheels 1 debian_packages $(ls "$made"/*.deb | wc -l)"
}

# run_in_bare_root COMMAND [OPTION]: ./run in the root's clone. Its output is also in $bare_root/COMMAND.log.
run_in_bare_root() {
  PEERQ_ROOT_CCACHE=$(ccache --get-config cache_dir) tests/release/platforms/bare_root.sh run "$bare_root" \
    bash -o pipefail -c "cd /peerq && ./run $* 2>&1 | tee /$1.log"
}

# readme_in_bare_root SUITE: the README's commands and the other tests of their tree, in a clone of the
# commit, on a system with only git, g++ 16 and CMake.
readme_in_bare_root() {
  make_bare_root "$1" git
  tests/release/platforms/bare_root.sh tools "$bare_root"
  in_git bundle create --quiet "$bare_root/peerq.bundle" HEAD
  tests/release/platforms/bare_root.sh run "$bare_root" git -c advice.detachedHead=false clone -q \
    /peerq.bundle /peerq
  run_in_bare_root example hello
  grep -x 'received: hello' "$bare_root/example.log"
  run_in_bare_root demo
  tail -n 1 "$bare_root/demo.log" | grep -x 'lost 0'
  run_in_bare_root test
  run_in_bare_root test --full
  demo=$(grep -E '^(records|lost) ' "$bare_root/demo.log" | xargs)
  tests=$(sed -n 's/^100% tests passed.* out of //p' "$bare_root/test.log" | tail -n 1 | grep .)
  remove_bare_root
  echo "readme: $demo tests $tests"
}

cd "$root"
eval "$1"
