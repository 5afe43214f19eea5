#!/bin/sh
# Tests of export and import. See common.sh.
# steps: export_round_trip import_mistakes import_limits export_volume
# steps: failures_kept redriven_stay_live spread_sources import_rights refused_first long_lines
# steps: memory_queues memory_among_many earlier_declarations check_agrees moving_messages
# To measure a large transfer:
#   PEERQ_EXPORT_MESSAGES=1000000 tests/interfaces/tool/export.sh "$PWD/PEERQ" export_volume
. "$(dirname "$0")/common.sh"

header='{"type":"peerq-export","version":1}'

# What every import must preserve: everything but the field "info".
carried() { sed 's/,"info":{.*}}$/}/' "$@"; }

has() { grep -qF -- "$2" "$1" || fail "no $2 in $1: $(cat "$1")"; }

# message QUEUE BODY
message() { echo "{\"type\":\"message\",\"queue\":\"$1\",\"body\":\"$2\"}"; }

# piped FILE OPTION...: imports from a pipe, which cannot be checked in advance.
piped() {
  file=$1
  shift
  cat "$file" | "$tool" import "$@"
}

# bodies QUEUE: takes all messages, and prints their bodies on one line.
bodies() { "$tool" receive "$1" -n 100 | tr '\n' ' '; }

fill() {
  "$tool" queue create z.dead --type fifo --retention 3d
  "$tool" queue create fifo --type fifo --partitions 4 --dead-letter-queue z.dead --max-receives 5 \
    --content-based-deduplication --deduplication-scope group --poison park_group --retry-base 1h \
    --retry-factor 1.5 --retry-jitter 0.001 --retry-cap 2h --group-rate 70.5 --group-burst 90
  "$tool" queue create plain --durability interval --sync-interval 2s --max-receives 1 --max-messages 50 \
    --max-bytes 1MB --max-message-size 1KB --overflow drop_oldest --visibility-timeout 1h --tag team=é \
    --max-lease-time 2h --no-dead-letter-expired --max-in-flight 7 --max-in-flight-per-group 3 --rate 500 \
    --burst 9 --priority-mode weighted --weights 9,8,7,6,5,4,3,2,1,1 --priority-aging 1m \
    --deduplication-window 1s
  "$tool" queue create idle --delay 1h --time-to-live 2h --window '22:00-06:00 Europe/Berlin mon,tue'
  "$tool" queue pause idle
  "$tool" send idle later
  "$tool" send fifo --group a first second
  for id in 1 2; do "$tool" send fifo --group b --deduplication-id $id same; done
  "$tool" receive fifo --keep
  "$tool" send plain parked
  "$tool" receive plain --keep --visibility-timeout 1ms
  soon 0 '"parked":1' "$tool" --json stats plain
  printf 'a\000\377\r\n' >binary
  "$tool" send plain --file binary --priority 9 --attribute "raw=$(printf '\376')" --attribute 'q="é"'
  "$tool" send plain '' --reply-to answers --correlation-id 'book 7'
}

export_round_trip() {
  serve "shm://$work/socket"
  fill >/dev/null
  expect 0 'exported 4 queues and 8 messages to first' "$tool" export --output first
  expect 2 'first already exists' "$tool" export --output first
  "$tool" export | cmp - first || fail "an export changed the queues"
  for state in ready delayed in_flight parked; do has first "\"state\":\"$state\""; done
  has first '"body":{"base64":"YQD/DQo="},"attributes":{"q":"\"é\"","raw":{"base64":"/g=="}},"priority":9'
  has first '"reply_to":"answers","correlation_id":"book 7"'
  "$tool" export plain | tail -n 1 | grep -qx '{"type":"end","queues":1,"messages":3}' || fail "one queue"

  # As an editor on Windows saves it.
  { printf '\357\273\277'; sed 's/$/\r\n \r\n\r/' first; } >saved
  if "$tool" --dir typo import saved --from-line 5 2>errors; then fail "continued in a new directory"; fi
  [ ! -e typo ] || fail "--from-line created the directory"
  expect 0 'imported 4 queues and 8 messages; 1 in flight became ready' "$tool" --dir copy import saved
  "$tool" --dir copy export >second
  carried first >expected
  carried second | diff expected - || fail "the copy differs"
  for queue in fifo plain idle z.dead; do
    [ "$("$tool" --json queue show $queue)" = "$("$tool" --json --dir copy queue show $queue)" ] ||
      fail "the options of $queue differ"
  done
  got=$("$tool" --dir copy receive fifo -n 10 | grep -v same | tr '\n' ' ')
  [ "$got" = 'first second ' ] || fail "received $got"
  expect 1 'already been sent.*--append.*nothing was imported' "$tool" --dir copy import first
  expect 0 '"messages":8' "$tool" --json --dir copy import --append first

  cat >settings <<END
$header
{"type":"group","queue":"z.dead","group":"g","paused":true,"parked":true}
{"type":"schedule","queue":"idle","name":"new","specification":"@yearly","missed":"all","body":"x"}
{"type":"schedule","queue":"idle","name":"bare","specification":"@yearly"}
{"type":"end"}
END
  expect 7 'not set: idle/bare.*everything else was imported' "$tool" import settings
  expect 0 '' "$tool" export --output third
  has third "$(sed -n 2p settings)"
  has third '"queue":"idle","name":"new","specification":"@yearly","zone":"UTC","missed":"all","body":"x",'
  if grep -q bare third; then fail "a schedule without a body was set"; fi
}

