# ./run test; sourced by run.

# The least number of random commands that ./run test --all gives the model.
steps_min=1000000
# The tests that count the instructions and system calls of what is shipped. --all leaves them out.
cost_tests=release/tests/properties/cost
with_rights=with_mounts

# join_trees DIRECTORY TREE...: makes DIRECTORY a ctest directory with the tests of these presets, or of
# folders in their trees.
join_trees() {
  directory=$1
  shift
  mkdir -p "$directory"
  for preset in "$@"; do echo "subdirs(\"$(tree_of "$preset")\")"; done >"$directory/CTestTestfile.cmake"
}

# run_ctest DIRECTORY ARGUMENTS...: a test's PROCESSORS count quarters of a core. Most tests wait much of
# the time and count 2, so four of them run on two cores.
run_ctest() {
  tested=$1
  $with_rights ctest --test-dir "$@" --output-on-failure --no-tests=error -j $((4 * jobs)) || return 1
}

# Runs a command as the same user, but allowed to mount and to make networks, which only it can see.
in_user_namespace() {
  capabilities=-all,+sys_admin,+net_admin
  unshare --user --map-current-user --keep-caps --mount \
    setpriv --inh-caps=$capabilities --ambient-caps=$capabilities "$@"
}

# Runs the tests, some of which mount small disks. A user namespace is enough for that, except for loop
# devices and on systems that forbid it, such as Ubuntu 24.04.
with_mounts() {
  if [ "$(id -u)" -eq 0 ]; then
    "$@"
  elif [ -z "${uses_loop_devices:-}" ] && in_user_namespace true 2>/dev/null; then
    in_user_namespace "$@"
  elif can_be_root; then
    echo "run: running the tests through sudo, because some of them mount file systems" >&2
    for variable in $(env | sed -nE 's/^((PEERQ_|CMAKE_|CONDA_)[A-Z_]*|TMPDIR)=.*/\1/p'); do
      set -- "$variable=$(printenv "$variable")" "$@" # sudo clears the environment
    done
    sudo "$root/tools/dev/give_back.sh" "$(id -u):$(id -g)" "$tested${built_trees:-}" \
      env PATH="$PATH:/usr/sbin:/sbin" "$@"
  else
    echo "run: the tests that mount file systems will fail: they need root or sudo here" >&2
    "$@"
  fi
}

# test_directory DIRECTORY ARGUMENTS...: runs ctest, and adds the result to $status, $steps, $failures and
# $summaries.
test_directory() {
  run_ctest "$@" --output-log "$1/report" || status=1
  steps=$((steps + $(random_steps "$1/Testing/Temporary/LastTest.log")))
  [ -f "$1/report" ] || return 0
  failures=$(echo "$failures" && failed_output "$1/report")
  summaries=$(echo "$summaries" && summary "$1/report")
}

# selects DIRECTORY ARGUMENTS...: whether these arguments of ctest select a test.
selects() { ctest --test-dir "$@" -N 2>/dev/null | grep -q 'Total Tests: [1-9]'; }

# The filter as a regular expression if it selects anything as one, else as plain text.
filter_expression() {
  if selects "$1" -R "$2"; then
    printf '%s\n' "$2"
  else
    printf '%s\n' "$2" | sed 's/[][\.*^$+?(){}|]/\\&/g'
  fi
}

test_quick() {
  with_rights=
  build dev peerq_quick
  join_trees "$builds/test" dev
  test_directory "$builds/test" -L '^quick$' --no-label-summary
  scope="This was the quick set. ./run test --all adds the other unit and integration tests, the simulations,
full disks, the documentation, earlier releases, packaging, outside clients and the sanitizers.
./run test FILTER selects from all tests by name."
}

# On a shared disk, one sync can take longer than a test's lease. The tests' files therefore go to memory,
# unless it is small or cannot hold programs, as in most containers.
keep_test_files_in_memory() {
  [ -z "${TMPDIR:-}" ] && [ -w /dev/shm ] || return 0
  ! grep -q ' /dev/shm .*noexec' /proc/mounts || return 0
  free_gib=$(df -Pk /dev/shm | awk 'NR == 2 { print int($4 / 1048576) }')
  [ "$free_gib" -lt 4 ] || export TMPDIR=/dev/shm
}

test_full() {
  keep_test_files_in_memory
  build "$(preset_for dev)"
  join_trees "$builds/test" "$(preset_for dev)"
  test_directory "$builds/test" -LE '^(matrix|other_ways|packaging|frozen|loop_device|clients)$'
}

