#!/bin/sh
# The dead-letter commands. Usage: many_dead_letters.sh PEERQ STEP
# steps: reasons many_reasons searching showing changing leftovers mistakes confirming interrupting rights
# steps: directory codes long_reasons parked full_source waiting_redrive no_match
. "$(dirname "$0")/common.sh"

where= # --dir and its value, if no server runs
peerq() { "$tool" $where "$@"; }

start() {
  [ -n "$where" ] || serve "shm://$work/socket"
  peerq queue create orders --max-receives 5 --dead-letter-queue failed >/dev/null
}

reject_all() {
  peerq --json receive orders --keep --count 1000 --visibility-timeout 1h | field receipt >receipts
  peerq reject orders $(cat receipts) --reason "$1" >/dev/null
}

# dead REASON BODY... [OPTION...]: sends and rejects messages, and leaves their ids in `ids`.
dead() {
  reason=$1
  shift
  ids=$(peerq --json send orders "$@" | field id)
  reject_all "$reason"
}

# bodies WORDS COMMAND...: the command prints messages with exactly these bodies, in this order.
bodies() {
  words=$1
  shift
  peerq --json "$@" >listed
  found=$(field body <listed | paste -sd' ')
  [ "$found" = "$words" ] || fail "\"$found\" instead of \"$words\" from: $*"
}

reason_id() { peerq --json dead-letter reasons failed "$@" | field reason_id; }

incident() {
  start
  dead 'order 4711: HTTP 503' a1 a2 --attribute tenant=acme
  dead 'unknown product' b1 --attribute tenant=zeta
  dead 'order 4712: HTTP 503' a3
}

# The command in `other` must end with this status.
ends_with() {
  status=0
  wait $other || status=$?
  other=
  [ $status = "$1" ] || fail "status $status, not $1: $(cat report)"
}

reasons() {
  incident
  peerq send failed 'not a dead letter' >/dev/null
  expect 0 '^reason_id  *count  *newest  *cause  *reason$' peerq dead-letter reasons failed
  printf '%s\n' 'c4998744fc 3 rejected order #: HTTP 503' '6100deb87e 1 rejected unknown product' >wanted
  sed 1d output | tr -s ' ' | cut -d' ' -f1,2,4- | diff wanted - >&2 || fail "other rows"
  expect 0 '"count":2,.*"reason":"order #: HTTP 503","example":"order 4711: HTTP 503"}$' \
    peerq --json dlq reasons failed --attribute tenant=acme

  dead '' silent
  dead "$(printf 'a\033[2J "$x" \377\nb')" "$(printf 'odd\033[2J')"
  bodies silent dead-letter list failed --reason-id "$(reason_id --text silent)"
  odd=$(reason_id --text odd)
  expect 0 'a\\x1b\[2J.* odd\\x1b\[2J$' peerq dead-letter list failed --reason-id "$odd"
  peerq dead-letter reasons failed >shown
  on_terminal y "$tool" dead-letter delete failed --reason-id "$odd" >>shown
  expect 0 'deleted 1 of 1 dead letter' cat shown
  ! grep -aqF "$(printf '\033[2J')" shown || fail "a reason controls the terminal"
  expect 6 "reason id $odd" peerq dead-letter delete failed --reason-id "$odd" --yes
}

codes() {
  start
  dead 'HTTPError: 404' gone
  dead 'HTTPError: 503' busy
  expect 0 '^deleted 1 of 1 ' peerq dead-letter delete failed --reason 'HTTPError: 404' --yes
  bodies busy list failed

  dead 'HTTPError: 404' gone
  dead 'order 1 is late' first
  dead 'order 2 is late' second
  expect 0 '^deleted 1 of 1 ' peerq dead-letter delete failed --exact-reason 'order 1 is late' --yes
  bodies 'busy gone second' list failed
}

