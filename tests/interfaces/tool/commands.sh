#!/bin/sh
# The commands that work with messages, groups, schedules and users. Usage: commands.sh PEERQ STEP
# A step whose name ends in _dir repeats another one with --dir instead of a server.
# steps: sending send_options pipes slow_readers failed_output browsing browsing_dir settling settling_dir
# steps: groups groups_dir schedules schedules_dir redrive redrive_dir accounts accounts_dir confirmation
# steps: access_keys access_keys_dir parked_groups large_batches small_queues
. "$(dirname "$0")/common.sh"

directory=
case $step in *_dir) step=${step%_dir} directory="--dir data" ;; esac

peerq() { "$tool" $directory "$@"; }

# start [OPTION...]: provides the queue q, which is created with these options.
start() {
  serve "shm://$work/socket"
  "$tool" queue create q "$@" >/dev/null
  [ -z "$directory" ] || { stop TERM && unset PEERQ_SERVER; }
}

# field KEY: the values of a key in the JSON objects on standard input.
# Unlike the common one, it prints numbers too.
field() { sed -n "s/.*\"$1\":\"\{0,1\}\([^\",}]*\).*/\1/p"; }

same() { [ "$1" = "$2" ] || fail "\"$1\" instead of \"$2\""; }

bodies() { peerq --json list "$@" | field body | tr '\n' ' '; }

receipt() { peerq --json receive q --keep --visibility-timeout 1h | field receipt; }

sending() {
  start
  slow_lines() { (echo b && sleep 0.2 && echo c) | peerq send q --deduplication-id x; }
  expect 2 'sent 0, then one .* for several' slow_lines
  same "$(echo a | peerq send q --deduplication-id x)" 'sent 1'
  expect 0 '"deduplicated":true' peerq --json send q d --deduplication-id x
  same "$(peerq receive q -n 9)" a

  printf '\357\273\277a\r\n\r\n b \r\nc' >windows
  same "$(peerq send q <windows 2>errors)" 'sent 3'
  same "$(cat errors)" 'peerq: warning: skipped 1 empty line; --keep-empty sends empty lines'
  same "$(peerq receive q -n 9 | tr '\n' '|')" 'a| b |c|'
  same "$(peerq send q --keep-empty <windows 2>&1)" 'sent 4'
  same "$(peerq receive q -n 9 | tr '\n' '|')" 'a|| b |c|'
  printf '\377\376a\n' >wide
  expect 2 'use --file for binary data' sh -c "'$tool' send q --keep-empty <wide"
  peerq get q "$(peerq --json send q --file windows | field id)" --raw | cmp - windows
  peerq get q "$(peerq --json send q --file - <windows | field id)" --raw | cmp - windows
  expect 0 'purged 2' peerq queue purge q

  same "$(echo hi | peerq send q first - last)" 'sent 3'
  same "$(bodies q)" 'first hi last '
  expect 2 'cannot read .: Is a directory' peerq send q --file .
  expect 1 '/dev/zero is larger than 16MB' peerq send q --file /dev/zero
  expect 0 'updated' peerq queue update q --max-message-size 1KB
  expect 1 'sent 2, then message 2 failed (the others up to message 3 were sent)' \
    peerq send q a "$(printf '%2000s' x)" c
}

# within_entries LIMIT COMMAND...: the command adds at most that many entries to the log.
within_entries() {
  limit=$1
  shift
  before=$(last_entry)
  "$@" >output
  added=$(($(last_entry) - before))
  [ "$added" -le "$limit" ] || fail "$added entries, more than $limit, for $1 $2"
}
last_entry() { peerq peek q --stale | sed -n 's/^as of entry //p'; }

