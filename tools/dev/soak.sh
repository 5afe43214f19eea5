# ./run soak; sourced by run. Programs and how much of each is done: tests/properties/soak/programs.txt.

soak_table=$root/tests/properties/soak/programs.txt
# The upgrade soak mixes this version with the last of these releases, and checks that it refuses the other.
released_commits="31c220f4 e813f416"
# These run on simulated time, so the machine's load cannot change their results.
simulated_soaks="sim raft node model"

soak_names() { sed -n 's/^\([a-z]*\) *|.*/\1/p' "$soak_table"; }

# The tree that a program is built in.
soak_tree=dev
soak_preset() { if [ "$1" = fuzz ]; then echo fuzz; else preset_for $soak_tree; fi; }

# soak_amount NAME COLUMN: the options for the long soak (2), the release check (3) or the quick soak (4).
soak_amount() { awk -F'|' -v name="$1" -v column="$2" '$1 ~ "^" name " *$" { print $column }' "$soak_table"; }

# The given options, and those of the programme that are not among them.
soak_options() {
  given=$1
  set -- $2
  while [ $# -gt 1 ]; do
    case " $given " in *" $1 "*) ;; *) given="$given $1 $2" ;; esac
    shift 2
  done
  echo "$given"
}

# The programs that soak_upgrade and soak_workers start: those of this tree, and those of the releases.
build_all_versions() {
  need released
  build $soak_tree peerq_peerq compatibility
  export PEERQ_RELEASED="$builds/released"
  mkdir -p "$PEERQ_RELEASED"
  for commit in $released_commits; do
    echo "run: building the released commit $commit" >&2
    logged "$PEERQ_RELEASED/$commit.log" flock "$PEERQ_RELEASED/$commit.lock" \
      "$root/tests/release/compatibility/build_release.sh" $commit "$PEERQ_RELEASED/$commit"
  done
}

run_soak() {
  only= && quick= && options= && left_out=
  while [ $# -gt 0 ]; do
    case $1 in
      --only) [ $# -ge 2 ] || wrong_usage "--only needs a name"; only=$2; shift ;;
      --quick) quick=1 ;;
      --release) soak_tree=release ;;
      --no-simulations) left_out=$simulated_soaks ;;
      --faults)
        case ${2:-} in '' | *[!a-z_,]*) wrong_usage "--faults needs names, separated by commas" ;; esac
        options="$options $1 $2"
        shift
        ;;
      --cycles | --images | --steps | --runs | --seeds | --spread-seeds | --seed | --stride | \
        --deployment-seeds | --topic-seeds | --service-seeds | --gib | --minutes | --peers | --messages | \
        --backlog)
        case ${2:-} in '' | *[!0-9.]*) wrong_usage "$1 needs a number" ;; esac
        options="$options $1 $2"
        shift
        ;;
      *) wrong_usage "soak: unknown $1" ;;
    esac
    shift
  done
  case $only in
    '') [ -z "$options" ] || wrong_usage "these options need --only" ;;
    steady) wrong_usage "this version has no soak $only" ;;
    planted) [ -z "$plant$options" ] || wrong_usage "--only planted tries every bug, without options" ;;
    matrix | separate) [ -z "$plant$options$quick" ] || wrong_usage "--only $only takes no options" ;;
    *) soak_names | grep -qxF -- "$only" || wrong_usage "soak: unknown name $only" ;;
  esac
  [ -z "$left_out" ] || [ "$quick:$only" = 1: ] || wrong_usage "--no-simulations needs --quick, and no --only"
  [ "$only$plant" = "$only" ] || [ "$only" != fuzz ] || wrong_usage "planted bugs are not fuzzed"
  case $only:$plant in upgrade:?* | workers:?*) wrong_usage "the soak $only takes no planted bug" ;; esac
  case $soak_tree:$only:$plant in
    release:planted:* | release:fuzz:* | release:separate:* | release:*:?*)
      wrong_usage "planted bugs, fuzz and separate have trees of their own, and take no --release"
      ;;
  esac
  case "$only: $options " in
    sim:*) ;;
    *" --spread-seeds "*) wrong_usage "only sim takes --spread-seeds" ;;
    *" --deployment-seeds "*) wrong_usage "only sim takes --deployment-seeds" ;;
    *" --topic-seeds "*) wrong_usage "only sim takes --topic-seeds" ;;
    *" --service-seeds "*) wrong_usage "only sim takes --service-seeds" ;;
  esac
  case "$only: $options " in
    partition:*) ;;
    *" --faults "*) wrong_usage "only partition takes --faults" ;;
    kill:* | sim:*) ;;
    *" --peers "*) wrong_usage "only kill, sim and partition take --peers" ;;
  esac
  need build test
  case $only in planted | matrix | separate) "soak_$only"; exit ;; esac
  if [ -n "$only" ]; then soak_only; fi
  if [ -n "$quick" ]; then soak_quick; else soak_long; fi
}

soak_only() {
  preset=$(soak_preset "$only")
  column=2
  [ -z "$quick" ] || column=4
  [ "$only" != fuzz ] || need clang
  case $only in partition | bridge | links | deploys) need network ;; esac
  build "$preset" "soak_$only" peerq_preloads
  case $only:$quick in upgrade:* | workers:) build_all_versions ;; esac
  options=$(soak_options "$options" "$(soak_amount "$only" $column)")
  exec "$root/tools/dev/soak_one.sh" "$(bin_dir "$preset")" "$only" $options
}

soak_planted() {
  build plants peerq_soak peerq_preloads
  exec "$root/tools/dev/planted.sh" "$root" "$(bin_dir plants)" $(plants_of_this_version)
}