import_mistakes() {
  serve "shm://$work/socket"
  {
    echo "$header"
    echo '{"type":"queue","queue":"q"}'
    for body in a b c; do message q $body; done
    echo '{"type":"end","queues":1,"messages":3}'
  } >good
  expect 0 'complete: 1 queue and 3 messages' "$tool" import --check good
  while IFS='|' read -r edit text; do
    sed "$edit" good >bad
    expect 2 "$text.*; nothing was imported" "$tool" import bad
  done <<'END'
1d|line 1: not a peerq export
1s/1/2/|line 1: the export has version 2
$d|truncated: it has no closing line after line 5
5s/..$//|line 5: the JSON is incomplete
4d|line 5: the closing line has "messages":3, but the input has 2
$p|line 7: text follows the closing line
4s/}/,"priority":10}/|line 4: "priority" must be a whole number from 0 to 9, not 10
4s/}/,"grop":"x"}/|line 4: "grop" is not a known field
4s/"b"/{"base64":"!!"}/|line 4: "body" is not valid base64
2s/}/,"options":{"type":"fifo"}}/|line 3: "group" is missing
2s/}/,"options":{"rate":0.0003}}/|line 2: "options"."rate" must be a number
END
  expect 6 'q' "$tool" queue show q

  sed '5s/{/[/' good >bad
  expect 2 'line 5: invalid JSON.*imported lines 1 to 4 (1 queue, 2 messages).*--from-line 5$' piped bad
  expect 1 'sent 2 messages, but the export has 1 for it before line 4' piped good --from-line 4
  expect 0 'imported 0 queues and 1 message' piped good --from-line 5
  expect 1 'already been sent 3 messages' piped good --from-line 5
  [ "$(bodies q)" = 'a b c ' ] || fail "wrong messages after continuing"
  expect 1 'already been sent 3 messages' "$tool" import good
}

# A queue can hold more than its limits admit, as a dead-letter queue often does.
import_limits() {
  serve "shm://$work/socket"
  {
    echo "$header"
    echo '{"type":"queue","queue":"q","options":{"max_messages":2,"overflow":"drop_oldest",' \
      '"max_message_size":3,"time_to_live_ms":1,"delay_ms":3600000}}'
    for body in a b c large; do message q $body; done
    echo '{"type":"end"}'
  } >full
  "$tool" queue create q >/dev/null
  expect 1 'q exists with .*max.message.size 262144, but the export has 3' "$tool" import full
  "$tool" --yes queue delete q >/dev/null
  expect 0 '4 messages' "$tool" import full
  expect 0 '"max_message_size":3,"max_messages":2,.*"time_to_live_ms":1,' "$tool" --json queue show q
  expect 1 'line 6: the message has 5 bytes.*nothing was imported' "$tool" import --append full
  sed -i /large/d full
  expect 1 'line 3: queue q is full' "$tool" import --append full
  [ "$(bodies q)" = 'a b c large ' ] || fail "messages were dropped"
}

# Everything but the ids, which an import does not keep.
without_ids() { sed 's/"id":"[0-9a-f]*",//' "$@"; }

# reject QUEUE REASON: rejects the next message.
reject() {
  "$tool" receive "$1" --keep 2>receipt >/dev/null
  "$tool" reject "$1" "$(sed 's/^receipt //' receipt)" --reason "$2"
}

