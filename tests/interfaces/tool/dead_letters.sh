#!/bin/sh
# Reading, retrying and deleting one dead letter. Usage: dead_letters.sh PEERQ STEP
# steps: reading retrying rights source_queue
. "$(dirname "$0")/common.sh"


start() {
  serve "shm://$work/socket"
  "$tool" queue create orders --dead-letter-queue failed >/dev/null
}

# dead_letter BODY [OPTION...]: sends and rejects a message, and leaves its id in `id`.
dead_letter() {
  id=$("$tool" --json send orders "$@" | field id)
  receipt=$("$tool" --json receive orders --keep --visibility-timeout 1h | field receipt)
  "$tool" reject orders "$receipt" --reason declined >/dev/null
}

# shows_body LINE...: what `get --pretty` prints after the fields.
shows_body() {
  expect 0 'rejected in orders: declined' "$tool" get failed "$id" --pretty
  printf '%s\n' "$@" >wanted
  sed '1,/^$/d' output | diff wanted - >&2 || fail "another body"
}

reading() {
  start
  dead_letter '{"n":12345678901234567890123, "n":[1.10,{ },[[]]],"s":"a\",[ :\\"}'
  shows_body '{' '  "n": 12345678901234567890123,' '  "n": [' '    1.10,' '    {},' '    [' '      []' \
    '    ]' '  ],' '  "s": "a\",[ :\\"' '}'
  expect 2 'cannot be combined' "$tool" get failed "$id" --pretty --raw
  expect 0 '^a dead letter: it stays here' "$tool" explain failed "$id"
  dead_letter "$(printf '{"cut\n\033[2J')"
  shows_body '{"cut' '\x1b[2J'
}

retrying() {
  start
  dead_letter first
  first=$id
  dead_letter second --attribute color=red
  expect 0 '^sent to orders as [0-9a-f]\{32\}$' "$tool" retry failed "$id"
  expect 0 '"attributes":{"color":"red"}.*"body":"second"' "$tool" --json receive orders
  expect 6 'message_not_found' "$tool" retry failed "$id"
  expect 6 'its dead letters are in queue failed' "$tool" retry orders "$first"
  expect 2 'not a dead letter' "$tool" retry failed "$("$tool" --json send failed direct | field id)"

  dead_letter third
  expect 0 '^cancelled 1$' "$tool" cancel failed "$id"
  "$tool" queue delete orders >/dev/null
  "$tool" queue create other >/dev/null
  expect 6 'name another with --to' "$tool" retry failed "$first"
  expect 0 '^{"queue":"other","id":"' "$tool" --json retry failed "$first" --to other
  expect 0 '"ready":1,' "$tool" --json stats failed
}

rights() {
  start
  dead_letter one
  (umask 077 && echo 'a long password' >password)
  "$tool" user add ann --new-password-file password >/dev/null
  "$tool" user grant ann '*' look send >/dev/null
  expect 4 'manage' "$tool" --user ann --password-file password retry failed "$id"
  expect 0 '"ready":0,' "$tool" --json stats orders
  "$tool" user grant ann failed manage >/dev/null
  expect 0 '^sent to orders' "$tool" --user ann --password-file password retry failed "$id"
  printf '%s\n' 'cancel a message of queue "failed": denied' \
    "cancel message $id of queue \"failed\": ok, 1 message" >wanted
  sed -n 's/.* audit: user "ann": //p' log | diff wanted - >&2 || fail "another audit log"
}

source_queue() {
  start
  dead_letter one
  for option in --dry-run '' --no-wait; do
    expect 0 'in queue failed: use .peerq redrive failed --from orders' "$tool" redrive orders $option
  done
  expect 0 '^moved  *1$' "$tool" redrive failed --from orders
  [ ! -s errors ] || fail "a warning: $(cat errors)"
}

"$step"
