#!/bin/sh
# Tests peerq serve as a service, and peerq health. Usage: server.sh PEERQ STEP
# steps: configuration bad_configuration log systemd health cluster_health
. "$(dirname "$0")/common.sh"

configuration() {
  printf '\357\273\277' >conf
  printf '%s\r\n' '# a comment' '' 'dir = "my #data"  # quoted' "listen = shm://$work/a, shm://$work/b" \
    "  listen=shm://$work/c # third" 'Max_Disk = 1.5 GB' 'plain-tcp = no' 'json = yes' >>conf
  start_server listening --config conf
  for name in a b c; do expect 0 "^{\"listening\":\"shm://$work/$name\"}\$" cat served; done
  expect 0 'created orders' at c queue create orders
  stop TERM
  expect 0 'orders' "$tool" --dir 'my #data' queue list
  start_server listening other --config conf --listen "shm://$work/d"
  [ "$(wc -l <served)" = 1 ] && [ -e other/FORMAT ] || fail "the file was preferred: $(cat served)"
  stop TERM
}

bad_configuration() {
  refused() {
    printf 'dir = data\n\n%s\n' "$1" >conf
    expect 2 "^peerq: conf:3: $2" "$tool" serve --config conf
  }
  refused 'lisen = x' 'unknown key "lisen"; did you mean "listen"?'
  refused 'server = x' 'unknown key "server"'
  refused '[server]' 'expected key = value'
  refused 'dir = other' 'dir is already set on line 1'
  refused 'memory =' 'memory has no value'
  refused 'memory = lots' 'memory: .*lots'
  refused 'insecure = maybe' 'insecure must be true or false'
  refused 'cert-file = "a' 'the value of cert-file has no closing quote'
  echo 'dir = data' >conf
  expect 2 '--listen is required.* in conf$' "$tool" serve --config conf
  expect 2 'cannot read --config missing: No such file' "$tool" serve --config missing
  expect 2 'a data directory is required' "$tool" serve --listen "shm://$work/socket"
  [ ! -e data ] || fail "a directory was created"
}

log() {
  time='20[0-9-]\{8\}T[0-9:]\{8\}\.[0-9]\{3\}Z'
  serve "shm://$work/socket"
  expect 1 "^$time error  *data_dir_locked" "$tool" serve data --listen "shm://$work/second"
  stop TERM
  expect 0 "^$time info  *peerq .* is serving data at shm://$work/socket\$" cat log
  expect 0 "^$time info  *stopping on SIGTERM\$" cat log
  start_server listening data --listen "shm://$work/socket" --json
  stop TERM
  expect 0 "^{\"time\":\"$time\",\"level\":\"info\",\"message\":\"stopped\"}\$" cat log
  start_server listening data --listen "shm://$work/socket" --log-level warning
  stop TERM
  ! grep ' info ' log || fail "--log-level had no effect"
}

# The listener stands in for systemd.
systemd() {
  for name in "$work/notify" "@$work/notify"; do
    : >notified
    perl -MSocket -e '$| = 1; ($path = shift) =~ s/^@/\0/; socket(S, AF_UNIX, SOCK_DGRAM, 0) or die;
      bind(S, pack("S", AF_UNIX) . $path) or die; print "bound\n";
      for (1, 2) { recv(S, $state, 100, 0); print "$state\n" }' "$name" >notified &
    other=$!
    soon 0 bound cat notified
    NOTIFY_SOCKET=$name "$tool" serve data --listen "shm://$work/socket" >served 2>log &
    server=$!
    soon 0 '^READY=1$' cat notified
    expect 0 '^listening on ' cat served
    stop TERM
    wait $other
    expect 0 '^STOPPING=1$' cat notified
  done
}

health() {
  serve "shm://$work/socket"
  expect 0 '"healthy":true,"latency_ms":[0-9.]*,"log_bytes":[0-9]*,.*"problem":null' "$tool" --json health
  expect 3 "nobody  *false .*unreachable" "$tool" -s "$PEERQ_SERVER,shm://$work/nobody" health --timeout 2s
  expect 0 '' "$tool" user add ann --key "$("$tool" user key ann.key)"
  expect 0 '"healthy":true,.*"log_bytes":null' "$tool" --json -u ann --key-file ann.key health
  expect 4 'false .*auth_failed' "$tool" -u bob --key-file ann.key health
  expect 0 '' "$tool" queue create orders
  head -c 200000 /dev/zero >body
  for _ in $(seq 15); do expect 0 'sent 1' "$tool" send orders --file body; done
  stop TERM
  options="--max-disk 1MB"
  serve "shm://$work/socket"
  soon 1 'false .*storage_full' "$tool" health
  soon 0 ' error  *storage_full' cat log
}

cluster_health() {
  three_peers
  soon 0 '/b  *true' at b health
  expect 0 '' at a user add ann --key "$("$tool" user key ann.key)"
  soon 0 '/c  *true' at c -u ann --key-file ann.key health
  for name in a b; do stop_peer KILL $name; done
  soon 3 'false .*no_quorum' at c health
  expect 3 '/c  *false' at c -u ann --key-file ann.key health --timeout 1s
  stop_peer KILL c
}

"$step"
