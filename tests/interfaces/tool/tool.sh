#!/bin/sh
# Tests the tool's exit statuses and output. Usage: tool.sh PEERQ STEP
# PEERQ_PRELOAD_FAIL names the library that makes a disk fail (tests/harness/preload/fail.cpp), for `failure`.
# steps: messages arguments writing full batches commands users other_user copies cluster cluster_address
# steps: leaving replacing quorum removed_user old_copy full_peer forming failure pages
. "$(dirname "$0")/common.sh"

messages() {
  serve "shm://$work/socket"
  expect 6 'queue_not_found' "$tool" send orders x
  expect 0 'created orders' "$tool" queue create orders
  expect 0 'sent 2' "$tool" send orders one two
  printf 'three\nfour\n' | "$tool" send orders | grep -qx 'sent 2' || fail "lines of standard input"
  printf 'a file\n' >body
  expect 0 'sent 1' "$tool" send orders --file body
  expect 0 'four' "$tool" peek orders
  expect 0 'one' "$tool" receive orders
  expect 0 '"body":"two"' "$tool" --json receive orders
  receipt=$("$tool" --json receive orders --keep | sed -n 's/.*"receipt":"\([^"]*\)".*/\1/p')
  expect 0 '' "$tool" delete orders "$receipt"
  expect 0 'four' "$tool" receive orders -n 10
  expect 6 'no message' "$tool" receive orders
  expect 0 '"deleted":5' "$tool" --json stats
  expect 2 'queue is required' "$tool" send
  expect 0 '"receives_and_deletes_per_second":[1-9]' "$tool" --json bench -n 1000
  expect 0 'orders' "$tool" queue list
  [ "$(wc -l <output)" = 2 ] || fail "bench left a queue: $(cat output)"
  expect 3 'unreachable' "$tool" --server "shm://$work/nobody" queue list
  expect 0 'orders' env "PEERQ_SERVER=shm://$work/nobody,$PEERQ_SERVER" "$tool" queue list
}

# Arguments arrive unchanged, and a repeatable option takes only one value at a time.
arguments() {
  serve "shm://$work/socket"
  expect 0 'created orders' "$tool" queue create --server "$PEERQ_SERVER" orders
  expect 0 'sent 5' "$tool" send orders '[1,2]' '[]' '[[3]]' '{}' stats
  bodies=$("$tool" receive orders -n 10 | tr '\n' ' ')
  [ "$bodies" = '[1,2] [] [[3]] {} stats ' ] || fail "bodies: $bodies"
  printf 'a file' >body
  expect 0 'sent 2' "$tool" send --file body --attribute 'k=[1]' orders x
  expect 0 '"attributes":{"k":"\[1\]"},"body":"x"' "$tool" --json receive orders
  expect 0 '^a file$' "$tool" receive --server "$PEERQ_SERVER" orders
  key=$("$tool" user key ann.key)
  expect 0 'added ann' "$tool" user add --key "$key" ann
  expect 0 'body.*\.\.\.' "$tool" send --help
}

# Binary data can be received, and only messages that were written out are deleted.
writing() {
  serve "shm://$work/socket"
  expect 0 '' "$tool" queue create orders
  byte=$(printf '\377')
  expect 0 'sent 1' "$tool" send orders --attribute "k=$byte" --attribute l=m --group "$byte" "$byte"
  expect 0 '"group_id_hex":"ff","attributes_hex":{"k":"ff"},"attributes":{"l":"m"},"body_hex":"ff"' \
    "$tool" --json receive orders
  expect 6 'no message' "$tool" receive orders

  "$tool" receive orders --follow >followed &
  follower=$!
  expect 0 'sent 2' "$tool" send orders one two
  expect 0 'sent 1' "$tool" send orders three
  soon 0 '"deleted":4' "$tool" --json stats orders
  kill $follower
  wait $follower 2>/dev/null || true
  [ "$(tr '\n' ' ' <followed)" = 'one two three ' ] || fail "followed: $(cat followed)"

  expect 0 'sent 1' "$tool" send orders first
  id=$("$tool" --json send orders second | sed -n 's/.*"id":"\([^"]*\)".*/\1/p')
  mkdir -p "bodies/$id"
  expect 1 "cannot write bodies/$id" "$tool" receive orders -n 2 --to-dir bodies
  expect 0 '"ready":1.*"deleted":5' "$tool" --json stats orders
}

