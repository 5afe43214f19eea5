#!/bin/sh
# Tests peerq cluster credentials and --credentials-file, on a network that has only a loopback device.
# Usage: credentials.sh PEERQ STEP
# steps: files refusals cluster own_addresses conversion single_server_expiry single_server_renewal
if [ -z "${PEERQ_OWN_NETWORK:-}" ]; then
  export PEERQ_OWN_NETWORK=1
  if unshare --net true 2>/dev/null; then exec unshare --net "$0" "$@"; fi
  exec unshare --map-root-user --net "$0" "$@"
fi
. "$(dirname "$0")/common.sh"
PATH=$PATH:/usr/sbin:/sbin
ip link set lo up

# The certificate spells this IPv6 address differently.
third='[0:0::1]:7403'
ip -6 address show lo | grep -q ::1 || third=127.0.0.3:7403
peers="localhost:7401,tls://127.0.0.2:7402,$third"
"$tool" cluster credentials cluster.pem "$peers" >created

files() {
  expect 0 'give cluster.public.pem to clients' cat created
  for purpose in sslserver sslclient; do
    expect 0 OK openssl verify -x509_strict -purpose $purpose -CAfile cluster.public.pem cluster.pem
  done
  expect 0 OK openssl verify -attime $(($(date +%s) - 23 * 3600)) -CAfile cluster.public.pem cluster.pem
  expect 2 'exists already.*--renew' "$tool" cluster credentials cluster.pem a.example
  expect 2 'a host is empty' "$tool" cluster credentials new.pem ''
  expect 2 'new.pem does not exist' "$tool" cluster credentials --renew new.pem
  expect 2 '--valid-for is' "$tool" cluster credentials new.pem a --valid-for 4000d
  expect 0 '"hosts":\["a","::1"\],"expires_at":"2.*"public_file":"new.public.pem"' \
    "$tool" --json cluster credentials new.pem a '[::1]'
  expect 0 'renewed new.pem for a, ::1, \*.b.example,' \
    "$tool" cluster credentials --renew new.pem '*.b.example'
  for contents in "$(cat new.pem)" "$(base64 new.pem)" "$(base64 -w 0 new.pem)"; do
    expect 2 'not its contents$' "$tool" --credentials-file "$contents" --server localhost:7401 stats
    expect 2 'not its contents$' "$tool" cluster credentials "$contents" a
  done
  # As root, for a service that reads the file through its group. A user namespace has no other group.
  if [ "$(id -u)" = 0 ] && chgrp 4321 new.pem 2>/dev/null; then
    chmod 640 new.pem
    expect 0 renewed "$tool" cluster credentials --renew new.pem
    expect 0 '^4321 640$' stat -c '%g %a' new.pem
  fi
}

refusals() {
  set -- "$tool" serve data --credentials-file cluster.pem
  expect 2 'applies only to a peer' "$@" --listen localhost:7401
  expect 2 "needs this peer's address" "$@" --peer "$peers"
  set -- "$@" --peer "$peers" --address localhost:7401
  expect 2 '--credentials-file needs --auto-join' "$@"
  expect 2 'leave out --cluster-key-file' "$@" --auto-join --cluster-key-file key
  expect 2 'leave out --cert-file and its --cert-key-file' "$@" --auto-join --cert-file certificate
  echo 'credentials-file = cluster.public.pem' >conf
  expect 2 'conf:1: .*public file' "$tool" serve data -c conf --peer "$peers" --address localhost:7401

  serve "shm://$work/alone" tcp://127.0.0.1:7400
  set -- "$tool" --credentials-file cluster.pem queue list
  expect 4 'only over tls://' "$@" --server tcp://127.0.0.1:7400
  expect 2 'logs in as the owner' "$@" --user ann
  expect 2 'logs in as the owner' env PEERQ_USER=ann "$@" --password-file password
  expect 0 orders env PEERQ_CREDENTIALS_FILE=cluster.pem "$tool" queue create orders
}

start_with() {
  name=$1
  shift
  "$tool" serve "$name" --auto-join --peer "$peers" "$@" >/dev/null 2>>"$name.log" &
  other="$other $!"
}