# Two dead letters of different sources, a parked message and a schedule.
fill_failures() {
  for source in orders mails; do
    "$tool" queue create $source --max-receives 3 --dead-letter-queue failed
    "$tool" send $source "$source 1" --priority 7
    reject $source "no $source today"
  done
  "$tool" queue create jobs
  "$tool" send jobs stuck waiting
  reject jobs 'bad job'
  "$tool" schedule set jobs nightly '0 3 * * *' report --zone Europe/Berlin -a kind=daily \
    --priority 2 --ttl 1h
  "$tool" schedule set jobs nightly2 @yearly ''
}

failures_kept() {
  serve "shm://$work/socket"
  fill_failures >/dev/null
  expect 0 'exported 4 queues and 4 messages' "$tool" export --output first
  [ ! -s errors ] || fail "a warning: $(cat errors)"
  has first '"source":"orders","last_error":"no orders today","origin":"orders","cause":"rejected"'
  has first '"body":"report","attributes":{"kind":"daily"},"priority":2,"time_to_live_ms":3600000}'
  copy() { "$tool" --dir copy "$@"; }
  expect 0 '^imported 4 queues and 4 messages; set 2 schedules$' copy import first
  copy export | without_ids >second
  without_ids first | diff - second || fail "the copy differs"
  expect 0 '"ready":1,.*"parked":1' copy --json stats jobs
  [ "$(copy receive jobs -n 10)" = waiting ] || fail "a parked message was delivered"
  expect 0 'kicked 1' copy kick jobs --all
  expect 0 '^stuck$' copy receive jobs
  expect 0 '' copy redrive failed
  for source in orders mails; do expect 0 "^$source 1\$" copy receive $source; done

  # Without its source, a dead letter needs a target.
  "$tool" export failed >alone
  expect 0 '2 messages' "$tool" --dir part import alone
  expect 0 '' "$tool" --dir part queue create other
  "$tool" --dir part redrive failed >/dev/null 2>&1 || true
  expect 0 '"ready":2' "$tool" --dir part --json stats failed
  expect 0 '' "$tool" --dir part redrive failed --to other --from mails
  [ "$("$tool" --dir part receive other -n 10)" = 'mails 1' ] || fail "the source was not kept"

  # An export of an earlier version imports as it did.
  sed '1s/,"restore_info":true//' first >earlier
  expect 0 '1 in flight or parked became ready' "$tool" --dir plain import earlier
  expect 0 '"ready":2,.*"parked":0' "$tool" --dir plain --json stats jobs
}

# A message that a redrive has moved to a third queue still names its source, but is no dead letter.
redriven_stay_live() {
  serve "shm://$work/socket"
  fill_failures >/dev/null
  expect 0 '' "$tool" queue create other
  expect 0 '' "$tool" redrive failed --to other --from mails
  soon 0 '"ready":1' "$tool" --json stats other
  "$tool" export >first
  expect 0 '"body":"orders 1".*"dead_letter":true,"source":"orders"' cat first
  expect 0 '"body":"mails 1".*"receive_count":0,"source":"mails"' cat first
  copy() { "$tool" --dir copy "$@"; }
  expect 0 '4 messages' copy import first
  copy export | without_ids >second
  without_ids first | diff - second || fail "the copy differs"
  id=$(copy export other | sed -n 's/.*"id":"\([0-9a-f]*\)".*/\1/p')
  expect 2 'not a dead letter' copy retry other "$id"
  expect 0 '^mails 1$' copy receive other
}

# A redrive must return each group to its own part, where it follows the group's other messages.
spread_sources() {
  serve "shm://$work/socket"
  {
    "$tool" queue create jobs --type fifo --deduplication-scope group --placement spread --partitions 3 \
      --max-receives 3 --dead-letter-queue failed
    for group in a b c d e f; do
      "$tool" send jobs "$group-dead" --group $group
      reject jobs broken
    done
    for group in a b c d e f; do "$tool" send jobs "$group-live" --group $group; done
  } >/dev/null
  soon 0 '"ready":6' "$tool" --json stats failed
  "$tool" export >all
  stop TERM
  rm -r data
  serve "shm://$work/socket"
  expect 0 '12 messages' "$tool" import all
  expect 0 '' "$tool" redrive failed
  soon 0 '"ready":12' "$tool" --json stats jobs
  for _ in $(seq 12); do "$tool" receive jobs --keep 2>/dev/null || true; done | sort | tr '\n' ' ' >leased
  expect 0 '^a-live b-live c-live d-live e-live f-live $' cat leased
}