# A send to a full queue reports how many messages were stored.
full() {
  serve "shm://$work/socket"
  expect 0 '' "$tool" queue create orders --max-messages 3
  expect 1 'queue_full: sent 3' "$tool" send orders one two three four
  expect 1 'queue_full: sent 0' "$tool" --json send orders five
  expect 0 '' "$tool" queue create lines
  expect 2 'sent 0, then cannot read nothing' "$tool" send lines one --file nothing
}

# Many or large messages are sent in several calls. Lines from an open pipe are sent as they arrive.
batches() {
  serve "shm://$work/socket"
  expect 0 '' "$tool" queue create large --max-message-size 16MB
  head -c 9437184 /dev/zero >body
  expect 0 'sent 2' "$tool" send large --file body --file body
  head -c 204800 /dev/zero | tr '\0' x >line
  for _ in $(seq 100); do cat line && echo; done >lines
  "$tool" send large <lines | grep -qx 'sent 100' || fail "long lines"
  seq 250 | "$tool" send large | grep -qx 'sent 250' || fail "many lines"
  expect 0 '"sent":352' "$tool" --json stats large
  expect 0 '' "$tool" queue create lines
  mkfifo pipe
  "$tool" send lines <pipe >sender &
  sender=$!
  exec 3>pipe
  printf 'first\nsec' >&3
  expect 0 'first' "$tool" receive lines --wait ${wait_limit}s
  printf 'ond' >&3
  exec 3>&-
  wait "$sender" || fail "status $? at the end of the pipe"
  grep -qx 'sent 2' sender || fail "$(cat sender)"
  expect 0 '^second$' "$tool" receive lines
}