large_batches() {
  start
  # A read of 64 KiB ends within a batch, and does not end that batch.
  seq -f %0999.0f 3000 >lines
  within_entries 10 peerq send q <lines
  within_entries 30 peerq receive q -n 3000
  cmp output lines
  peerq topic create t >/dev/null
  peerq topic subscribe t q >/dev/null
  seq 3000 >lines
  within_entries 40 peerq publish t <lines

  receipts=$(peerq --json receive q -n 1100 --keep --visibility-timeout 1h | field receipt)
  within_entries 10 peerq extend q $receipts --for 2h
  same "$(cat output)" 'extended 1100'
  within_entries 10 peerq cancel q $(peerq --json list q --state ready | field id)
  same "$(cat output)" 'cancelled 1900'
  first=$(echo "$receipts" | head -1)
  second=$(echo "$receipts" | sed -n 2p)
  # One receipt that only the server can refuse.
  forged=$(echo "$second" | sed 's/A\(.\)$/B\1/; t; s/.\(.\)$/A\1/')
  expect 1 '1 of 2 failed (position 2), deleted 1' peerq delete q $first $forged
  within_entries 10 expect 1 '1 of 1101 failed (position 1101), deleted 1099, 1 already gone' \
    peerq delete q $receipts mistyped

  peerq queue update q --max-message-size 1KB >/dev/null
  { seq 1500 && printf '%2000s\n' x && seq 1000; } >lines
  expect 1 'sent 1999, then line 1501 failed (the others up to line 2000 were sent)' \
    sh -c "'$tool' send q <lines"
  printf 'a\nb\nc\rd' >lines
  expect 2 'sent 2, then .* line 3 has a carriage return' sh -c "'$tool' send q <lines"
  peerq queue purge q >/dev/null
  # The producer writes its second line only when the first has arrived.
  { echo a && soon 0 '^a$' peerq receive q && echo b; } | peerq send q >sent
  same "$(cat sent)" 'sent 2'
}

# A batch must fit into a `block` queue as a whole.
small_queues() {
  start --overflow block --max-messages 1 --max-message-size 1KB
  seq -f %020.0f 1200 >lines
  for limits in '--max-messages 500' '--max-messages 40' '--max-messages none --max-bytes 1KB'; do
    peerq queue update q $limits >/dev/null
    "$tool" receive q -n 1200 --wait ${wait_limit}s >received &
    other=$!
    same "$(peerq send q <lines)" 'sent 1200'
    wait $other
    cmp received lines
  done
  peerq queue update q --max-messages 1 >/dev/null
  expect 1 '^peerq: queue_full: sent 1, then' peerq --timeout 1s send q a b
  peerq queue update q --max-messages 1100 --max-bytes none --overflow reject >/dev/null
  expect 1 'sent 1099, then line 1100 failed' sh -c "'$tool' send q <lines"
}

send_options() {
  start
  expect 6 'no message is available in queue q: the queue is empty$' peerq receive q
  year=$(($(date +%Y) + 2))
  due=$(date -d "$year-01-31T08:00:00Z" +%s)
  id=$(peerq --json send q later --at "$year-01-31T09:00:00+01:00" --ttl 1h30m | field id)
  expect 0 "\"due_at\":\"$year-01-31T08:00:00.000Z\",\"due_at_ms\":${due}000," peerq --json get q "$id"
  expect 0 "^expires_at *$year-01-31T09:30:00.000Z" peerq get q "$id"
  expect 6 'queue q: 1 delayed, 0 in flight' peerq receive q
  expect 2 'cannot be combined' peerq send q x --at "$year-01-31T09:00:00Z" --delay 1s
  expect 2 '' peerq send q x --at 9999-01-31T09:00:00Z
  expect 2 'sent 0, then message 1 failed: --time-to-live' peerq send q x --ttl 0
  expect 2 'attribute k is given twice' peerq send q x -a k=1 -a k=2
  expect 0 'sent 1' peerq send q x -a k=1
  expect 6 'count is 0' peerq receive q -n 0
  # An unset variable must not select everything, or another place.
  for flag in --from --to; do expect 2 'must not be empty' peerq redrive q $flag ''; done
  expect 2 'must not be empty' peerq retry q "$id" --to ''
  expect 2 'must not be empty' peerq --dir '' queue purge q
  expect 2 'must not be empty' peerq cluster recover-shard 4 --survivor ''
  expect 2 'peerq peek shows' peerq receive q --visibility-timeout 0s
  expect 0 '"attributes":{"k":"1"}' peerq --json receive q
  expect 0 'sent 1' peerq send q x --priority 09 --reply-to r --correlation-id c
  expect 0 '"sent_at_ms":[0-9]*,"priority":9,"reply_to":"r","correlation_id":"c"' peerq --json receive q
}

