#!/bin/sh
# --dir on a data directory that other processes have open.
# steps: beside_server beside_peer many_at_once server_takes_over beside_root new_volume
. "$(dirname "$0")/common.sh"

here() { "$tool" --dir data "$@"; }

# A directory with the queue `orders`, which nobody has open.
closed_directory() {
  serve "shm://$work/socket"
  expect 0 'created' "$tool" queue create orders
  stop TERM
  unset PEERQ_SERVER
}

beside_server() {
  serve "shm://$work/socket"
  unset PEERQ_SERVER
  expect 0 'created' here queue create orders
  expect 0 'created' here queue create cache --durability memory
  expect 0 'sent 1' here send cache kept
  expect 0 'kept' "$tool" --server "shm://$work/socket" receive cache
  [ "$(cat data/LOCK)" = "$server" ] || fail "the server has lost its directory"
  stop KILL
  expect 0 'sent 1' here send orders after
  [ ! -e data/SOCKET ] || fail "a socket is left"
}

beside_peer() {
  three_peers
  expect 0 'sent 1' "$tool" --dir b.disk/data send orders forwarded
  expect 0 'forwarded' at c receive orders
}

many_at_once() {
  closed_directory
  for number in 1 2 3 4 5 6 7 8; do
    here send orders "$number" >/dev/null &
    other="$other $!"
  done
  for one in $other; do wait "$one" || fail "a send failed"; done
  other=
  got=$(here receive orders -n 10 | sort | tr -d '\n')
  [ "$got" = 12345678 ] || fail "received $got"
}

server_takes_over() {
  closed_directory
  "$tool" --dir data receive orders --wait ${wait_limit}s >received &
  other=$!
  soon 0 "^$other\$" cat data/LOCK
  serve "shm://$work/socket"
  expect 0 'sent 1' "$tool" send orders handed-over
  wait "$other" || fail "the receive did not continue"
  other=
  grep -qx handed-over received || fail "received: $(cat received)"
}

beside_root() {
  [ "$(id -u)" = 0 ] || { echo "not run: only root can switch users" && return; }
  closed_directory
  chmod 711 .
  chown -R 12345:12346 data
  cp "$tool" peerq
  "$tool" --dir data receive orders --wait ${wait_limit}s >received &
  other=$!
  soon 0 "^$other\$" cat data/LOCK
  expect 0 'sent 1' setpriv --reuid 12345 --regid 12346 --clear-groups ./peerq --dir data send orders admitted
  wait "$other" || fail "the receive has failed"
  other=
  grep -qx admitted received || fail "received: $(cat received)"
  [ -z "$(find data ! -uid 12345)" ] || fail "files of root: $(find data ! -uid 12345)"
}

# The root of a new ext4 volume is empty but for lost+found.
new_volume() {
  for volume in data copy restored salvaged failed used; do mkdir -p "$volume/lost+found"; done
  expect 0 orders "$tool" --dir data queue create orders
  expect 0 '' "$tool" --dir data send orders kept
  expect 0 '' "$tool" backup data copy
  expect 0 '' "$tool" restore copy restored
  expect 0 '' "$tool" salvage data salvaged
  for volume in restored salvaged; do expect 0 '^kept$' "$tool" --dir $volume receive orders; done
  touch used/other
  expect 2 'not an empty directory' "$tool" restore copy used
  truncate -s 4096 copy/state/data.mdb
  ! "$tool" restore copy failed 2>errors || fail 'a corrupt backup was restored'
  [ "$(ls failed)" = lost+found ] || fail "a failed restore has left: $(ls failed)"
}

"$step"