commands() {
  serve "shm://$work/socket"
  expect 0 '{"created":"failed"}' "$tool" --json queue create failed
  expect 0 '' "$tool" queue create orders --dead-letter-queue failed --max-receives 1
  [ ! -s errors ] || fail "a warning about sound options: $(cat errors)"
  unlimited='warning: queue hint: --dead-letter-queue is set without --max-receives'
  expect 0 "$unlimited" "$tool" queue create hint --dead-letter-queue failed
  expect 0 "$unlimited" "$tool" queue update hint --delay 1s
  expect 0 'deleted hint' "$tool" queue delete hint
  expect 0 'updated orders' "$tool" queue update orders --visibility-timeout 100ms
  expect 0 '"max_receives":1,"dead_letter_queue":"failed"' "$tool" --json queue show orders
  expect 0 'visibility_timeout_ms *100$' "$tool" queue show orders
  editors=
  for n in 1 2 3 4 5 6 7 8; do
    "$tool" queue update failed --tag "t$n=x" >/dev/null &
    editors="$editors $!"
  done
  for editor in $editors; do wait "$editor" || fail "a concurrent update failed"; done
  for n in 1 2 3 4 5 6 7 8; do expect 0 "\"t$n\":\"x\"" "$tool" --json queue show failed; done

  expect 0 '' "$tool" queue create windy --window '22:00-06:00 Europe/Berlin mon,sun' --window 08:00-09:30 \
    --weights 1,1,1,1,2,3,4,5,6,7 --priority-mode weighted --retry-factor 1.5 --retry-jitter 0.1 --burst 5 \
    --rate 2.5 --group-burst 6 --no-dead-letter-expired --sync-interval 50ms --deduplication-scope group \
    --priority-aging 5s --tag team=night --tag "raw=$(printf '\377')" --max-messages 7 --max-bytes 16MB \
    --time-to-live 2h --retention 3d --partitions 4
  "$tool" --json queue show windy >shown
  for part in '"windows":["22:00-06:00 Europe/Berlin mon,sun","08:00-09:30 UTC"]' '"partitions":4' \
    '"weights":[1,1,1,1,2,3,4,5,6,7]' '"retry_factor":1.5,"retry_jitter":0.1' '"rate":2.5,"burst":5' \
    '"dead_letter_expired":false' '"sync_interval_ms":50' '"deduplication_scope":"group"' '"team":"night"' \
    '"priority_aging_ms":5000' '"group_burst":6' '"max_messages":7' '"time_to_live_ms":7200000'; do
    grep -qF "$part" shown || fail "no $part in $(cat shown)"
  done
  expect 0 '' "$tool" queue update windy --max-messages none --max-bytes none --time-to-live none \
    --retention none --window none --tag none --tag 'a=b=c'
  "$tool" --json queue show windy >shown
  for part in '"max_messages":null,"max_bytes":null' '"time_to_live_ms":null,"retention_ms":null' \
    '"windows":[],"tags":{"a":"b=c"}' '"partitions":4' '"priority_aging_ms":5000'; do
    grep -qF "$part" shown || fail "no $part in $(cat shown)"
  done
  expect 2 'not a window' "$tool" queue update windy --window 22-06
  expect 2 'not a window' "$tool" queue update windy --window 10:-5-06:00
  expect 2 'not a window' "$tool" queue update windy --window 10:60-11:00
  expect 2 'weekdays' "$tool" queue update windy --window '22:00-06:00 UTC moonday'
  expect 2 'ten numbers' "$tool" queue update windy --weights 1,2
  expect 2 'negative' "$tool" queue update windy --weights 1,2,3,4,5,6,7,8,9,-1
  expect 2 'max-messages' "$tool" queue update windy --max-messages -1
  expect 2 'max-messages' "$tool" queue update windy --max-messages many
  expect 0 '' "$tool" queue delete windy

  id=$("$tool" --json send orders --delay 1h later | sed -n 's/.*"id":"\([^"]*\)".*/\1/p')
  expect 0 'delayed until' "$tool" explain orders "$id"
  expect 0 '"status":"delayed","holds":\[{"kind":"delayed","until":"2' "$tool" --json explain orders "$id"
  expect 0 '{"queue":"orders","purged":1}' "$tool" --json queue purge orders

  expect 0 'paused orders' "$tool" queue pause orders
  expect 0 '' "$tool" send orders x
  expect 6 'no message' "$tool" receive orders
  expect 0 '{"resumed":"orders"}' "$tool" --json queue resume orders
  expect 0 'x' "$tool" receive orders --keep
  expect 0 'x' "$tool" receive failed --wait ${wait_limit}s --keep --visibility-timeout 1ms
  soon 0 '"ready":1,' "$tool" --json stats failed
  expect 0 'moved *1$' "$tool" redrive failed
  mkdir bodies
  expect 0 '^bodies/[0-9a-f]*$' "$tool" receive orders --wait ${wait_limit}s --to-dir bodies
  [ "$(cat "$(cat output)")" = x ] || fail "files: $(ls -l bodies)"

  "$tool" --json stats --watch 0.1 failed >watched &
  other=$!
  soon 0 '"queue":"failed"' sed -n 3p watched
  kill $other
  expect 0 '{"deleted":"orders"}' "$tool" --json queue delete orders
  expect 6 'queue_not_found' "$tool" queue show orders

  key=$("$tool" user key ann.key)
  expect 0 '{"added":"ann"}' "$tool" --json user add ann --key "$key"
  expect 0 '{"user":"ann","queues":"failed","grant":"' "$tool" --json user grant ann failed send look
  expect 0 'sent 1' "$tool" --user ann --key-file ann.key send failed x
  expect 0 'ann: failed: send' "$tool" user revoke ann failed send
  expect 4 'permission_denied' "$tool" --user ann --key-file ann.key send failed x
  expect 0 'ann .*failed: look' "$tool" user list
  expect 0 'removed ann' "$tool" user remove ann
  expect 4 'auth_failed' "$tool" --user ann --key-file ann.key stats
}