# Only what the reader of a pipe has read is deleted. The rest is ready again, and no receive is counted.
pipes() {
  start
  seq 50 | peerq send q >/dev/null
  same "$({ peerq receive q --follow && echo ended >status; } | head -1)" 1
  same "$(cat status)" ended
  expect 0 '"ready":49,"delayed":0,"in_flight":0' peerq --json stats q
  same "$(peerq --json receive q -n 49 | head -1 | field receive_count)" 1
  same "$(peerq receive q --follow -n 1 --wait 1s 2>errors |
    { read -r a && read -r b && read -r c && echo "$a $b $c"; })" '3 4 5'
  same "$(cat errors)" 'peerq: warning: --wait has no effect with --follow'
  peerq receive q --follow 2>errors | true
  grep -q 'no message was deleted' errors || fail "$(cat errors)"
  same "$(peerq receive q -n 44 | tr '\n' ' ')" "$(seq 6 49 | tr '\n' ' ')"
  same "$(peerq receive q --follow | head -1)" 50 # ends although no further message arrives

  head -c 200000 /dev/zero >large
  peerq send q --file large >/dev/null
  peerq receive q 2>/dev/null | head -c 100000 >/dev/null
  # No write blocks, although the message is larger than the pipe.
  { peerq --timeout 2s receive q 2>failure || echo "ended $?" >status; } | soon 0 'ended 3' cat status
  same "$(grep -c 'nothing has read the output' failure)" 1
  same "$(peerq receive q | wc -c)" 200001
  expect 0 '"ready":0,"delayed":0,"in_flight":0' peerq --json stats q
}

slow_readers() {
  start
  seq 9 | peerq send q >/dev/null
  # While the reader pauses, one message waits for it and the others are free for other consumers.
  peerq receive q -n 9 --visibility-timeout 1h | {
    read -r _
    soon 0 '"ready":7,"delayed":0,"in_flight":1,.*"deleted":1,' peerq --json stats q
    cat >rest
  }
  same "$(cat rest)" "$(seq 2 9)"
  # This reader starts only when the command has ended.
  peerq send q a b >/dev/null
  { peerq --timeout 2s receive q -n 2 2>failure || echo "ended $?" >status; } | soon 0 'ended 3' cat status
  same "$(grep -c 'nothing has read the output' failure)" 1
  same "$(peerq --json list q --state ready | field receives | tr '\n' ' ')" '0 0 '
  # These readers end without reading: one has a pipe, and the other a socket.
  { peerq receive q -n 2 2>failure || true; } | sleep 4
  same "$(grep -c 'no message was deleted' failure)" 1
  with_socket='import socket, subprocess, sys
ours, its = socket.socketpair()
child = subprocess.Popen([sys.argv[1], "receive", "q", "-n", "2"], stdout=its)
its.close()
print(ours.recv(int(sys.argv[2]), int(sys.argv[3])))
ours.close()
sys.exit(child.wait())'
  expect 1 'no message was deleted' python3 -c "$with_socket" "$tool" 1 2 # MSG_PEEK
  expect 0 "^b'a" python3 -c "$with_socket" "$tool" 2 0
  same "$(peerq receive q -n 2)" b
  # A reader that has taken a message is waited for, however long it pauses.
  seq 50 | peerq send q >/dev/null
  peerq receive q -n 50 | { read -r _ && sleep 4; }
  expect 0 '"ready":49,"delayed":0,"in_flight":0' peerq --json stats q
}

failed_output() {
  start
  peerq send q a b >/dev/null
  expect 1 'cannot write to standard output: No space left' sh -c "'$tool' receive q -n 2 >/dev/full"
  expect 1 'standard output' sh -c "'$tool' receive q -n 2 >&-"
  same "$(peerq --json list q --state ready | field receives | tr '\n' ' ')" '0 0 '
}