no_match() {
  start
  dead 'HTTPError: 404' gone --attribute peerq.subject=paid
  expect 0 "use --text 'paid'" peerq dead-letter list failed --attribute peerq.subject=paid
  bodies gone dead-letter list failed --text paid
  for filter in '--reason=HTTPError: #' --attribute=colour; do
    peerq dead-letter list failed "$filter" 2>errors
    [ ! -s errors ] || fail "a note: $(cat errors)"
  done
}

long_reasons() {
  start
  trace=$(printf 'in handler %.0s' $(seq 90))
  dead "$trace order 1 is invalid" hopeless
  dead "$trace order 2 is late" late
  expect 0 '^deleted 1 of 1 ' peerq dead-letter delete failed --reason "$trace order 3 is invalid" --yes
  bodies late dead-letter list failed --reason-id "$(reason_id)"
}

many_reasons() {
  start
  dead REASON one
  peerq export failed >exported
  seq 110 | tr 0-9 g-p | while read -r word; do
    sed -n "s/REASON/no $word/gp" exported
  done >messages
  sed '/REASON/,$d' exported | cat - messages >all
  sed '1,/REASON/d; s/"messages":1/"messages":110/' exported >>all
  peerq queue purge failed >/dev/null
  peerq import --append all >/dev/null
  expect 0 'too many reasons.* of 110 dead letters' peerq dead-letter reasons failed
  last=$(tail -n 1 output | cut -d' ' -f1)
  expect 0 '^deleted 1 of 1 ' peerq dead-letter delete failed --reason-id "$last" --yes
  expect 0 '^would delete 109 dead letters$' peerq dead-letter delete failed --all --dry-run
}

searching() {
  incident
  bodies 'a3 b1 a2 a1' dead-letter list failed
  bodies 'a3 b1' dead-letter list failed --count 2
  bodies 'a3 a2 a1' dead-letter list failed --reason 'order 9999: HTTP 503'
  bodies 'b1' dead-letter search failed --text PRODUCT
  bodies 'b1 a2 a1' dead-letter list failed --attribute tenant
  bodies 'a2' dead-letter list failed --attribute tenant=acme --text a2 --from orders --cause rejected
  for filter in '--attribute tenant=' '--from other' '--cause attempts'; do
    bodies '' dead-letter list failed $filter
  done
  bodies 'a3' dead-letter list failed --id "$(peerq --json get failed $ids | field sqs_message_id)"
  dead late $(seq 150)
  bodies "$(seq -s' ' 150 -1 131)" dead-letter list failed
  bodies "$(seq -s' ' 150 -1 1)" dead-letter list failed --reason late --all
  expect 0 'Use --count or --all' on_terminal '' "$tool" dead-letter list failed
}

showing() {
  start
  peerq topic create shop >/dev/null
  peerq topic subscribe shop orders >/dev/null
  peerq publish shop hat --subject paid --attribute color=red >/dev/null
  peerq nack orders "$(peerq --json receive orders --keep | field receipt)" --delay 0s >/dev/null
  reject_all declined
  expect 0 '"subject":"paid","attributes":{"color":"red"},' peerq --json dead-letter list failed
  id=$(field id <output)
  expect 0 'Z  orders  2  *rejected: declined  hat$' peerq dead-letter list failed
  for command in list peek; do expect 0 'Z  2  ' peerq $command failed; done
  expect 0 '^receives_before_death  *2$' peerq get failed "$id"
  expect 0 '^receives  *0$' peerq get failed "$id"
  expect 0 '^attributes  *{"color":"red"}$' peerq get failed "$id"
  expect 0 '"peerq.subject":"paid"}.*"receives":0,.*"receives_before_death":2,' peerq --json get failed "$id"
}