# An import must not let a user send, through a redrive, where that user may not.
import_rights() {
  serve "shm://$work/socket"
  fill_failures >/dev/null
  "$tool" export failed | sed 's/"queue":"failed"/"queue":"mine"/' >mine
  expect 0 '' "$tool" user add ann --key "$("$tool" user key ann.key)"
  for grant in 'mine all' 'orders send' 'mails look'; do expect 0 '' "$tool" user grant ann $grant; done
  ann() { "$tool" -u ann --key-file ann.key "$@"; }
  expect 0 '2 messages$' ann import mine
  ann redrive mine >/dev/null 2>&1 || true
  expect 0 '^orders 1$' "$tool" receive orders
  expect 0 '"ready":0' "$tool" --json stats mails
  expect 0 '"ready":1' "$tool" --json stats mine

  expect 0 '' "$tool" user revoke ann mine manage
  grep -v '"type":"queue"' mine | sed 's/"queues":1,//' >more
  expect 7 'not restored for 2 messages: .*manage' ann import --append more
  expect 0 '"ready":3' "$tool" --json stats mine
}

refused_first() {
  serve "shm://$work/socket"
  with_line() {
    printf '%s\n' "$header" '{"type":"queue","queue":"q"}' "$(message q a)" "$1" '{"type":"end"}' >bad
  }
  alone() { env -u PEERQ_SERVER "$tool" "$@"; }
  with_line "$(message qq b)"
  expect 2 'line 4: no earlier line defines queue qq' alone import --check bad
  expect 6 'line 4: queue qq does not exist' "$tool" import --check bad
  expect 6 'line 4: queue qq does not exist.*nothing was imported' "$tool" import bad
  expect 2 'line 4: no earlier line defines queue qq; nothing was imported' alone --dir new import bad
  [ ! -e new ] || fail "a directory was created"
  while IFS='|' read -r line problem; do
    with_line "$line"
    expect 2 "line 4: .*$problem" alone import --check bad
    expect 2 "line 4: .*$problem.*; nothing was imported" "$tool" import bad
  done <<'END'
{"type":"group","queue":"q","group":""}|"group" is empty
{"type":"message","queue":"q","body":"","reply_to":"a b"}|"reply_to"
{"type":"schedule","queue":"q","name":"s","specification":"often","body":""}|often
{"type":"schedule","queue":"q","name":"s","specification":"@daily","zone":"Mars/Base","body":""}|Mars/Base
{"type":"queue","queue":"a b"}|a b
{"type":"queue","queue":"r","options":{"max_bytes":1}}|max_bytes
{"type":"queue","queue":"r","options":{"type":"fifo","dead_letter_queue":"q"}}|same type
END
  expect 0 '' "$tool" queue create ordered --type fifo
  with_line "$(message ordered b)"
  expect 2 'line 4: "group" is missing.*nothing was imported' "$tool" import bad
  with_line '{"type":"queue","queue":"r","options":{"dead_letter_queue":"ordered"}}'
  expect 2 'line 4: .*same type.*nothing was imported' "$tool" import bad
  expect 6 'q' "$tool" queue show q
  expect 0 '' "$tool" queue create qq
  with_line "$(message qq b)"
  expect 0 'complete' "$tool" import --check bad
  expect 0 '2 messages' "$tool" import bad
}

# Without another process that keeps the directory open, a memory queue is emptied when the command ends.
memory_queues() {
  serve "shm://$work/socket"
  expect 0 '' "$tool" queue create m --durability memory
  expect 0 'sent 1' "$tool" --dir data send m a
  [ ! -s errors ] || fail "a warning although a server keeps the message: $(cat errors)"
  expect 0 '' "$tool" schedule set m yearly @yearly x
  "$tool" export >all
  new() { "$tool" --dir new "$@"; }
  status=0
  new import all 2>errors >/dev/null || status=$?
  [ $status = 7 ] || fail "status $status of an import that loses a message"
  has errors 'loses 1 message and 1 schedule'
  has errors 'these memory queues ended with the command: m;'
  grep -v -e '"type":"message"' -e '"type":"schedule"' all | sed '$s/.*/{"type":"end"}/' >empty
  expect 0 '1 queue' "$tool" --dir other import empty
  expect 0 '1 message' "$tool" --dir data import --append all
  refused='queue m has durability memory.* would lose'
  expect 2 "$refused" new send m b c
  expect 2 "$refused" new schedule set m yearly @yearly x
  expect 2 "$refused" new group pause m g
  expect 0 '' new queue create steps --type fifo --durability memory
  expect 2 'queue steps has durability memory.* would lose' new group park steps g
  expect 0 '' new group resume m g
  expect 0 '' "$tool" --dir data group pause m g
  expect 0 '' new queue create jobs --max-receives 3 --dead-letter-queue failed
  for body in d e; do
    expect 0 '' new send jobs $body
    [ ! -s errors ] || fail "a warning about an empty queue: $(cat errors)"
    new receive jobs --keep 2>receipt >/dev/null
    expect 0 '' new reject jobs "$(sed 's/^receipt //' receipt)"
  done
  id=$(new export failed | sed -n 's/.*"id":"\([0-9a-f]*\)".*/\1/p' | head -n 1)
  expect 2 "$refused" new retry failed "$id" --to m
  expect 2 "$refused" new redrive failed --to m
  expect 2 "$refused" new dead-letter retry failed --all --yes --to m
  expect 0 '' new queue update m --max-receives 3 --dead-letter-queue failed
  expect 2 "$refused" new redrive failed
  expect 0 'moved.* 2' new redrive failed --from jobs
}

