#!/bin/sh
# The exact bytes of the tool's JSON output: escapes, numbers, the order of keys, and one object on each line.
# Usage: json.sh PEERQ STEP
# steps: strings numbers failures
. "$(dirname "$0")/common.sh"

serve "shm://$work/socket"

# prints TEXT COMMAND...: the command's whole output with --json is the text. Times, ids and receipts, which
# change from run to run, are replaced by a word if they have the right form.
prints() {
  wanted=$1
  shift
  "$tool" --json "$@" >output 2>&1 || true
  LC_ALL=C sed -E -e 's/"[0-9]{4}(-[0-9]{2}){2}T([0-9]{2}:){2}[0-9]{2}\.[0-9]{3}Z"/TIME/g' \
    -e 's/_at_ms":[0-9]{13}/_at_ms":MS/g' -e 's/"(id|receipt)":"[-0-9A-Za-z_]+"/"\1":ID/g' output >found
  printf '%s\n' "$wanted" | cmp -s - found || fail "$*: $(cat found) instead of $wanted"
}

strings() {
  "$tool" queue create q >/dev/null
  unescaped=$(printf '/\303\251\360\237\230\200')
  prints '{"id":ID,"deduplicated":false}' \
    send q "$(printf '"\\\b\f\n\r\t\001\037\177\342\200\250')$unescaped" -a z=1 -a 'a"='
  sent='"sent_at":TIME,"sent_at_ms":MS,"priority":4'
  content='"attributes":{"a\"":"","z":"1"},"body":"\"\\\b\f\n\r\t\u0001\u001f\u007f\u2028'$unescaped'"'
  prints '{"id":ID,"receipt":ID,"receive_count":1,'"$sent,$content}" receive q
  printf 'a\0b' | "$tool" send q --file - >/dev/null
  "$tool" send q "$(printf '\303')" >/dev/null
  prints '{"id":ID,"state":"ready",'"$sent"',"receives":0,"bytes":3,"body":"a\u0000b"}
{"id":ID,"state":"ready",'"$sent"',"receives":0,"bytes":1,"body_hex":"c3"}' list q
}

# Joins the lines of standard input.
joined() { tr -d '\n'; }

numbers() {
  prints '{"created":"q"}' queue create q --retry-jitter 0.1 --retry-factor 3 --max-bytes 1000000000000001
  prints "$(joined <<'END'
{"queue":"q","type":"standard","durability":"sync","sync_interval_ms":100,"home":0,"partitions":1,
"max_message_size":262144,"max_messages":null,"max_bytes":1000000000000001,"overflow":"reject",
"visibility_timeout_ms":30000,"max_lease_time_ms":43200000,"delay_ms":0,"time_to_live_ms":null,
"retention_ms":null,"max_receives":0,"dead_letter_queue":"","dead_letter_expired":true,"retry_base_ms":0,
"retry_cap_ms":900000,"retry_factor":3.0,"retry_jitter":0.1,"max_in_flight":0,"max_in_flight_per_group":0,
"rate":0.0,"burst":0,"group_rate":0.0,"group_burst":0,"poison":"skip","priority_mode":"strict",
"weights":[1,2,3,4,5,6,7,8,9,10],"priority_aging_ms":0,"deduplication_window_ms":300000,
"deduplication_scope":"queue","content_based_deduplication":false,"windows":[],"tags":{},"placement":"shared"}
END
  )" queue show q
  prints "$(joined <<'END'
{"queue":"q","ready":0,"delayed":0,"in_flight":0,"parked":0,"bytes":0,"sent":0,"received":0,"deleted":0,
"dead_lettered":0,"oldest":"-","held_by":"-","oldest_age_ms":null,"held":0,"parked_groups":0,
"paused_groups":0,"moving":0,"arrived":0,"redelivered":0,"expired":0,"purged":0,"cancelled":0,"dropped":0,
"redriven":0,"duplicates":0,"paused":false,"window_closed":false,"at_in_flight_cap":false,
"at_rate_limit":false}
END
  )" stats q
}

failures() {
  message='queue_not_found: queue \"q\" does not exist'
  prints '{"error":"queue_not_found","message":"'"$message"'","exit_status":6}' receive q
  # A byte that is not UTF-8 becomes U+FFFD.
  expect 2 "^{\"error\":\"invalid_argument\",.* a$(printf '\357\277\275')b;.*,\"exit_status\":2}\$" \
    "$tool" --json --dir "$(printf 'a\377b')" stats
}

"$step"