# The manual page is valid troff, and the completion knows the words of each command.
pages() {
  "$tool" man >page
  groff -man -Tascii -ww -P-cbou page >text 2>errors || fail "groff: $(cat errors)"
  [ ! -s errors ] || fail "groff: $(cat errors)"
  for word in SYNOPSIS 'peerq queue create' '--visibility-timeout' 'Exit *status' drop_oldest 'TIME=30s' \
    REQUIRED 'peerq send \[OPTIONS\] queue \[body'; do
    grep -q -- "$word" text || fail "no $word in the manual page"
  done
  "$tool" completion >completion
  completes 'send' peerq sen
  completes 'create' peerq --json queue cr
  completes 'create' peerq help queue cr
  completes '--max-receives' peerq queue update --max-r
  completes '--server --server-uid' peerq receive --serv
}

# completes WORDS WORD...: what bash offers for the last word of a line.
completes() {
  wanted=$1
  shift
  offered=$(bash -c '. ./completion
    complete -p peerq | grep -q _peerq || exit
    COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
    _peerq
    echo "${COMPREPLY[*]}"' bash "$@")
  [ "$offered" = "$wanted" ] || fail "\"$offered\", not \"$wanted\" for: $*"
}

# A server whose disk has failed ends, so that a supervisor can start it again.
failure() {
  under="env LD_PRELOAD=$PEERQ_PRELOAD_FAIL
    PEERQ_FAIL_DIRECTORY=$work/data PEERQ_FAIL_ONLY=fdatasync PEERQ_FAIL_AT=100 PEERQ_FAIL_WITH=EIO"
  serve "shm://$work/socket"
  "$tool" bench >/dev/null 2>&1 &
  client=$!
  status=0
  wait "$server" || status=$?
  server=
  kill "$client" 2>/dev/null || true
  [ "$status" = 1 ] || fail "status $status ($(cat log))"
  grep -q 'node_failed' log || fail "$(cat log)"
}

# Another system user can log in once each side allows the other's uid.
other_user() {
  [ "$(id -u)" = 0 ] || return 0 # only root can switch users
  options="--allow-uid 65534"
  serve "shm://$work/socket"
  (umask 077 && echo "a long password" >password)
  expect 0 '' "$tool" queue create orders
  expect 0 '' "$tool" user add ann --new-password-file password
  expect 0 '' "$tool" user grant ann orders send
  chmod 711 .
  cp "$tool" peerq
  chown 65534 password
  as_other_user="setpriv --reuid 65534 --clear-groups ./peerq"
  expect 4 'peer_rejected' $as_other_user --user ann --password-file password send orders x
  expect 4 'auth_required' $as_other_user --server-uid 0 send orders x
  expect 0 'sent 1' $as_other_user --server-uid 0 --user ann --password-file password send orders x
}

users() {
  certify
  openssl req -x509 -newkey ed25519 -nodes -days 2 -subj /CN=ann -keyout ann.key -out ann.crt 2>/dev/null
  options="--cert-file certificate --cert-key-file key --client-ca-file ann.crt"
  serve "shm://$work/socket" tls://127.0.0.1:0
  port=$(sed -n 's/^listening on tls:.*:\([0-9]*\)$/\1/p' served)
  echo "a long password" >password
  echo "another one" >wrong
  chmod 600 password wrong
  expect 0 '' "$tool" queue create orders
  expect 0 'added ann' "$tool" user add ann --new-password-file password
  expect 0 'orders: send' "$tool" user grant ann orders send
  ann="$tool --server tls://localhost:$port --ca-file certificate --user ann"
  expect 0 'sent 1' $ann --password-file password send orders x
  expect 4 'auth_failed' $ann --password-file wrong send orders x
  expect 4 'permission_denied' $ann --password-file password receive orders
  expect 0 'sent 1' "$tool" --server "tls://localhost:$port" --ca-file certificate \
    --client-cert-file ann.crt --client-cert-key-file ann.key send orders y
  expect 4 'certificate' "$tool" --server "tls://localhost:$port" --user ann --password-file password stats
  expect 1 'speaks TLS' "$tool" --server "tcp://127.0.0.1:$port" --insecure --user ann \
    --password-file password send orders x
  expect 0 'x' "$tool" receive orders
  chmod 644 password
  expect 4 'config_insecure.*0644' $ann --password-file password send orders x
  expect 4 'config_insecure' "$tool" user add bob --new-password-file password
  expect 0 'added bob' sh -c "cat password | '$tool' user add bob --new-password-file -"
}

# A server that is killed leaves a directory that can be inspected, copied and opened again.
copies() {
  serve "shm://$work/socket"
  expect 0 '' "$tool" queue create orders
  expect 0 'sent 3' "$tool" send orders a b c
  expect 0 '' "$tool" backup data copy
  stop KILL
  expect 0 'damaged_places *0' "$tool" inspect data --check
  expect 0 'damaged_places *not checked' "$tool" inspect data
  expect 0 '"damaged_places":null' "$tool" --json inspect data
  expect 0 '' "$tool" restore copy again
  expect 0 'c' "$tool" --dir again receive orders -n 3
  expect 2 'no data directory' "$tool" --dir agian queue list
  [ ! -e agian ] || fail "a directory was made of a slip"
  serve "shm://$work/socket"
  expect 0 'c' "$tool" receive orders -n 3
  stop TERM
}

# Membership changes and recovery, in a cluster of one peer.
cluster() {
  expect 2 'add --peer' "$tool" serve --listen "shm://$work/socket" data --address tls://a.example:7400
  options="--peer shm://$work/socket"
  serve "shm://$work/socket"
  expect 0 'created orders' "$tool" queue create orders
  expect 0 'leader *member' "$tool" cluster status
  expect 0 '"lag_bytes":0,.*"applied":[0-9]*,"digest":"[0-9a-f]\{32\}"' "$tool" --json cluster status
  expect 0 "add: shm://$work/second" "$tool" cluster add "shm://$work/second"
  expect 0 'awaited' "$tool" cluster status
  expect 0 '"state":"awaited","lag_entries":null' "$tool" --json cluster status
  expect 3 'recorded and continues, but is not done yet' "$tool" cluster add "shm://$work/second" --wait 300ms
  expect 0 "remove: shm://$work/second" "$tool" cluster remove "$work/second" --wait ${wait_limit}s
  expect 2 'no transport for the address' "$tool" cluster add foo://bar
  expect 2 'host:port' "$tool" cluster add tcp://b.example
  expect 2 'needs a fixed port' "$tool" cluster add tcp://b.example:0
  expect 2 "need the cluster's key" "$tool" cluster add tcp://b.example:7400
  expect 2 'need certificates' "$tool" cluster add tls://b.example:7400
  echo "a long password" | "$tool" user add ann --administrator --new-password-file - >/dev/null
  echo "a long password" |
    "$tool" --user ann --password-file - cluster promote "$PEERQ_SERVER" --wait ${wait_limit}s ||
    fail "a password from a pipe, and --wait"
  expect 2 'there is no peer 99' "$tool" cluster promote 99
  expect 2 'the last voter' "$tool" cluster remove "shm://$work/socket"
  expect 0 'sent 1' "$tool" send orders x
  expect 0 'as of entry [0-9]' "$tool" peek orders --stale
  expect 0 '"applied":[0-9]*,"body":"x"' "$tool" --json peek orders --stale
  stop TERM
  expect 2 'peerq serve --peer' "$tool" --dir data queue list
  expect 0 'ends with entry' "$tool" cluster recover data
  serve "shm://$work/socket"
  expect 0 'x' "$tool" receive orders
  stop TERM
}

# A TLS peer of docs/manual/cluster/certificates.md: its certificate names its id, and it listens at a numeric
# address.
cluster_address() {
  openssl req -x509 -newkey ed25519 -nodes -days 2 -subj /CN=peers -keyout authority.key -out authority.crt \
    2>/dev/null
  id=$("$tool" cluster id data)
  openssl req -x509 -newkey ed25519 -nodes -days 2 -subj /CN=a.example \
    -CA authority.crt -CAkey authority.key -addext basicConstraints=CA:FALSE \
    -addext "subjectAltName=DNS:a.example,URI:urn:peerq:peer:$id" -keyout a.key -out a.crt 2>/dev/null
  named=tls://a.example:7400
  options="--address $named --peer $named --cert-file a.crt --cert-key-file a.key"
  options="$options --client-ca-file authority.crt"
  expect 2 "names urn:peerq:peer:$id, not peer" "$tool" serve other --listen tls://0.0.0.0:0 $options
  serve tls://0.0.0.0:0 "shm://$work/socket"
  expect 0 "$id *$named *leader" "$tool" cluster status
  expect 0 "\"peer\":$id" "$tool" --json cluster id data
  stop TERM
}

# join NAME: starts a peer of the cluster of PEERQ_SERVER, at shm://$work/NAME.
join() { run_peer "$1" "$1.data" --peer "$PEERQ_SERVER"; }

# A lost peer is replaced at its own address; repeating the command at any time is harmless.
replacing() {
  options="--peer shm://$work/socket"
  serve "shm://$work/socket"
  for name in second third; do
    join $name
    expect 0 'add' "$tool" cluster add "shm://$work/$name" --wait ${wait_limit}s
  done
  third="shm://$work/third"
  lost=$("$tool" cluster id third.data)
  kill -9 $!
  wait $! 2>/dev/null || true
  other=${other% *}
  rm -r third.data
  expect 2 'there is no peer 7' "$tool" cluster replace 7 "$third"
  expect 3 'not done yet' "$tool" cluster replace "$third" "$third" --wait 300ms
  expect 0 'replace' "$tool" cluster replace "$third" "$third"
  join third
  expect 0 'replace' "$tool" cluster replace "$lost" "$third" --wait ${wait_limit}s
  expect 0 'replace: nothing is changed' "$tool" cluster replace "$lost" "$third" --wait ${wait_limit}s
  expect 0 '"notice":"nothing is changed' "$tool" --json cluster replace 7 "$third"
  expect 2 'may be the new one already' "$tool" cluster replace "$third" "$third"
  expect 0 'transfer' "$tool" cluster transfer "$third"
  expect 0 'drain' "$tool" --server "$third" cluster drain "$third" --wait ${wait_limit}s
  expect 0 'voter *drained' "$tool" --server "$third" cluster status
  kill -9 $other
  wait $other 2>/dev/null || true
  stop KILL
}

quorum() {
  three_peers
  soon 0 '/c *voter *member .* ok$' at b cluster status
  stop_peer KILL c
  for name in a b; do
    soon 0 '/c *voter *member .* - *unreachable$' at $name cluster status
    expect 0 '"health":"unreachable","reachable":false,.*"has_quorum":true' at $name --json cluster status
  done
  stop_peer KILL b
  soon 3 'no quorum: this peer reaches 1 of 3 voters and needs 2; unreachable: shm.*, shm' at a cluster status
  stop_peer KILL a
  start_peer b
  soon 3 '/a is unreachable' at b cluster status
  expect 3 '"state":"member",.*"has_leader":false,"has_quorum":false' at b --json cluster status
  start_peer c
  soon 0 'leader *member' at b cluster status
  for name in b c; do stop_peer KILL $name; done
}

removed_user() {
  three_peers
  for name in ann eve; do echo "a long password" >$name.secret && chmod 600 $name.secret; done
  ann="--user ann --password-file ann.secret"
  eve="--user eve --password-file eve.secret"
  expect 0 'eve' at a user add eve --administrator --new-password-file eve.secret
  expect 0 'sent 1' at a send orders secret
  soon 0 'secret' at c $eve peek orders --stale
  stop_peer TERM c # its checkpoint has eve
  start_peer c
  expect 0 'ann' at a user add ann --administrator --new-password-file ann.secret
  expect 0 'eve' at a user remove eve
  soon 4 'auth_failed' at c $eve cluster status
  soon 0 'leader' at c $ann cluster status
  for name in a b c; do stop_peer KILL $name; done
  start_peer c
  soon 3 'no quorum' at c cluster status
  expect 3 'unreachable' at c $eve peek orders --stale
  start_peer a
  soon 0 'secret' at c $ann peek orders --stale
  soon 4 'auth_failed' at c $eve peek orders --stale
  for name in c a; do stop_peer TERM $name; done
  start_peer c
  soon 3 'no quorum: this peer reaches 1 of 3' at c $ann cluster status
  expect 0 'secret' at c $ann peek orders --stale
  stop_peer KILL c
}

old_copy() {
  three_peers
  stop_peer TERM c
  cp -a c.disk old
  start_peer c
  expect 0 'sent 1' at a send orders one
  soon 0 'one' at c peek orders --stale
  soon 0 '/c","role":"voter","state":"member","lag_entries":0' at a --json cluster status
  stop_peer TERM c
  rm -r c.disk
  mv old c.disk
  start_peer c
  expect 0 'sent 1' at a send orders two
  soon 0 'two' at c peek orders --stale
  for name in a b c; do stop_peer KILL $name; done
}

full_peer() {
  mkdir c.disk
  mount -t tmpfs -o size=8m tmpfs c.disk
  trap 'kill -9 $other 2>/dev/null || true; umount -l "$work/c.disk"; rm -rf "$work"' EXIT
  three_peers
  head -c 200000 /dev/zero >body
  fill() {
    cat /dev/zero >c.disk/filler 2>/dev/null || true
    for _ in $(seq "$1"); do expect 0 'sent 1' at a send orders --file body; done
    soon 0 '/c has a full disk; free space' at b cluster status
    soon 0 '/c  *1  *[01]  *[0-9]* [KM]iB (full) ' at b cluster status
  }
  fill 20
  soon 0 'this peer has a full disk; free space' cat c.log
  soon 0 'peer [0-9]* has a full disk; free space' cat a.log
  mount -o remount,size=48m c.disk
  soon 0 '/c *voter *member *0 .* ok$' at a cluster status
  fill 60
  stop_peer TERM c
  [ "$ended" = 1 ] || fail "status $ended, not 1: $(cat c.log)"
  expect 0 'closed, but its last writes found no space' cat c.log
  mount -o remount,size=128m c.disk
  start_peer c
  soon 0 '/c *voter *member *0 .* ok$' at a cluster status
  for name in a b c; do stop_peer KILL $name; done
}

# A peer that waits for the other initial members stops on a signal.
forming() {
  status=0
  timeout --kill-after 30 3 "$tool" serve data --listen "shm://$work/socket" \
    --peer "shm://$work/socket,shm://$work/nobody" 2>forming.log || status=$?
  [ $status = 124 ] || fail "the peer ended with status $status"
  expect 0 'waiting for the other peers' cat forming.log
}

# A removal finishes even if only the removed peer is asked.
leaving() {
  options="--peer shm://$work/socket"
  serve "shm://$work/socket"
  expect 0 'created orders' "$tool" queue create orders
  second="shm://$work/second"
  expect 0 'add' "$tool" cluster add "$second"
  join second
  expect 0 'add' "$tool" cluster add "$second" --wait ${wait_limit}s
  # Neither a peer that never starts nor a server that is down delays it.
  expect 0 'add' "$tool" cluster add "shm://$work/nobody"
  expect 0 'add' "$tool" cluster add "$second" --wait ${wait_limit}s
  expect 0 'remove' \
    "$tool" --server "$second,shm://$work/nobody" cluster remove "$second" --wait ${wait_limit}s
  expect 4 'is no longer a member of the cluster' "$tool" --server "$second" cluster status
  expect 0 'sent 1' "$tool" send orders x
  kill $other
  wait $other || true
  other=
  stop TERM
}

"$step"
