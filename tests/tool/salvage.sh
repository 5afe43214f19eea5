#!/bin/sh
# Tests of a corrupt directory and of an old backup. See common.sh.
# steps: corrupt_body expired_backup
. "$(dirname "$0")/common.sh"

# A corrupt body is named by every command that meets it, and the rest can be saved.
corrupt_body() {
  serve "shm://$work/socket"
  expect 0 '' "$tool" queue create orders
  expect 0 'sent 3' "$tool" send orders first damaged-body last
  stop TERM
  unset PEERQ_SERVER
  LC_ALL=C sed -i 's/damaged-body/damaged-bodx/g' data/state/data.mdb
  named='message [0-9a-f]\{32\} of queue "orders"'
  expect 1 "$named" "$tool" inspect data --check
  expect 1 "$named" "$tool" backup data copy
  expect 1 "$named" "$tool" --dir data export
  id=$(sed 's/.*message \([0-9a-f]\{32\}\).*/\1/' errors)
  expect 0 "^loss: queue orders: message $id" "$tool" salvage data saved
  expect 0 '"messages":2' "$tool" --json salvage data again
  expect 2 'not an empty directory' "$tool" salvage data saved
  expect 0 'last' "$tool" --dir saved receive orders -n 3
  expect 0 '' "$tool" --dir data cancel orders "$id"
  expect 0 '"messages":2' "$tool" --dir data export
  expect 0 '' "$tool" backup data copy
}

# A restore warns of expired messages, and its advice keeps them.
expired_backup() {
  expect 0 '' "$tool" --dir data queue create orders --time-to-live 3s
  expect 0 'sent 2' "$tool" --dir data send orders first last
  expect 0 '' "$tool" backup data copy
  sleep 3
  expect 0 'warning: queue orders: 2 of its messages .* peerq salvage --keep-expired copy' \
    "$tool" restore copy restored
  expect 0 '"messages":2,"losses":0' "$tool" --json salvage --keep-expired copy saved
}

"$step"
