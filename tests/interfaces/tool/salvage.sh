#!/bin/sh
# Tests of a corrupt directory and of an old backup. See common.sh.
# steps: corrupt_body expired_backup removed_format removed_format_and_damage removed_folder
# steps: removed_format_of_peer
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
  expect 7 "^loss: queue orders: message $id" "$tool" salvage data saved
  expect 7 '"messages":2' "$tool" --json salvage data again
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

# Every command takes a directory without its FORMAT for a data directory, as the library does.
removed_format() {
  serve "shm://$work/socket"
  unset PEERQ_SERVER
  rm data/FORMAT
  expect 0 'created orders' "$tool" --dir data queue create orders
  expect 0 'sent 1' "$tool" --dir data send orders first
  "$tool" --dir data export >more
  expect 0 '' "$tool" --dir data import more --append
  expect 0 '' "$tool" backup data live
  stop TERM
  expect 0 '' "$tool" backup data closed
  expect 0 '"messages":2' "$tool" --dir data export
  for copy in live closed; do
    expect 2 'this is a backup' "$tool" --dir $copy export
    expect 0 '' "$tool" restore $copy $copy.restored
    expect 0 '"messages":2' "$tool" --dir $copy.restored export
  done
}

# A small directory must not be replaced as if its creation had been interrupted.
removed_format_and_damage() {
  for folder in log state; do
    data=bad_$folder
    expect 0 '' "$tool" --dir $data queue create orders
    expect 0 '' "$tool" --dir $data send orders precious
    rm $data/FORMAT
    dd if=/dev/zero of=$data/$folder/data.mdb bs=4096 count=2 conv=notrunc 2>/dev/null
    expect 1 'corrupt: .*peerq salvage' "$tool" --dir $data queue create other
    grep -q precious $data/state/data.mdb || fail "the state was replaced"
  done
}

removed_folder() {
  for folder in log state; do
    expect 0 '' "$tool" --dir "no_$folder" queue create orders
    rm -r "no_$folder/$folder"
    expect 1 "corrupt: .*/$folder: is missing; .*peerq salvage" "$tool" --dir "no_$folder" queue list
    expect 7 "^loss: .*/$folder/data.mdb: is missing" "$tool" salvage "no_$folder" "saved_$folder"
  done
}

# The peer keeps its id, and does not ask to be admitted again.
removed_format_of_peer() {
  three_peers
  stop_peer TERM c
  rm c.disk/data/FORMAT
  start_peer c
  soon 0 'orders' at c queue list
  stop_peer TERM c
  rm c.disk/data/FORMAT
  expect 0 '' "$tool" cluster recover c.disk/data --yes
}

"$step"