browsing() {
  start
  peerq send q parked leased ready >/dev/null
  id=$(peerq --json send q delayed --delay 1h -a k=v | field id)
  peerq reject q "$(receipt)" --reason broken >/dev/null
  receipt >/dev/null
  same "$(bodies q)" 'parked leased ready delayed '
  for state in ready delayed parked; do same "$(bodies q --state $state)" "$state "; done
  same "$(bodies q --state In-Flight)" 'leased '
  same "$(bodies q -n 2)" 'parked leased '
  expect 0 ' parked .* rejected in q: broken  *parked$' peerq list q
  expect 2 'in_flight' peerq list q --state waiting
  expect 0 '"state":"delayed".*"attributes":{"k":"v"}.*"bytes":9,"body":"delayed"' peerq --json get q "$id"
  expect 0 '^body  *delayed$' peerq get q "$id"
  expect 6 '' peerq get q 00000000000000000000000000000001

  peerq queue purge q >/dev/null
  id=$(peerq --json send q "$(printf '\033[2Jone\ntwo')" | field id)
  for command in "peek q" "list q" "get q $id"; do expect 0 ' \\x1b\[2Jone\\ntwo$' peerq $command; done
  on_terminal '' "$tool" $directory receive q | grep -q '\\x1b\[2Jone' || fail "escapes on a terminal"
  seq 1200 | peerq send q >/dev/null
  same "$(peerq list q | wc -l) $(peerq peek q -n 1100 | wc -l)" '1201 1101'
}

settling() {
  start
  id=$(peerq --json send q a | field id)
  old=$(receipt)
  expect 0 '^{"extended":1,"granted_ms":7200000}$' peerq --json extend q "$old" --for 2h
  expect 1 'lease_held' peerq cancel q "$id"
  expect 0 '^released 1$' peerq release q "$old"
  expect 0 '^{"released":0,"already_returned":1}$' peerq --json release q "$old"
  expect 0 '"state":"ready".*"receives":0' peerq --json get q "$id"
  expect 6 'is not parked; its state is ready' peerq kick q "$id"
  expect 0 '^rejected 1$' peerq reject q "$(receipt)"
  expect 0 '^{"kicked":1}$' peerq --json kick q "$id"
  expect 0 '^nacked 1$' peerq nack q "$(receipt)" --delay 1h --reason busy
  expect 0 '"state":"delayed".*"last_error":"busy","receives":1' peerq --json get q "$id"
  expect 2 'or --all' peerq retry-now q
  expect 0 '^retried 1$' peerq retry-now q "$id"
  expect 6 'has no retry delay' peerq retry-now q "$id"
  expect 0 '^nacked 1$' peerq nack q "$(receipt)" --delay 1h
  expect 0 '^{"retried":1}$' peerq --json retry-now q --all
  expect 0 '"state":"ready".*"receives":2' peerq --json get q "$id"
  expect 2 '' peerq cancel q "$id" mistyped
  expect 0 '^{"cancelled":1}$' peerq --json cancel q "$id"
  expect 6 "queue q has no message $id" peerq cancel q "$id"

  peerq send q a b c >/dev/null
  expect 0 '^rejected 2$' peerq reject q "$(receipt)" "$(receipt)"
  last=$(receipt)
  expect 1 '1 of 2 failed (position 1), deleted 1' peerq delete q mistyped "$last"
  expect 0 '^deleted 0, 1 already gone$' peerq ack q "$last"
  expect 2 'or --all' peerq kick q
  expect 0 '^kicked 2$' peerq kick q --all
  same "$(bodies q --state ready)" 'a b '
}

groups() {
  start --type fifo
  peerq send q a1 a2 --group a >/dev/null
  peerq send q b1 --group b >/dev/null
  expect 0 '^paused group a of q$' peerq group pause q a
  expect 0 '^{"queue":"q","parked":"b"}$' peerq --json group park q b
  expect 6 '3 held by their group' peerq receive q
  expect 0 ' parked group$' peerq stats q
  expect 0 '^a  *2  *2  *0  *true  *false' peerq group list q
  same "$(peerq --json group list q --state parked | field group_id)" b
  same "$(peerq --json group list q --state parked | field blocked_by)" \
    "$(peerq --json list q | tail -1 | field id)"
  for search in 'list q --state parked' 'dead-letter reasons q --parked'; do
    expect 0 'has 1 parked group: see `peerq group list q`' peerq $search
  done
  expect 6 'is not parked, but its group b is' peerq kick q "$(peerq --json list q | tail -1 | field id)"
  expect 0 'no group with this id was parked' peerq group unpark q mistyped
  expect 0 'no group with this id was paused' peerq group resume q mistyped
  expect 0 'still parked' peerq group resume q b
  expect 0 '^unparked group b of q$' peerq group unpark q b
  expect 0 ' paused group$' peerq stats q
  same "$(peerq receive q -n 9)" b1
  expect 0 '^resumed group a of q$' peerq group resume q a
  same "$(peerq --json receive q -n 9 --keep | field body | tr '\n' ' ')" 'a1 a2 '
}