changing() {
  incident
  expect 0 '^would retry 3 dead letters$' peerq dead-letter retry failed --text 503 --dry-run --yes
  expect 0 '^{"queue":"failed","matched":3,"retried":3,"failed":0,"finished":true}$' \
    peerq --json dead-letter retry failed --reason-id "$(reason_id --text 503)" --yes
  bodies 'a1 a2 a3' receive orders --count 10
  expect 0 '^retried 0 of 0 ' peerq dead-letter retry failed --text 503 --yes
  dead late c1 c2 c3
  set -- $ids
  expect 0 '^deleted 2 of 2 dead letters$' peerq dead-letter delete failed --id "$1,$3" "$1" --yes
  bodies 'b1 c2' list failed
  expect 6 'for 2 of 3 ids' peerq dead-letter list failed --id $ids
  expect 6 'for 2 of 3 ids' peerq dead-letter delete failed --id "$ids" --yes
  peerq send failed direct >/dev/null
  expect 0 '^deleted 1 of 1 ' peerq dead-letter delete failed --all --yes
  bodies direct list failed
}

directory() {
  where='--dir data'
  changing
}

leftovers() {
  incident
  peerq queue delete orders >/dev/null
  peerq queue create other >/dev/null
  expect 1 'keeps 4 dead letters: .*--to' peerq dead-letter retry failed --all --yes
  expect 6 queue_not_found peerq dead-letter retry failed --all --to absent --dry-run
  bodies a1 receive failed --keep --visibility-timeout 1h
  expect 1 '"matched":4,"retried":3,"failed":1,' peerq --json dead-letter retry failed --all --to other --yes
  grep -q lease_held errors || fail "$(cat errors)"
  bodies 'a2 b1 a3' list other
}

mistakes() {
  incident
  for option in --reason-id --reason --exact-reason --cause --from --text --attribute --id --to; do
    expect 2 "$option" peerq dead-letter retry failed --yes $option ''
    expect 2 "$option" peerq dead-letter retry failed --yes $option=
  done
  expect 2 'at least one' peerq dead-letter delete failed --yes --id ,
  expect 2 'KEY or KEY=VALUE' peerq dead-letter delete failed --yes --attribute =acme
  expect 2 'hexadecimal' peerq dead-letter delete failed --yes --reason-id ' '
  expect 2 'not a message id' peerq dead-letter delete failed --yes --id $ids 17
  expect 2 'either a filter' peerq dead-letter delete failed --yes
  expect 2 'either a filter' peerq dead-letter delete failed --yes --all --text a1
  expect 2 'no terminal.*--yes' peerq dead-letter delete failed --all
  bodies 'a1 a2 b1 a3' list failed

  peerq send orders waiting >/dev/null
  for command in 'reasons orders' 'list orders' 'delete orders --all --yes'; do
    expect 0 'peerq dead-letter reasons failed --from orders' peerq dead-letter $command
  done
  bodies waiting list orders
  peerq queue update orders --dead-letter-queue none >/dev/null
  reject_all declined
  expect 0 '1 parked message: add --parked' peerq dead-letter reasons orders
}

# Starts a retry on a terminal whose keyboard is descriptor 3, and waits for its question.
ask() {
  : >report
  SHELL=/bin/sh TERM=xterm script -qec "exec '$tool' dead-letter retry failed --text 503" /dev/null \
    <keyboard >report &
  other=$!
  soon 0 'Retry 3 dead letters of queue failed (rejected: order #: HTTP 503; 3 from orders)? ' cat report
}

confirming() {
  incident
  expect 1 'Permanently delete 4 dead letters of queue failed (2 reasons; 4 from orders)' \
    on_terminal '' "$tool" dead-letter delete failed --all
  mkfifo keyboard
  exec 3<>keyboard
  ask
  printf '\003' >&3
  ends_with 130
  ask
  peerq cancel failed $ids >/dev/null
  dead 'order 4713: HTTP 503' later
  echo y >&3
  ends_with 0
  expect 0 'retried 2 of 3 dead letters, 1 no longer found' cat report
  bodies 'b1 later' list failed
}

