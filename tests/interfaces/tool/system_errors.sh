#!/bin/sh
# Errors that come from the operating system name their true cause.
# steps: address_in_use missing_file no_permission no_descriptors little_address_space
. "$(dirname "$0")/common.sh"

# Fails if the last error blames the disk or a queue, or repeats OpenSSL's placeholder.
no_false_cause() {
  ! grep -qE 'check the disk|dead-letter|system lib|outside its limits' errors || fail "$(cat errors)"
}

address_in_use() {
  serve "shm://$work/socket" tcp://127.0.0.1:0
  unset PEERQ_SERVER
  taken=$(sed -n 's/^listening on \(tcp:.*\)/\1/p' served)
  refused 1 "cannot listen on $taken: Address already in use; .*another port" --listen "$taken"
  refused 1 "cannot listen on shm://$work/socket: another server is listening" --listen "shm://$work/socket"
  : >file
  refused 1 "cannot listen on shm://$work/file: .* not a socket" --listen "shm://$work/file"
}

# refused STATUS TEXT OPTION...: a second server does not start. It may log other lines first.
refused() {
  wanted=$1
  text=$2
  shift 2
  status=0
  "$tool" serve second "$@" >output 2>errors </dev/null || status=$?
  [ "$status" = "$wanted" ] || fail "status $status, not $wanted: $* ($(cat errors))"
  grep -q -- "$text" errors || fail "no \"$text\" from: $* ($(cat errors))"
  no_false_cause
}

missing_file() {
  certify
  tls="--listen tls://127.0.0.1:0"
  refused 2 'absent.pem: No such file or directory' $tls --cert-file absent.pem --cert-key-file key
  refused 2 'absent.key: No such file or directory' $tls --cert-file certificate --cert-key-file absent.key
  refused 2 'absent.ca: No such file or directory' $tls --cert-file certificate --cert-key-file key \
    --client-ca-file absent.ca
  echo text >text.pem
  refused 2 'text.pem: cannot load a PEM certificate' $tls --cert-file text.pem --cert-key-file key
  refused 2 'absent/socket: .*No such file or directory' --listen "shm://$work/absent/socket"
  expect 1 'absent: .*No such file or directory' "$tool" inspect absent
  expect 1 'absent: .*No such file or directory' "$tool" restore absent restored
}

no_permission() {
  serve "shm://$work/socket"
  stop TERM
  unset PEERQ_SERVER
  user=
  if [ "$(id -u)" = 0 ]; then # root ignores modes
    chmod 711 .
    cp "$tool" peerq
    tool=./peerq
    user="setpriv --reuid 65534 --clear-groups"
  fi
  mkdir -m 0 locked
  expect 1 'locked: .*Permission denied; change its owner or mode' \
    $user "$tool" serve locked --listen "shm://$work/socket"
  no_false_cause
  expect 1 'locked/data: .* parent directory .*locked: Permission denied' \
    $user "$tool" serve locked/data --listen "shm://$work/socket"
  expect 1 'locked: .*Permission denied' $user "$tool" inspect locked
  no_false_cause
  rmdir locked
}

# Raises the limit until the command works: each failure before that names the limit.
no_descriptors() {
  serve "shm://$work/socket"
  stop TERM
  unset PEERQ_SERVER
  failures=0
  for limit in $(seq 4 64); do
    if prlimit --nofile="$limit" "$tool" --dir data queue list >output 2>errors </dev/null; then
      [ $failures -gt 0 ] || fail "it needs no descriptors"
      return
    fi
    # Inherited descriptors can leave none for the dynamic loader.
    ! grep -q 'loading shared libraries' errors || continue
    grep -q "Too many open files (ulimit -n is $limit)" errors || fail "with $limit: $(cat errors)"
    no_false_cause
    failures=$((failures + 1))
  done
  fail "64 descriptors are not enough: $(cat errors)"
}

# What glibc's arenas leave of the address space depends on the limit, so several are tried.
little_address_space() {
  line=$(head -c 100000 /dev/zero | tr '\0' x)
  for mib in 400 408 416 424 432 440 448 456; do
    rm -rf data
    "$tool" --dir data queue create jobs >output
    ! yes "$line" | prlimit --as=$((mib << 20)) "$tool" --dir data send jobs --lines 2>errors ||
      fail "the queue never filled"
    grep -q 'no room for more data.*ulimit -v is' errors || fail "with $mib MiB: $(cat errors)"
  done
}

"$step"