parked_groups() {
  start --type fifo
  for group in a b c; do
    peerq send q "${group}1" --group $group --ttl 1h >/dev/null
    [ $group != a ] || same "$(cat data/FORMAT)" 'peerq 7'
    peerq reject q "$(receipt)" --reason outage >/dev/null
  done
  same "$(cat data/FORMAT)" 'peerq 8'
  expect 0 'queue "q": group "b" is parked, because one of its messages was rejected' cat log
  peerq group park q c >/dev/null
  expect 0 'has 3 parked groups, which kick leaves parked' peerq kick q --all
  expect 0 '^{"kicked":0,"parked_groups":3}$' peerq --json kick q --all
  peerq export --output exported >/dev/null
  "$tool" --dir copy import exported >/dev/null
  same "$("$tool" --dir copy --json group list q | field parked_by_failure | tr '\n' ' ')" 'true true false '
  for wrong in '' 'a --failed' '--failed --all'; do expect 2 'give either' peerq group unpark q $wrong; done
  expect 0 '^unparked 2 groups of q$' peerq group unpark q --failed
  grep -q 'has 1 parked group' errors || fail "the other group is not mentioned"
  expect 0 '^unparked 1 group of q$' peerq group unpark q --all
  same "$(peerq receive q -n 9 | sort | tr '\n' ' ')" 'a1 b1 c1 '
}

schedules() {
  start
  expect 0 'next run is at 2...-12-31T23:00:00.000Z' peerq schedule set q year @yearly --zone Europe/Berlin
  expect 0 '"set":"tick","next":"2' peerq --json schedule set q tick 'every 1s' hello -a k=v --missed all
  expect 0 '"attributes":{"k":"v"},"body":"hello"' peerq --json receive q --wait ${wait_limit}s
  expect 0 '"schedule":"tick",.*"missed":"all",.*"next_ms":[0-9]*,"sent":[1-9]' peerq --json schedule list q
  expect 2 '' peerq schedule set q tick sometimes
  expect 0 '^removed schedule tick$' peerq schedule remove q tick
  expect 6 'queue q has no schedule tick' peerq schedule remove q tick
  expect 0 '^year .* Europe/Berlin' peerq schedule list q
  same "$(wc -l <output)" 2
  expect 0 '"year" stays without its `unique_key`' peerq schedule set q year @yearly --unique-key k
}

redrive() {
  start --dead-letter-queue failed --max-receives 1
  seq 200 | peerq send q >/dev/null
  peerq nack q "$(receipt)" >/dev/null
  peerq reject q $(peerq --json receive q -n 199 --keep | field receipt) >/dev/null
  expect 0 '^{"state":"none"}$' peerq --json redrive failed --status
  expect 0 '^would move 200 messages$' peerq redrive failed --dry-run
  expect 0 '^{"would_move":1}$' peerq --json redrive failed --dry-run --cause attempts
  same "$(bodies q)" ''
  expect 0 '^{"moved":1,"skipped":199,"failed":0}$' peerq --json redrive failed --cause attempts
  expect 0 'started the redrive' peerq redrive failed --rate 60/m --no-wait
  expect 0 '^state  *running$' peerq redrive failed --status
  expect 2 'cannot be combined' peerq redrive failed --stop --dry-run
  expect 0 '^stopped the redrive of failed$' peerq redrive failed --stop
  expect 0 '"stopped":false' peerq --json redrive failed --stop
  expect 0 '"state":"finished"' peerq --json redrive failed --status
  same "$(peerq --json list q | wc -l)" $(($(field moved <output) + 1))
  peerq send failed straight >/dev/null
  expect 0 'add --all-messages' peerq redrive failed --to q
  expect 0 '^{"moved":1,"skipped":0,"failed":0}$' peerq --json redrive failed --to q --all-messages
  expect 0 'its sources ("q") no longer have a dead-letter queue' peerq queue delete failed --force --yes
}