cluster() {
  "$tool" cluster credentials --renew cluster.pem --valid-for 2h >/dev/null
  start_with a --credentials-file cluster.pem --address localhost:7401 --listen "shm://$work/socket"
  printf 'credentials_file = cluster.pem\r\nlisten = 127.0.0.2:7402, 127.0.0.2:7404\r\n' >conf
  start_with b --config conf
  configured=$!
  export PEERQ_CREDENTIALS_FILE=cluster.pem PEERQ_SERVER="$peers"
  start_with c --address "$third"
  soon 0 orders "$tool" queue create orders
  expect 0 '' "$tool" send orders one
  soon 0 one "$tool" --server "$third" receive orders --wait ${wait_limit}s
  soon 0 127.0.0.2 at socket cluster status
  ! grep expires a.log || fail 'a warning about a certificate that renews itself'
  expect 0 'audit: the owner: log in with the credentials file' cat c.log
  kill -HUP $configured
  soon 0 'reloaded conf' cat b.log

  soon 4 'only at the own address of a peer' "$tool" --server 127.0.0.2:7404 queue list
  expect 4 'does not cover this host' "$tool" --server 127.0.0.1:7401 queue list
  expect 4 auth_required "$tool" --ca-file cluster.public.pem queue list
  expect 2 'use its public file.*--credentials-file' "$tool" --ca-file cluster.pem queue list
  expect 0 orders env PEERQ_USER=ann "$tool" --credentials-file cluster.pem queue list
  unset PEERQ_CREDENTIALS_FILE
  expect 4 '--ca-file must be the public file' "$tool" --server tls://localhost:7401 queue list

  # A member that restarts with another cluster's file has not been removed.
  kill $configured
  wait $configured
  "$tool" cluster credentials foreign.pem "$peers" >/dev/null
  start_with b --credentials-file foreign.pem --address 127.0.0.2:7402
  soon 0 'belongs to another cluster' cat b.log
  soon 0 'or its key or certificate does not match' cat b.log
}

# The file names no host, and the instances know only their IP addresses (S117).
own_addresses() {
  expect 0 "for each peer's own address" "$tool" cluster credentials bare.pem
  peers=127.0.0.1:7401,127.0.0.2:7402,$third
  export PEERQ_CREDENTIALS_FILE=bare.pem
  start_with a --address 127.0.0.1:7401 --listen 0.0.0.0:7401 --listen 127.0.0.1:7411
  start_with b --address 127.0.0.2:7402
  start_with c --address "$third"
  start_with lost --address 127.0.0.5:7405 --listen 127.0.0.6:7405
  soon 0 orders "$tool" --server "$peers" queue create orders
  "$tool" --server "$peers" send orders 1 2 3 4 5 >/dev/null
  start_with d --address 127.0.0.4:7404
  soon 0 '^1 2 3 4 5$' sh -c "'$tool' --server 127.0.0.4:7404 receive orders --count 5 --wait 5s | xargs"
  soon 0 'warning .*cannot reach itself at tls://127.0.0.5:7405' cat lost.log
  # A further listener has the same certificate, so only the login fails.
  soon 4 'only at the own address of a peer' "$tool" --server 127.0.0.1:7411 queue list

  expect 4 'does not cover this host' "$tool" --server localhost:7401 queue list
  expect 4 'does not cover this host' "$tool" --server 127.0.0.9:7401 queue list
  "$tool" cluster credentials --renew bare.pem localhost >/dev/null
  for host in localhost 127.0.0.1; do soon 0 orders "$tool" --server $host:7401 queue list; done
}

# A single node becomes the first peer, and keeps its messages.
conversion() {
  expect 0 orders "$tool" --dir a queue create orders
  expect 0 '' "$tool" --dir a send orders kept
  export PEERQ_CREDENTIALS_FILE=cluster.pem
  set -- --auto-join --address localhost:7401
  expect 2 'list only its own address' "$tool" serve a "$@" --log-level error --peer "$peers"
  expect 2 'needs at least 3 addresses' "$tool" serve lost "$@" --peer localhost:7401
  "$tool" serve a "$@" --peer localhost:7401 >/dev/null 2>a.log &
  server=$!
  soon 0 'is serving' cat a.log
  start_with b --address 127.0.0.2:7402
  start_with c --address "$third"
  soon 0 '^3$' count_voters
  stop TERM
  start_with a --address localhost:7401
  soon 0 orders "$tool" --server localhost:7401 queue list
  soon 0 kept "$tool" --server "$third" receive orders --wait ${wait_limit}s
}

count_voters() { "$tool" --server localhost:7401 cluster status | grep -cE ' (leader|voter) +member '; }

single_server_expiry() {
  "$tool" cluster credentials --renew cluster.pem --valid-for 1s >/dev/null
  # Without the authority's key, the certificate cannot be renewed.
  openssl x509 -in cluster.pem -out certificate
  openssl pkey -in cluster.pem -out key
  options='--cert-file certificate --cert-key-file key'
  sleep 1
  serve tls://127.0.0.1:7400
  soon 0 'has expired, so new connections fail' cat log
}

# The file's certificate has expired before the server starts, and its successor expires while it runs.
single_server_renewal() {
  "$tool" cluster credentials --renew cluster.pem --valid-for 2s >/dev/null
  sleep 2
  options='--cert-file cluster.pem --cert-key-file cluster.pem --client-ca-file cluster.public.pem'
  serve tls://127.0.0.1:7400
  sleep 2
  # The handshake succeeds, with a renewed certificate on each side. Only a peer would let the tool log in.
  set -- "$tool" --credentials-file cluster.pem --server localhost:7400
  expect 4 'only at the own address of a peer' "$@" queue list
  expect 0 'renewed the certificate of cluster.pem in memory' cat log
  ! grep expire log || fail 'a warning about a certificate that renews itself'
}

"$step"
