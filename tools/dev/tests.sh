# ./run test; sourced by run. The tests of all trees run together, so one ctest summary closes the report.

# The least number of random commands that ./run test --all gives the model.
steps_min=1000000

# join_trees DIRECTORY TREE...: makes DIRECTORY a ctest directory with the tests of these build trees.
join_trees() {
  directory=$1
  shift
  mkdir -p "$directory"
  for tree in "$@"; do echo "subdirs(\"$tree\")"; done >"$directory/CTestTestfile.cmake"
}

# run_ctest DIRECTORY ARGUMENTS...: a test's PROCESSORS count thirds of a core. Most tests wait much of
# the time and count 2, so three of them run on two cores.
run_ctest() {
  tested=$1
  with_mounts ctest --test-dir "$@" --output-on-failure --no-tests=error -j $((3 * jobs)) || return 1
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

# The filter as a regular expression if it selects anything as one, else as plain text.
filter_expression() {
  if ctest --test-dir "$1" -N -R "$2" 2>/dev/null | grep -q 'Total Tests: [1-9]'; then
    printf '%s\n' "$2"
  else
    printf '%s\n' "$2" | sed 's/[][\.*^$+?(){}|]/\\&/g'
  fi
}

run_test() {
  all= && filter= && sanitizers="asan tsan"
  while [ $# -gt 0 ]; do
    case $1 in
      --all) all=1 ;;
      --no-tsan) sanitizers=asan ;;
      --fast) ;; # the default
      -*) wrong_usage "test: unknown option $1" ;;
      *) [ -z "$filter" ] || wrong_usage "test: one FILTER at most"; filter=$1 ;;
    esac
    shift
  done
  [ -z "$all" ] || [ -z "$plant" ] || wrong_usage "test: --all takes no planted bug"
  need build test examples ${all:+clang file_systems package clients}
  [ -z "$all" ] || unpack_prometheus
  trees=
  for preset in $(preset_for release) ${all:+$sanitizers}; do
    build "$preset"
    trees="$trees $(tree_of "$preset")"
  done
  directory=$builds/test
  join_trees "$directory" $trees
  if [ -z "$filter" ]; then
    set -- -LE "^(matrix$([ -n "$all" ] || echo '|packaging|loop_device|clients'))\$"
  else # a filter reaches the tests that a plain run leaves out, too
    set -- -R "$(filter_expression "$directory" "$filter")"
    ctest --test-dir "$directory" -N -L loop_device "$@" | grep -q 'Total Tests: 0' || need file_systems
    ctest --test-dir "$directory" -N -L clients "$@" | grep -q 'Total Tests: 0' ||
      { need clients; unpack_prometheus; }
  fi
  status=0
  run_ctest "$directory" --output-log "$directory/report" "$@" || status=$?
  steps=$(random_steps "$directory/Testing/Temporary/LastTest.log")
  [ "$steps" -eq 0 ] || echo "random command steps $steps"
  if [ -n "$all" ] && [ -z "$filter" ] && [ "$steps" -lt "$steps_min" ]; then
    echo "run: a run of all tests has at least $steps_min random command steps" >&2
    status=1
  fi
  [ "$steps" -eq 0 ] || summary "$directory/report"
  return $status
}

# How many commands the random logs of the model had, over all trees.
random_steps() {
  cat "$1" 2>/dev/null | awk '/^model .*: steps [0-9]+ /{ sub(/.*: steps /, ""); sum += $1 }
    END { print sum + 0 }'
}

# ctest's closing lines, once more: they end the report.
summary() {
  awk '/^[0-9]+% tests passed/ { text = ""; closing = 1 }
    /^\[ERROR_MESSAGE\]/ { closing = 0 }
    closing { text = text $0 "\n" }
    END { printf "%s", text }' "$1"
}
