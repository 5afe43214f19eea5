#!/bin/sh
# Tests of export and import. See common.sh.
# steps: export_round_trip import_mistakes import_limits export_volume
# To measure a large transfer: PEERQ_EXPORT_MESSAGES=1000000 tests/tool/export.sh "$PWD/PEERQ" export_volume
. "$(dirname "$0")/common.sh"

header='{"type":"peerq-export","version":1}'

# What an import must preserve: everything but the field "info".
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
  expect 0 'imported 4 queues and 8 messages; 2 in flight or parked' "$tool" --dir copy import saved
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
  expect 0 'not set.*idle/bare' "$tool" import settings
  expect 0 'add a "body" to 1 line' "$tool" export --output third
  has third "$(sed -n 2p settings)"
  has third '"queue":"idle","name":"new","specification":"@yearly","zone":"UTC","missed":"all"}'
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
  expect 1 'line 3: queue q is full' "$tool" import --append full
  [ "$(bodies q)" = 'a b c large ' ] || fail "messages were dropped"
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