# A redrive to a full queue on another shard leaves its message in neither queue.
moving_messages() {
  serve "shm://$work/socket"
  expect 0 '' "$tool" queue create failed
  expect 0 '' "$tool" queue create full --durability interval --max-messages 1
  expect 0 '' "$tool" send full first
  expect 0 '' "$tool" send failed second
  expect 0 '' "$tool" redrive failed --to full --all-messages --no-wait
  soon 0 '"moving":1' "$tool" --json stats failed
  expect 7 'may lack 1 message in transfer' "$tool" export
  expect 7 'may lack 1 message in transfer' "$tool" export --output partial
  expect 0 'complete: 2 queues and 1 message' "$tool" --dir new import --check partial
  expect 0 '^first$' "$tool" receive full
  soon 0 '"moving":0' "$tool" --json stats failed
  expect 0 '"body":"second"' "$tool" export
}

# With this many queues, a command restores only the memory queues that it needs, and warns of those.
memory_among_many() {
  here() { "$tool" --dir data "$@"; }
  {
    echo "$header"
    for i in $(seq 140); do echo "{\"type\":\"queue\",\"queue\":\"a$i\"}"; done
    echo '{"type":"end"}'
  } >many
  expect 0 '140 queues' here import many
  expect 0 '' here queue create m --durability memory
  expect 0 '' here queue create jobs --max-receives 3 --dead-letter-queue failed
  expect 0 'sent 1' here send jobs a
  [ ! -s errors ] || fail "a warning about an unused queue: $(cat errors)"
  expect 2 'queue m has durability memory.* would lose' here send m b c
  expect 2 'queue m has durability memory.* would lose' here group pause m g
  printf '%s\n' "$header" '{"type":"group","queue":"m","group":"g","paused":true}' '{"type":"end"}' >group
  status=0
  here import --append group 2>errors >/dev/null || status=$?
  [ $status = 7 ] || fail "status $status of an import that loses a group"
  has errors 'queue m has durability memory, so it loses the state of its groups'
}

# What an earlier release accepted, and a declaration now refuses, can be imported and salvaged.
earlier_declarations() {
  no_window='{"content_based_deduplication":true,"deduplication_window_ms":0}'
  printf '%s\n' "$header" '{"type":"queue","queue":"q.fifo"}' \
    "{\"type\":\"queue\",\"queue\":\"d\",\"options\":$no_window}" \
    '{"type":"message","queue":"d","body":"early","deliver_at":"1970-01-01T01:00:00Z"}' \
    '{"type":"end"}' >file
  expect 0 '2 queues' "$tool" --dir data import file
  printf '%s\n' "$header" '{"type":"queue","queue":"s"}' '{"type":"topic","topic":"t.fifo"}' \
    '{"type":"subscription","topic":"t.fifo","queue":"s","subjects":["a.+"]}' '{"type":"end"}' >file
  expect 0 '1 subscription' "$tool" --dir data import file
  expect 0 '"messages":1,"losses":0' "$tool" --json salvage data salvaged
  expect 0 '"subjects":\["a.+"\]' "$tool" --dir salvaged --json topic show t.fifo
  expect 0 '"content_based_deduplication":true' "$tool" --dir salvaged --json queue show d
  expect 0 '"type":"standard"' "$tool" --dir salvaged --json queue show q.fifo
  expect 2 'is an address' "$tool" salvage data s3://bucket/copy
  printf '%s\n' "$header" '{"type":"queue","queue":"f","options":{"type":"fifo","poison":"block"}}' \
    '{"type":"end"}' >file
  expect 0 '1 queue' "$tool" --dir data import file
  expect 0 '"poison":"skip"' "$tool" --dir data --json queue show f
  "$tool" --dir declared queue create f --type fifo
  expect 0 '1 queue' "$tool" --dir declared import file
  expect 0 '"poison":"park_group"' "$tool" --dir declared --json queue show f
}