interrupting() {
  start
  dead declined $(seq 300) --attribute "padding=$(printf '%01000d' 0)"
  # The pipe is too small for the first page, so the signal arrives during the scan.
  mkfifo pipe
  "$tool" --json dead-letter list failed --all >pipe 2>report &
  other=$!
  { read -r first && kill -INT $other && cat >rest; } <pipe
  ends_with 1
  expect 0 'interrupted after examining' cat report
  [ "$(wc -l <rest)" -lt 299 ] || fail "the scan went on"

  peerq queue update orders --max-messages 200 >/dev/null
  "$tool" dead-letter retry failed --all --yes >report 2>&1 &
  other=$!
  soon 0 'queue "orders" is full.*; waiting for room' cat report
  bodies '1 2 3' receive orders --count 3
  soon 0 '"ready":97,' peerq --json stats failed
  kill -INT $other
  ends_with 1
  expect 0 '^retried 203 of 300 dead letters$' cat report
  expect 1 'queue "orders" is full' timeout 20 "$tool" --timeout 2s dead-letter retry failed --all --yes
  grep -qx 'retried 0 of 97 dead letters' output || fail "the retry reported $(cat output)"
  peerq queue update orders --max-messages none >/dev/null
  expect 0 '^retried 97 of 97 ' peerq dead-letter retry failed --all --yes
  bodies "$(seq -s' ' 4 300)" list orders
}

parked() {
  start
  peerq queue update orders --dead-letter-queue none >/dev/null
  dead 'order 4711: HTTP 503' a1 a2
  dead 'unknown product' b1
  peerq send orders healthy >/dev/null
  expect 0 '^deleted 0 of 0 dead letters' peerq dead-letter delete orders --all --yes
  expect 0 '^c4998744fc  2 ' peerq dead-letter reasons orders --parked
  expect 0 'Z  orders  1  *rejected: unknown product  b1$' peerq dead-letter list orders --parked --text B1
  expect 2 'either a filter' peerq dead-letter delete orders --parked --yes
  expect 2 'its own queue' peerq dead-letter retry orders --parked --all --to failed --yes
  expect 0 '^retried 2 of 2 parked messages$' \
    peerq dead-letter retry orders --parked --reason-id c4998744fc --yes
  expect 0 '^deleted 1 of 1 parked message$' peerq dead-letter delete orders --parked --all --yes
  bodies 'a1 a2 healthy' list orders
}

# The oldest dead letters are from a queue that has room for only one of them.
two_sources() {
  incident
  peerq queue update orders --max-messages 1 >/dev/null
  peerq queue create mails --dead-letter-queue failed >/dev/null
  peerq send mails m1 >/dev/null
  peerq reject mails "$(peerq --json receive mails --keep | field receipt)" >/dev/null
}

full_source() {
  two_sources
  "$tool" dead-letter retry failed --all --yes >report 2>&1 &
  other=$!
  soon 0 'queue "orders" is full.*; waiting for room' cat report
  bodies m1 list mails
  peerq queue update orders --max-messages none >/dev/null
  ends_with 0
  bodies 'a1 a2 b1 a3' list orders
}

waiting_redrive() {
  two_sources
  "$tool" redrive failed >report 2>&1 &
  other=$!
  soon 0 'the redrive is waiting.*dead-letter retry failed' cat report
  expect 0 '^retried 1 of 1 ' peerq dead-letter retry failed --from mails --yes
  peerq queue update orders --max-messages none >/dev/null
  ends_with 0
}

rights() {
  incident
  (umask 077 && echo 'a long password' >password)
  peerq user add ann --new-password-file password >/dev/null
  as_ann() { peerq --user ann --password-file password dead-letter "$@"; }
  peerq user grant ann failed monitor >/dev/null
  expect 4 look as_ann reasons failed
  peerq user grant ann failed look >/dev/null
  expect 4 manage as_ann delete failed --all --yes
  peerq user grant ann failed manage >/dev/null
  expect 0 '^retried 3 of 3 ' as_ann retry failed --text 503 --yes
  expect 0 '^1$' grep -c 'audit: user "ann": retry .*queue "failed".*: started' log
}

"$step"