# A filter reaches every test, also those that --all leaves out.
test_filtered() {
  for preset in "$(preset_for dev)" ${all:+$sanitizers}; do build "$preset"; done
  [ -n "$plant" ] || configure release
  join_trees "$builds/test" "$(preset_for dev)" ${all:+$sanitizers} $([ -n "$plant" ] || echo $cost_tests)
  set -- -R "$(filter_expression "$builds/test" "$filter")"
  ! selects "$builds/test" -L loop_device "$@" || need file_systems
  ! selects "$builds/test" -L celery "$@" || need celery
  ! selects "$builds/test" -L clients "$@" || { need celery clients; unpack_prometheus; }
  ! selects "$builds/test" -L postgresql "$@" || unpack_postgresql
  ! selects "$builds/test" -L frozen "$@" || { need celery clients; build dev frozen_programs; }
  ! selects "$builds/test" -L cost "$@" || build release peerq_cost
  test_directory "$builds/test" "$@"
}

test_everything() {
  keep_test_files_in_memory
  build dev all frozen_programs peerq_headers_public
  for sanitizer in $sanitizers; do build "$sanitizer"; done
  join_trees "$builds/test" dev $sanitizers
  test_directory "$builds/test" -LE '^matrix$'
  [ -n "$simulations" ] || return 0
  soak_simulations
  test_directory "$builds/soak_simulations"
}

run_test() {
  all= && filter= && simulations= && sanitizers="asan tsan"
  full=$plant # any test may be the one that finds it
  while [ $# -gt 0 ]; do
    case $1 in
      --all) all=1 ;;
      --full) full=1 ;;
      --no-tsan) sanitizers=asan ;;
      --simulations) simulations=1 ;;
      --fast) ;; # the default
      -*) wrong_usage "test: unknown option $1" ;;
      *) [ -z "$filter" ] || wrong_usage "test: one FILTER at most"; filter=$1 ;;
    esac
    shift
  done
  [ -z "$all" ] || [ -z "$plant" ] || wrong_usage "test: --all takes no planted bug"
  [ -z "$simulations" ] || [ "$all:$filter" = 1: ] ||
    wrong_usage "test: --simulations needs --all, and no FILTER"
  need build test $([ -z "$all$full$filter" ] || echo examples) $([ -z "$all$full" ] || echo celery) \
    ${all:+clang file_systems package clients}
  [ -z "$all" ] || unpack_prometheus
  status=0 && steps=0 && failures= && summaries= && scope=
  if [ -n "$filter" ]; then
    test_filtered
  elif [ -n "$all" ]; then
    test_everything
  elif [ -n "$full" ]; then
    test_full
  else
    test_quick
  fi
  [ "$steps" -eq 0 ] || echo "random command steps $steps"
  if [ -n "$all" ] && [ -z "$filter" ] && [ "$steps" -lt "$steps_min" ]; then
    echo "run: a run of all tests has at least $steps_min random command steps" >&2
    status=1
  fi
  [ -z "$failures" ] || echo "$failures"
  [ -z "$scope" ] || printf '\n%s\n' "$scope"
  [ "$steps$failures$scope" = 0 ] || echo "$summaries"
  return $status
}

# How many commands the random logs of the model had, over all trees.
random_steps() {
  cat "$1" 2>/dev/null | awk '/^model .*: steps [0-9]+ /{ sub(/.*: steps /, ""); sum += $1 }
    END { print sum + 0 }'
}

# The last lines of each failed test, once more: a CI service may keep only the end of the output.
failed_output() {
  awk '/^ *Start +[0-9]+: |^ *[0-9]+\/[0-9]+ Test +#|^[0-9]+% tests passed/ {
      for (line = count > 20 ? count - 20 : 0; line < count; ++line) print lines[line]
      count = 0
      failed = /Test +#.*\*\*\*/
      if (failed) print
      next
    }
    failed && NF > 0 && !/^\[[A-Z_]+\]$/ { lines[count++] = $0 }' "$1"
}

# ctest's closing lines, once more: they end the report.
summary() {
  awk '/^[0-9]+% tests passed/ { text = ""; closing = 1 }
    /^\[ERROR_MESSAGE\]/ { closing = 0 }
    closing { text = text $0 "\n" }
    END { printf "%s", text }' "$1"
}
