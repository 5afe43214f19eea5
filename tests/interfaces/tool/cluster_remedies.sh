#!/bin/sh
# Follows the manual's procedures for clusters. Usage: cluster_remedies.sh PEERQ STEP
# steps: second_cluster recovered_cluster converted_node unreadable_peer new_authority
. "$(dirname "$0")/common.sh"

"$tool" user key cluster.key >/dev/null

# launch NAME "PEER..." [OPTION...]
launch() {
  launched=$1
  peers=$(for one in $2; do printf ',shm://%s/%s' "$work" "$one"; done)
  shift 2
  run_peer "$launched" "$launched.data" --peer "${peers#,}" --cluster-key-file cluster.key "$@"
}

await_healthy() {
  for awaited in "$@"; do soon 0 true at "$awaited" --json health; done
}

lose() {
  for lost in "$@"; do
    stop_peer KILL "$lost"
    rm -r "$lost.data"
  done
}

# docs/manual/cluster/deployment.md, "A second cluster", when the volumes are gone.
second_cluster() {
  for peer in a b c; do launch $peer 'a b c' --auto-join; done
  soon 0 orders at a queue create orders
  expect 0 '' at a send orders first
  launch d 'a b c' --auto-join
  await_healthy d
  soon 0 first at d peek orders --stale
  stop_peer TERM d
  lose a b c
  for peer in a b c; do launch $peer 'a b c' --auto-join; done
  soon 0 orders at a queue create orders
  expect 0 '' at a send orders second

  expect 0 ' 1 message' at a export --output accepted
  lose a b c
  expect 0 '' "$tool" cluster recover d.data
  launch d 'a b c' --auto-join
  await_healthy d
  for peer in a b c; do launch $peer 'a b c' --auto-join; done
  await_healthy a b c d
  expect 0 '' at a import --append accepted
  expect 0 first at b receive orders
  expect 0 second at c receive orders
}

# A recovered peer and the cluster that it came from call each other, and neither yields (R41).
recovered_cluster() {
  for peer in a b c; do launch $peer 'a b c' --auto-join; done
  soon 0 orders at a queue create orders
  await_healthy a b c
  stop_peer TERM a
  cp -r a.data copy
  launch a 'a b c' --auto-join
  await_healthy a
  expect 0 '' at a cluster leave
  stop_peer TERM a
  # After a restart, the others no longer know the id that the founder had.
  for peer in b c; do stop_peer TERM $peer; done
  for peer in b c; do launch $peer 'a b c' --auto-join; done
  rm -r a.data
  mv copy a.data
  expect 0 '' "$tool" cluster recover a.data
  launch a 'a b c' --auto-join
  await_healthy a b c
  sleep 3
  for peer in a b c; do expect 0 '' at $peer send orders stored; done
  if grep 'same key' a.log b.log c.log; then fail "a peer has yielded"; fi
}

# docs/manual/cluster/cluster.md: a converted node that lists the others starts no new cluster while they are
# down.
converted_node() {
  expect 0 orders "$tool" --dir a.data queue create orders
  expect 0 '' "$tool" --dir a.data send orders first
  launch a a
  for peer in b c; do
    soon 0 add at a cluster add "shm://$work/$peer"
    launch $peer a
    expect 0 add at a cluster add "shm://$work/$peer" --wait ${wait_limit}s
  done
  stop_peer TERM a
  launch a 'a b c'
  await_healthy a
  for peer in b c; do stop_peer KILL $peer; done
  lose a
  launch a 'a b c' --forming-timeout 3s
  soon 0 'not formed yet' cat a.log

  for peer in b c; do launch $peer a; done
  soon 0 replace at b cluster replace "shm://$work/a" "shm://$work/a"
  launch a 'b c'
  await_healthy a
  expect 0 first at a receive orders
}

# docs/manual/node/recovery.md, "The peer refuses to start with corrupt".
unreadable_peer() {
  for peer in a b c; do launch $peer 'a b c'; done
  soon 0 orders at a queue create orders
  expect 0 '' at a send orders first
  await_healthy b c
  stop_peer TERM c
  dd if=/dev/zero of=c.data/log/data.mdb bs="$(getconf PAGESIZE)" count=2 conv=notrunc 2>/dev/null
  launch c 'a b c'
  soon 0 'corrupt.*peerq cluster replace' cat c.log

  mv c.data kept
  soon 0 replace at a cluster replace "shm://$work/c" "shm://$work/c"
  launch c 'a b'
  await_healthy c
  expect 0 add at a cluster add "shm://$work/c" --wait ${wait_limit}s
  stop_peer KILL a
  soon 0 first at c receive orders
}

# issue AUTHORITY NAME: replaces NAME.crt and NAME.key.
issue() {
  openssl req -x509 -newkey ed25519 -nodes -days 2 -subj "/CN=$2" -CA "$1.crt" -CAkey "$1.key" \
    -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1 \
    -keyout next.key -out next.crt 2>/dev/null
  mv next.key "$2.key"
  mv next.crt "$2.crt"
}

list_as_ann() {
  "$tool" --server "$(sed -n 's/^listening on //p' served)" --user ann --key-file login.key \
    --ca-file trusted --client-cert-file ann.crt --client-cert-key-file ann.key queue list
}

# docs/manual/cluster/certificates.md, "Your own certificate authority". Both sides of a connection show a
# certificate, as peers do.
new_authority() {
  for authority in old new; do
    openssl req -x509 -newkey ed25519 -nodes -days 2 -subj /CN=$authority \
      -keyout $authority.key -out $authority.crt 2>/dev/null
  done
  cp old.crt trusted
  for holder in host ann; do issue old $holder; done
  expect 0 '' "$tool" --dir data queue create orders
  expect 0 '' "$tool" --dir data user add ann --administrator --key "$("$tool" user key login.key)"
  "$tool" serve data --listen tls://127.0.0.1:0 --cert-file host.crt --cert-key-file host.key \
    --client-ca-file trusted >served 2>log &
  server=$!
  soon 0 orders list_as_ann

  cat new.crt >>trusted
  for holder in ann host; do
    issue new $holder
    expect 0 orders list_as_ann
  done
  cp new.crt trusted
  expect 0 orders list_as_ann
  issue old ann
  if list_as_ann >output 2>&1; then fail "the old authority is still trusted"; fi
}

"$step"