# Adds the example mqtt to the tree, and its broker to the path.
with_mqtt() {
  need mqtt
  unpack_mosquitto
  builds_mqtt=1
}

# count_tests PRESET CTEST_ARGUMENTS...: runs these tests, and adds to $tests and $failed.
count_tests() {
  tree=$(tree_of "$1")
  shift
  failures=$tree/Testing/Temporary/LastTestsFailed.log
  rm -f "$failures"
  tests=$((tests + $(ctest --test-dir "$tree" -N "$@" | sed -n 's/^Total Tests: //p')))
  # ctest also fails if it finds no test, and then writes no list.
  run_ctest "$tree" "$@" || failed=$((failed + $(grep -sc '' "$failures" || echo 1)))
}

# Every API and cluster test on every transport, the shared library, more ways to build inside another
# project, other platforms, and all tests with each sanitizer and all its checks.
soak_matrix() {
  began=$(date +%s)
  need examples clang celery clients package file_systems image image_test network
  with_mqtt
  command -v micromamba >/dev/null || { echo "run: the matrix needs micromamba on the path" >&2; exit 1; }
  unpack_postgresql
  tests=0 && failed=0
  build $soak_tree
  count_tests $soak_tree -L matrix
  for sanitizer in tsan_full asan_full; do
    build $sanitizer
    count_tests $sanitizer
  done
  echo "matrix: tests $tests violations $failed seed 0 seconds $(($(date +%s) - began))"
  [ "$failed" -eq 0 ]
}

# Compiles every source and every header by itself: a unity group can hide a missing include.
soak_separate() {
  began=$(date +%s)
  need bench examples mqtt clang
  build separate all peerq_soak peerq_headers peerq_other_sources
  units=$(grep -c '"file":' "$(tree_of separate)/compile_commands.json")
  echo "separate: units $units violations 0 seed 0 seconds $(($(date +%s) - began))"
}

# write_quick_soak DIRECTORY TIMEOUT NAME...: makes DIRECTORY a ctest directory with a short run of each.
write_quick_soak() {
  directory=$1
  timeout=$2
  shift 2
  mkdir -p "$directory"
  for name in "$@"; do
    case $(soak_amount "$name" 4) in *--*) ;; *) continue ;; esac
    printf 'add_test("soak %s" "%s" "%s" %s %s)\n' \
      "$name" "$root/tools/dev/soak_one.sh" "$(bin_dir $soak_tree)" "$name" "$(soak_amount "$name" 4)"
    echo "set_tests_properties(\"soak $name\" PROPERTIES LABELS soak TIMEOUT $timeout PROCESSORS 2)"
    # The longest one starts first.
    [ "$name" != sim ] || echo 'set_tests_properties("soak sim" PROPERTIES COST 100)'
    # It mostly waits, so it starts early and runs beside the others.
    [ "$name" != links ] || echo 'set_tests_properties("soak links" PROPERTIES COST 50 PROCESSORS 1)'
    # These check limits on real time.
    case $name in
      partition | deploys | workers) echo "set_tests_properties(\"soak $name\" PROPERTIES RUN_SERIAL TRUE)" ;;
    esac
  done >"$directory/CTestTestfile.cmake"
}

# A short run of every program, closed by one ctest summary.
soak_quick() {
  [ -z "$plant" ] || wrong_usage "with a planted bug, soak needs --only"
  need network
  build $soak_tree peerq_soak peerq_preloads
  write_quick_soak "$builds/soak_quick" 900 $(soak_names | grep -vxF "$(printf '%s\n' $left_out)")
  run_ctest "$builds/soak_quick"
}

# The simulations of the quick soak.
soak_simulations() {
  build $soak_tree peerq_soak
  write_quick_soak "$builds/soak_simulations" 900 $simulated_soaks
}

# The long programme, two at a time, and a table of the last lines.
soak_long() {
  [ -z "$plant" ] || wrong_usage "with a planted bug, soak needs --only"
  need clang network
  build $soak_tree peerq_soak peerq_preloads
  build plants peerq_soak peerq_preloads
  build fuzz soak_fuzz
  build_all_versions
  results=$(mktemp -d)
  {
    for name in $(soak_names); do
      programs=$(bin_dir "$(soak_preset "$name")")
      amount=$(soak_amount "$name" 2)
      echo "'$root/tools/dev/soak_one.sh' '$programs' $name $amount >'$results/$name' 2>&1"
    done
    echo "'$root/tools/dev/planted.sh' '$root' '$(bin_dir plants)'" $(plants_of_this_version) \
      ">'$results/planted' 2>&1"
  } | tr '\n' '\0' | xargs -0 -P 2 -I '{}' sh -c '{}' && status=0 || status=1
  for name in $(soak_names) planted; do
    last=$(tail -n 1 "$results/$name")
    verdict=FAILED
    case $last in
      *" violations 0 "*) verdict=held ;;
      "planted: "*) [ "${last##* of }" != "$(echo "$last" | cut -d ' ' -f 2)" ] || verdict=held ;;
    esac
    [ $verdict = held ] || { status=1; cp "$results/$name" "$builds/soak_$name.log"; }
    printf '%-9s %-7s %s\n' "$name" $verdict "$last"
  done
  for name in matrix separate; do
    verdict=held
    "$root/run" soak --only $name $([ $name:$soak_tree != matrix:release ] || echo --release) \
      >"$builds/soak_$name.log" 2>&1 || { verdict=FAILED; status=1; }
    printf '%-9s %-7s %s\n' "$name" $verdict "$(tail -n 1 "$builds/soak_$name.log")"
  done
  rm -rf "$results"
  exit $status
}