# logs_in STATUS OPTION...: as ann. A directory has no logins.
logs_in() {
  [ -z "$directory" ] || return 0
  status=$1
  shift
  expect "$status" '' "$tool" --user ann "$@" queue list
}

accounts() {
  start
  umask 077
  printf 'first secret\r\n' >first.crlf
  printf 'first secret' >first
  echo 'second secret' >second
  expect 0 'added ann' peerq user add ann --new-password-file first.crlf
  expect 0 'ann: q: send, look' peerq user grant ann q Send,LOOK
  logs_in 0 --password-file first
  same "$(peerq --json user passwd ann <second)" '{"updated":"ann"}'
  logs_in 4 --password-file first
  logs_in 0 --password-file second

  old=$("$tool" user key old.key)
  new=$("$tool" user key new.key)
  same "$("$tool" user key new.key --show)" "$new"
  expect 0 'updated ann' peerq user update ann --key "$old" --no-password
  logs_in 4 --password-file second
  expect 0 'updated ann' peerq user update ann --add-key "$new" --administrator
  logs_in 0 --key-file old.key
  expect 0 'updated ann' peerq user update ann --remove-key "$old"
  logs_in 4 --key-file old.key
  logs_in 0 --key-file new.key
  expect 0 '"administrator":true,"password":false,"keys":1,.*"grants":{"q":\["send","look"\]}' \
    peerq --json user show ann
  grep -qF "\"public_keys\":[\"$new\"]" output || fail "$(cat output)"
  expect 2 'does not have the key' peerq user update ann --remove-key "$old"
  expect 2 'name something to change' peerq user update ann
  expect 6 'user_not_found' peerq user update bob --no-keys
}

access_keys() {
  start
  umask 077
  peerq user add ann >/dev/null
  peerq user add bob >/dev/null
  expect 0 '^{"user":"ann","id":"[A-Z0-9]\{20\}","secret":"[A-Za-z0-9]\{40\}"}$' \
    peerq --json user access-key add ann
  id=$(cut -d '"' -f 8 output)
  secret=$(cut -d '"' -f 12 output)

  # Adding a key again succeeds only with the same secret, so all these files hold the same one.
  printf 'planted/+7431-7431' >plain
  printf 'planted/+7431-7431\n' >line
  printf '\357\273\277planted/+7431-7431\r\n' >windows
  for file in plain line windows; do
    expect 0 '^{"user":"bob","id":"test"}$' peerq --json user access-key add bob --id test --secret-file $file
  done
  peerq user access-key add bob --id test --secret-file - <line | grep -q '^id  *test$' || fail "no id"
  expect 1 'with another secret' peerq user access-key add bob --id test
  expect 1 'belongs to user "bob"' peerq user access-key add ann --id test --secret-file plain
  expect 2 'id of an access key must be' peerq user access-key add ann --id a/b
  expect 6 'user_not_found' peerq user access-key add eve
  expect 6 'there is no user eve' peerq user access-key list eve

  same "$(peerq --json user access-key list bob)" '{"user":"bob","id":"test"}'
  expect 0 "^ann  *$id" peerq user access-key list
  expect 0 "^ann .*$id" peerq user list
  expect 0 '"access_keys":\["test"\]' peerq --json user list
  { peerq user list && peerq --json user list && peerq user show ann && peerq export; } >shown 2>&1
  [ -z "$directory" ] || "$tool" inspect data >>shown
  [ -n "$directory" ] || cat log >>shown
  ! grep -F -e "$secret" -e planted shown || fail "a secret is shown"

  expect 0 'removed test' peerq user access-key remove bob test
  expect 2 'has no access key' peerq user access-key remove bob test
  same "$(peerq --json user access-key list bob)" ''
}

confirmation() {
  start
  peerq send q a b >/dev/null
  for command in purge delete; do
    if on_terminal n "$tool" queue $command q >asked; then fail "$command after a no"; fi
    grep -q 'queue q and .*its 2 messages?' asked || fail "$(cat asked)"
  done
  on_terminal y "$tool" queue purge q | grep -q 'purged 2 messages' || fail "no purge after a yes"
  on_terminal n "$tool" queue delete q --yes | grep -q 'deleted q' || fail "--yes was ignored"
}

"$step"
