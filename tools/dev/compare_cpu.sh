#!/bin/sh
# Compares the processor time per message of this tree with that of the first release, in alternating
# rounds. For each case it prints the round with the median ratio. See benchmarks/README.md.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
builds=${PEERQ_BUILD_DIR:-$root/build}
command=bench
rounds=5
. "$root/tools/dev/packages.sh"
. "$root/tools/dev/build.sh"

need build bench released
build release peerq_bench_message_cost
released=$builds/released/fba3c0e
mkdir -p "$released/examples"
cp -p "$root/benchmarks/programs/message_cost.cpp" "$released/examples"
logged "$released.log" flock "$released.lock" \
  "$root/tests/release/compatibility/build_release.sh" fba3c0e "$released"
logged "$released.log" flock "$released.lock" cmake --build "$released/build/release" -t example_message_cost

work=$(mktemp -d -p "${PEERQ_BENCH_DIR:-$builds}")
trap 'rm -rf "$work"' EXIT

measure() {
  rm -rf "$work/data"
  "$1" "$work/data" "$path" "$workload"
}

for path in embedded tcp; do
  for workload in sends lifecycle; do
    for _ in $(seq $rounds); do
      before=$(measure "$released/build/release/bin/example_message_cost")
      now=$(measure "$(bin_dir release)/peerq_bench_message_cost")
      echo "$now $before"
    done >"$work/rounds"
    printf '%-20s' "$path/$workload"
    LC_ALL=C awk '{ printf "%.2f of the released version: %s us against %s us\n", $1 / $2, $1, $2 }' \
      "$work/rounds" | sort | sed -n "$((rounds / 2 + 1))p"
  done
done