# --check refuses what the import would refuse, and the import refuses it before any change.
check_agrees() {
  serve "shm://$work/socket"
  address=$PEERQ_SERVER
  unset PEERQ_SERVER
  there() { "$tool" --server "$address" "$@"; }
  with_lines() { printf '%s\n' "$header" '{"type":"queue","queue":"q"}' "$@" '{"type":"end"}' >file; }
  # refused STATUS TEXT OPTION...
  refused() {
    code=$1
    problem=$2
    shift 2
    expect "$code" "$problem" there import --check file "$@"
    expect "$code" "$problem.*nothing was imported" there import file "$@"
  }
  parked() { echo "{\"type\":\"group\",\"queue\":\"$1\",\"group\":\"g\",\"parked\":true}"; }
  expect 0 '' there queue create used --max-message-size 1KB
  expect 0 '' there send used a
  expect 0 '' there queue create ordered --type fifo

  with_lines "$(parked q)"
  expect 2 'line 3: "parked"' "$tool" import --check file
  refused 2 'line 3: "parked"'
  with_lines "$(parked used)"
  refused 2 'line 3: "parked"'
  with_lines '{"type":"queue","queue":"r","options":{"beside":"qq"}}'
  refused 6 'line 3: queue qq does not exist'
  expect 2 'line 3: no earlier line defines queue qq' "$tool" import --check file
  expect 2 'line 3: no earlier line defines queue qq' "$tool" --dir new import file
  [ ! -e new ] || fail "a directory was created"
  with_lines '{"type":"queue","queue":"r","options":{"dead_letter_queue":"used"}}' "$(message used b)"
  refused 1 'line 4: queue used has already been sent'
  with_lines '{"type":"queue","queue":"ordered"}' "$(message ordered b)"
  refused 2 'line 4: "group" is missing' --append
  with_lines "$(message used "$(printf '%02000d' 0)")"
  refused 1 'line 3: the message has 2000 bytes' --append
  with_lines
  refused 2 'beyond the last line' --from-line 9

  there export used >file
  refused 1 'line 2: queue used has already been sent'
  expect 0 'complete' there import --check --append file
  # A script that verifies its export may have PEERQ_SERVER set.
  export PEERQ_SERVER="$address"
  expect 0 'warning: .*PEERQ_SERVER.*already been sent' "$tool" import --check file
  expect 6 'q' there queue show q
}

# The parser's time grows with the square of these counts, so they are refused before it runs.
long_lines() {
  for values in "[$(yes '{}' | head -n 80000 | paste -sd ,)]" "{$(seq -f '"%.0f":0' 80000 | paste -sd ,)}"; do
    printf '%s\n{"type":"message","queue":"q","body":"","info":%s}\n' "$header" "$values" >long
    expect 2 'line 2: the line has more than 2000 values' "$tool" import --check long
  done
  printf '%s\n' "$header" '{"type":"queue","queue":"q"}' \
    "$(message q "$(yes '\",{[:' | head -n 5000 | tr -d '\n')")" '{"type":"end"}' >text
  expect 0 'complete: 1 queue and 1 message' "$tool" import --check text
}

# measured NAME COMMAND...: prints the peak memory of the command if GNU time is installed.
measured() {
  name=$1
  shift
  if [ -x /usr/bin/time ]; then /usr/bin/time -f "$name: %e s, peak memory %M KiB" "$@"; else "$@"; fi
}

# Several pages and batches. It uses servers, because a directory's memory map would count as memory.
export_volume() {
  count=${PEERQ_EXPORT_MESSAGES:-2500}
  seq -f 'message %092.0f' "$count" >sent
  serve "shm://$work/socket"
  "$tool" queue create q
  "$tool" send q --attribute key=value <sent
  measured export "$tool" export --output first
  stop TERM
  rm -r data
  serve "shm://$work/socket"
  measured import "$tool" import first
  [ "$(carried first | sha256sum)" = "$("$tool" export | carried | sha256sum)" ] || fail "the exports differ"
  "$tool" receive q -n "$count" | cmp - sent || fail "the received messages differ from those sent"
  echo "$count messages: contents and order are equal"
}

"$step"
