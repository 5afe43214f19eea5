#!/bin/sh
# Tests unique messages and the cancelling of running jobs in the tool. Usage: unique.sh PEERQ STEP
# steps: modes copies running
. "$(dirname "$0")/common.sh"

peerq() { "$tool" "$@"; }
# lists QUEUE BODIES: the queue's messages have these bodies, in alphabetical order.
lists() {
  found=$(peerq --json list "$1" | field body | sort | xargs)
  [ "$found" = "$2" ] || fail "$1 has \"$found\", not \"$2\""
}

modes() {
  printf '%s\n' '[queue last]' 'deduplication-mode = keep-last' >conf
  options='--config conf'
  serve "shm://$work/socket"
  expect 0 '' peerq queue create first --deduplication-mode keep_first
  expect 0 '"deduplication_mode":"keep_first"' peerq --json queue show first
  expect 1 'deduplication-mode' peerq queue create first
  expect 0 '^sent 1$' peerq send first a --deduplication-id page
  expect 0 '^sent 0, 1 duplicate$' peerq send first b --deduplication-id page
  for body in a b; do expect 0 '^sent 1$' peerq send last $body --deduplication-id page; done
  lists first a
  lists last b
  expect 0 '' peerq queue create plain
  expect 0 '' peerq send plain a --deduplication-id page
  ! peerq export plain | grep 'deduplication_\(mode\|id\)' || fail "the export needs a new version"
  keys
}

keys() {
  expect 0 '^sent 1$' peerq send first c --unique-key other
  expect 0 '^sent 0, 1 duplicate$' peerq send first d --unique-key other
  expect 0 '"duplicates":2' peerq --json stats first
  expect 0 'key other' peerq list first
  expect 0 'other' peerq peek first
  id=$(peerq --json list first | grep '"unique_key":"other"' | field id)
  expect 0 '"unique_key":"other"' peerq --json get first "$id"
  expect 0 'cancelled 1' peerq cancel first --unique-key page
  expect 6 'holds the key page' peerq cancel first --unique-key page
  expect 2 'either' peerq cancel first
  expect 0 '' peerq schedule set first yearly 'every 365d' run --unique-key scheduled
  peerq export first | sed 's/"first"/"copy"/; s/"deduplication_id"/"unique_key"/' >keys.jsonl
  expect 0 '' peerq import keys.jsonl
  expect 0 '"unique_key":"other"' peerq --json peek copy
  expect 0 '"deduplication_id":"scheduled"' peerq export copy
  # An import drops the keys that its queue has no use for.
  sed 's/"copy"/"keyless"/; s/"keep_first"/"window"/' keys.jsonl >keyless.jsonl
  expect 0 '' peerq import keyless.jsonl
  expect 0 'yearly' peerq schedule list keyless
}

# In each copy, the waiting message holds its id again, and one that has been received does not.
copies() {
  serve "shm://$work/socket"
  expect 0 '' peerq queue create last --deduplication-mode keep_last --deduplication-scope group --type fifo
  expect 0 '' peerq queue create equal --deduplication-mode keep_first --content-based-deduplication \
    --placement spread --partitions 2
  expect 0 '' peerq schedule set last yearly 'every 365d' run -g g --deduplication-id scheduled
  expect 0 '' peerq send last running -g g --deduplication-id page
  expect 0 '' peerq send equal same
  for queue in last equal; do expect 0 '' peerq receive $queue --keep --visibility-timeout 1h; done
  expect 0 '' peerq send last waiting -g g --deduplication-id page
  expect 0 '^sent 4$' peerq send equal same x y z --delay 1h
  expect 0 '' peerq export --output file
  stop TERM
  unset PEERQ_SERVER
  expect 0 '' peerq backup data copy
  expect 0 '' peerq restore copy restored
  expect 0 '"losses":0' peerq --json salvage data salvaged
  expect 0 '' peerq --dir imported import file
  for directory in restored salvaged imported; do
    rm -r data
    mv $directory data
    serve "shm://$work/socket"
    expect 0 '' peerq send last newer -g g --deduplication-id page
    lists last 'newer running'
    expect 0 '^sent 0, 4 duplicates$' peerq send equal same x y z
    lists equal 'same same x y z'
    expect 0 '"type":"schedule".*"deduplication_id":"scheduled"' peerq export last
    stop TERM
  done
  unset PEERQ_SERVER
  expect 0 'dropped 4 duplicates' peerq --dir data import file --append
}

running() {
  serve "shm://$work/socket"
  expect 0 '' peerq queue create jobs
  id=$(peerq --json send jobs job | field id)
  receipt=$(peerq --json receive jobs --keep --visibility-timeout 1h | field receipt)
  expect 1 'lease_held.*--running' peerq cancel jobs "$id"
  expect 0 '^cancelled 1$' peerq cancel jobs "$id" --running
  expect 6 'has no message' peerq cancel jobs "$id" --running
  # What a script that runs the job then sees.
  expect 6 'message_not_found' peerq extend jobs "$receipt" --for 1m
  expect 0 'already gone' peerq delete jobs "$receipt"

  # `receive` finishes the message that it has begun to write, and goes on.
  id=$(peerq --json send jobs first | field id)
  mkfifo pipe
  "$tool" receive jobs --follow --visibility-timeout 1h >pipe &
  other=$!
  exec 3<pipe
  soon 0 '"in_flight":1' peerq --json stats jobs
  expect 0 '^cancelled 1$' peerq cancel jobs "$id" --running
  expect 0 '' peerq send jobs second
  [ "$(head -2 <&3 | xargs)" = 'first second' ] || fail "receive did not go on"
  exec 3<&-
  wait "$other" || fail "receive failed"
  other=
}

"$step"
