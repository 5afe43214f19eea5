#!/bin/sh
# Tests peerq serve --auto-join and peerq cluster leave. Usage: auto_join.sh PEERQ STEP
# steps: lifecycle last_voter refusals
. "$(dirname "$0")/common.sh"

"$tool" user key cluster.key >/dev/null

start_instance() { run_peer "$1" "$1.data" --peer "$founders" --auto-join --cluster-key-file cluster.key; }

# peer_at NAME: prints the member's line of the status.
peer_at() {
  at a --json cluster status | grep -F "\"shm://$work/$1\""
}

lifecycle() {
  for name in a b c d; do start_instance $name; done
  soon 0 events at a queue create events --placement spread --partitions 2
  expect 0 '' at a send events first
  soon 0 '"state":"member"' peer_at d
  former=$("$tool" cluster id b.data)
  stop_peer KILL b
  rm -r b.data
  start_instance b
  soon 0 true at b --json health
  [ "$("$tool" cluster id b.data)" != "$former" ] || fail "the wiped peer has its old id"
  expect 0 "\"peer\":$("$tool" cluster id b.data)," peer_at b
  expect 0 cache at d queue create cache --durability memory
  expect 0 ledger at d queue create ledger --durability interval
  expect 1 'queue "ledger" is stored only on this peer' at d cluster leave
  expect 0 '' at d queue delete ledger
  expect 0 "shm://$work/d has left the cluster" at d cluster leave
  soon 0 '^3$' sh -c "'$tool' --server 'shm://$work/a' --json cluster status | wc -l"
  expect 4 'no longer a member' at d cluster leave
  expect 0 first at a receive events --wait ${wait_limit}s
  expect 0 '' at a send cache second
}

last_voter() {
  for name in a b c; do start_instance $name; done
  for name in a b c; do soon 0 true at $name --json health; done
  soon 0 orders at a queue create orders
  expect 0 '' at a send orders first
  soon 0 '"tolerated_failures":1' at a --json cluster status
  for leaver in c b; do
    expect 0 'has left the cluster' at $leaver cluster leave
    stop_peer TERM $leaver
    soon 0 '"has_quorum":true,"tolerated_failures":0' at a --json cluster status
    soon 0 'warning: the cluster survives no loss of a voter, because it has only' at a cluster status
  done
  if at a cluster leave --wait 500ms >output 2>errors </dev/null; then fail "the last voter has left"; fi
  grep -q 'the last voter of a cluster cannot be removed' errors || fail "no reason: $(cat errors)"

  at a cluster leave --wait ${wait_limit}s >left 2>warned </dev/null &
  leave=$!
  soon 0 'leaves only if a successor joins' cat warned
  start_instance d
  wait $leave || fail "the leave has failed: $(cat warned)"
  stop_peer TERM a
  soon 0 first at d receive orders --wait 5s
}

refusals() {
  expect 2 '--auto-join applies only to a peer' "$tool" serve data --listen "shm://$work/a" --auto-join
  expect 4 '--auto-join needs a --cluster-key-file' \
    "$tool" serve data --listen "shm://$work/a" --peer "$founders" --auto-join
  expect 2 '--auto-join needs at least 3 addresses' "$tool" serve data --listen "shm://$work/a" \
    --peer "shm://$work/a,shm://$work/b" --auto-join --cluster-key-file cluster.key
  expect 2 'exactly one --server' "$tool" --server "$founders" cluster leave
  serve "shm://$work/alone"
  expect 1 'not part of a cluster' "$tool" cluster leave
}

"$step"
