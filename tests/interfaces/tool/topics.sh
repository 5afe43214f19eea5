#!/bin/sh
# Tests topics in the tool. Usage: topics.sh PEERQ STEP
# steps: commands publishing refusals configuration bad_configuration copies recovery bad_exports
# steps: declared_subscriber doubtful_subjects subscribers_first interrupted_import omitted_dead_letters
# steps: omitted_subscriber
. "$(dirname "$0")/common.sh"

peerq() { "$tool" "$@"; }
# holds QUEUE BODIES [OPTION...]: receives all messages, which must have these bodies, separated by blanks.
holds() {
  queue=$1
  bodies=$2
  shift 2
  found=$(peerq "$@" receive "$queue" -n 100 2>errors | xargs)
  [ "$found" = "$bodies" ] || fail "$queue has \"$found\", not \"$bodies\" ($(cat errors))"
}

commands() {
  expect 2 'partitions' peerq --dir data topic create orders --partitions 0
  [ ! -e data ] || fail "a mistake left a directory"
  expect 0 '^created orders$' peerq --dir data topic create orders
  serve "shm://$work/socket"
  expect 0 '^{"created":"orders"}$' peerq --json topic create orders
  expect 0 '^created and subscribed mail to orders$' peerq topic subscribe orders mail --max-messages 7
  expect 0 '^{"topic":"orders","subscribed":"mail","created":false}$' \
    peerq --json topic subscribe --subject paid. orders mail --subject sent. --resubscribe replace
  expect 0 '"max_messages":7,' peerq --json queue show mail
  expect 0 '^orders  *standard  *1  *shared  *1$' peerq topic list
  expect 0 '^published 1$' peerq publish orders one --subject paid.eu
  expect 0 '"published":1,"unmatched":0,.*\[{"queue":"mail","subjects":\["paid.","sent."\]}\]' \
    peerq --json topic show orders
  ! { peerq queue list && peerq stats; } | grep orders || fail "a topic is listed as a queue"
  expect 0 ' paid.eu  *one$' peerq peek mail
  expect 0 '^unsubscribed mail from orders$' peerq topic unsubscribe orders mail
  expect 6 'queue mail is not subscribed' peerq topic unsubscribe orders mail
  expect 1 'not confirmed' on_terminal no "$tool" topic delete orders
  expect 0 '^deleted orders$' peerq topic delete orders
  expect 6 'orders' peerq topic show orders
  expect 0 '"subject":"paid.eu",.*"body":"one"' peerq --json receive mail
}

publishing() {
  serve "shm://$work/socket"
  expect 0 '' peerq topic create orders
  expect 0 '^published 2; 2 matched no subscriber$' peerq publish orders a b
  grep -q 'warning: .* was not stored' errors || fail "no warning"
  expect 0 '^{"queues":0,"deduplicated":false}$' peerq --json publish orders c
  expect 0 '' peerq topic subscribe orders audit
  expect 0 '' peerq topic subscribe orders mail --subject paid. --max-messages 3
  printf file >body
  echo line | peerq publish orders --file body --lines --subject paid.eu >/dev/null
  expect 0 '^published 1$' peerq publish orders first --deduplication-id 7
  expect 0 '^published 0, 1 duplicate$' peerq publish orders second --deduplication-id 7
  expect 1 'published 1, then message 2 failed: subscriber "mail"' peerq publish orders x y --subject paid.
  holds audit 'file line first x'
  holds mail 'file line x'
}

refusals() {
  serve "shm://$work/socket"
  expect 0 '' peerq topic create orders
  expect 0 '' peerq queue create plain
  expect 1 'topic orders exists: .*type' peerq topic create orders --type fifo
  expect 1 'topic orders exists: .*placement' peerq topic create orders --placement spread
  expect 2 'is a queue' peerq topic create plain
  expect 2 'topic' peerq queue create orders
  expect 6 'topic' peerq send orders x
  expect 6 'topic' peerq queue delete orders
  expect 6 'is a queue' peerq publish plain x
  expect 6 'missing' peerq topic subscribe missing new
  expect 2 'block' peerq topic subscribe orders new --overflow block --max-messages 1
  expect 2 'paid.\*' peerq topic subscribe orders new --subject 'paid.*'
  expect 6 'new' peerq queue show new
}

configuration() {
  cat >conf <<'END'
[queue mail]
max-messages = 7

[topic orders]
type = fifo
placement = spread
partitions = 2
subscribe = audit
subscribe = mail: paid., sent.
subscribe = mail: lost.
END
  options='--config conf'
  serve "shm://$work/socket"
  expect 0 'declares 2 queues and 1 topic: 3 created, 0 updated, 2 subscriptions set' cat log
  expect 0 '"type":"fifo".*"max_messages":7,.*"placement":"spread"' peerq --json queue show mail
  for subject in sent.1 new.1 lost.1; do
    expect 0 '' peerq publish orders $subject --subject $subject -g g
  done
  holds mail 'sent.1 lost.1'
  holds audit 'sent.1 new.1 lost.1'
  # A reload replaces prefixes, and ends no subscription.
  sed -i -e '/audit/d' -e '/paid/d' conf
  kill -HUP "$server"
  soon 0 '0 created, 0 updated, 1 subscription set' cat log
  expect 0 '"audit","subjects":\[\]},{"queue":"mail","subjects":\["lost."\]' peerq --json topic show orders
  stop TERM
  serve "shm://$work/socket"
  expect 0 '0 created, 0 updated$' cat log
}

# A subscriber gets the same defaults from a file as from the command.
declared_subscriber() {
  printf '%s\n' '[queue declared]' '[topic orders]' 'placement = spread' 'partitions = 2' \
    'subscribe = declared' >conf
  options='--config conf'
  serve "shm://$work/socket"
  expect 0 '' peerq topic subscribe orders typed
  for queue in declared typed; do
    expect 0 '"partitions":2,.*"deduplication_scope":"group"' peerq --json queue show $queue
  done
}

doubtful_subjects() {
  printf '%s\n' '[topic t]' 'subscribe = list: [a, b]' 'subscribe = both: a|b' \
    'subscribe = amqp: a., #.error' 'subscribe = plain: a.' >conf
  options='--config conf'
  serve "shm://$work/socket"
  expect 0 'conf:2: topic t: .* use subscribe = list: a, b' cat log
  expect 0 'conf:3: .* use subscribe = both: a, b' cat log
  expect 0 'conf:4: .* begins a comment' cat log
  ! grep conf:5 log || fail "a warning about a plain prefix"
  expect 0 "warning: .* use --subject 'a' --subject 'b'" peerq topic subscribe t typed --subject a,b
  peerq export | peerq --dir imported import >/dev/null 2>warnings
  expect 0 'warning: line .*queue typed .* use the separate subjects "a", "b"' cat warnings
  # In an import, no subjects means all.
  peerq export | sed 's/,"subjects":\["a\."\]//' | peerq --dir imported import >/dev/null 2>&1
  expect 0 '"queue":"plain","subjects":\[\]' peerq --dir imported --json topic show t
}

# The queues are created before their topic, but where the file puts them. `early` is what a server leaves
# if it is killed in between.
subscribers_first() {
  expect 0 '' peerq --dir data queue create early --partitions 2 --placement spread
  expect 0 '' peerq --dir data cluster shards --spread-by-default true
  printf '%s\n' '[topic resumed]' 'partitions = 2' 'subscribe = early' 'subscribe = another' \
    '[topic first]' 'type = fifo' 'partitions = 2' 'subscribe = both' 'subscribe = one' \
    '[topic second]' 'type = fifo' 'partitions = 2' 'beside = first' 'subscribe = both' 'subscribe = other' \
    '[topic narrow]' 'placement = shared' 'subscribe = near' 'subscribe = next' >conf
  options='--config conf'
  serve "shm://$work/socket"
  for topic in resumed first second narrow; do
    expect 0 '"queues":2' peerq --json publish $topic x -g g
  done
  holds both 'x x'
  expect 0 '"partitions":2,.*"deduplication_scope":"group".*"placement":"spread"' peerq --json queue show one
  expect 0 '"placement":"shared"' peerq --json queue show next
}

interrupted_import() {
  printf '%s\n' '{"type":"peerq-export","version":1}' '{"type":"queue","queue":"a"}' \
    '{"type":"topic","topic":"t"}' '{"type":"subscription","topic":"t","queue":"a"}' \
    '{"type":"queue","queue":"b"}' '{"type":"subscription","topic":"t","queue":"b"}' '{"type":"end"}' >file
  import_beginning() { head -n 4 file | peerq --dir data import; }
  expect 2 'with --from-line 3' import_beginning
  expect 6 'topic "t" does not exist' peerq --dir data publish t early
  expect 0 'set 1 topic with 2 subscriptions' peerq --dir data import file --from-line 3
  expect 0 '"queues":2' peerq --dir data --json publish t late
}

bad_configuration() {
  expect 0 '' peerq --dir data queue create plain
  expect 0 '' peerq --dir data topic create old
  # refused STATUS TEXT LINE...: the lines follow the heading of a new topic.
  refused() {
    status=$1
    text=$2
    shift 2
    printf '%s\n' '[topic new]' "$@" >conf
    expect "$status" "conf:$text" \
      timeout $wait_limit "$tool" serve data --listen "shm://$work/socket" --config conf --log-level error
  }
  refused 2 '2: unknown key "max-messages" for a topic' 'max-messages = 1'
  refused 2 '2: subscribe must be' 'subscribe = a, b'
  refused 2 '2: subscribe must be' 'subscribe = a:'
  refused 2 '3: queue a is already subscribed on line 2' 'subscribe = a' 'subscribe = a: x'
  refused 2 '2: topic new is already declared on line 1' '[queue new]'
  refused 2 '2: .*x\.\*' 'subscribe = a: x.*'
  refused 2 '2: .*old" is a topic' 'subscribe = old'
  refused 2 '2: .*plain" is a queue' '[topic plain]'
  refused 2 '3: topic old: .*type' '[topic old]' 'type = fifo'
  refused 2 '2: .*block' 'subscribe = a' '[queue a]' 'overflow = block'
  refused 2 '3: .*is a topic' '[queue a]' 'dead-letter-queue = new'
  refused 2 '3: .*same shards' 'placement = spread' 'subscribe = plain'
  expect 6 'new' peerq --dir data topic show new
}

# An export, a backup and a salvage keep topics, their places, subscriptions and subjects.
copies() {
  serve "shm://$work/socket"
  expect 0 '' peerq topic create orders
  expect 0 '' peerq topic create wide --placement spread --partitions 2
  expect 0 '' peerq topic subscribe orders mail --subject paid.
  for queue in left right; do expect 0 '' peerq topic subscribe wide $queue; done
  expect 0 '' peerq publish orders old --subject paid.eu
  peerq --json topic list >topics
  expect 0 'exported 3 queues, 2 topics and 1 message' peerq export --output all
  expect 0 'exported 1 queue, 1 topic and 1 message' peerq export orders --output one
  ! peerq export mail | grep '"topic"\|placement' || fail "the export of a queue needs a new version"
  expect 0 '' peerq backup --output copy
  stop KILL
  unset PEERQ_SERVER
  expect 0 'set 2 topics with 3 subscriptions' peerq --dir imported import all
  expect 0 '' peerq restore copy restored
  expect 0 '"messages":1,"losses":0' peerq --json salvage data salvaged
  for directory in imported restored salvaged; do
    peerq --dir $directory --json topic list | cmp - topics || fail "other topics in $directory"
    expect 0 '"subject":"paid.eu"' peerq --dir $directory --json receive mail
    expect 0 '"queues":2' peerq --dir $directory --json publish wide new
    holds right new --dir $directory
  done
  expect 0 '"damaged_places":0' peerq --json inspect restored --check
  grep '^{"topic"' output | cmp - topics || fail "inspect shows other topics"
  ! grep '"queue":"orders"' output || fail "inspect shows a topic as a queue"
}

# A peer applies its file in the background, and keeps the topic through the recovery of its cluster.
recovery() {
  printf '%s\n' '[topic orders]' 'placement = spread' 'subscribe = mail' >conf
  options="--peer shm://$work/socket --config conf"
  serve "shm://$work/socket"
  soon 0 '1 subscription set' cat log
  expect 0 '^published 1$' peerq publish orders before
  stop TERM
  expect 0 'lost_peers' peerq cluster recover data
  options="--peer shm://$work/socket"
  serve "shm://$work/socket"
  expect 0 '^published 1$' peerq publish orders after
  holds mail 'before after'
}

omitted_dead_letters() {
  serve "shm://$work/socket"
  peerq topic create orders >/dev/null
  peerq queue create mail --dead-letter-queue failed >/dev/null
  peerq topic subscribe orders mail >/dev/null
  peerq export orders >/dev/null 2>notes
  peerq send failed one >/dev/null
  peerq export orders failed >/dev/null 2>>notes
  [ ! -s notes ] || fail "a note: $(cat notes)"
  for name in orders mail; do
    expect 0 'lacks the dead-letter queue failed, which has 1 message; .* add failed' peerq export $name
  done
}

omitted_subscriber() {
  serve "shm://$work/socket"
  expect 0 '' peerq topic create events
  expect 0 '' peerq topic subscribe events hidden
  expect 0 '' peerq user add ann --key "$(peerq user key ann.key)"
  expect 0 '' peerq user grant ann events all
  expect 7 'lacks queue hidden, and so its subscription' peerq -u ann --key-file ann.key export
}

bad_exports() {
  expect 0 '' peerq --dir data queue create plain
  refused() {
    status=$1
    text=$2
    shift 2
    printf '%s\n' '{"type":"peerq-export","version":1}' '{"type":"topic","topic":"t"}' "$@" \
      '{"type":"end"}' >file
    expect "$status" "line $text.*nothing was imported" peerq --dir data import file
  }
  refused 2 '3: topic t is defined twice' '{"type":"topic","topic":"t"}'
  refused 2 '3: .*not an option of a topic' '{"type":"topic","topic":"u","options":{"delay_ms":1}}'
  refused 2 '3: "plain" is a queue' '{"type":"topic","topic":"plain"}'
  refused 2 '3: "t" is a topic' '{"type":"message","queue":"t","body":""}'
  refused 2 '3: no earlier line defines topic u' '{"type":"subscription","topic":"u","queue":"plain"}'
  refused 6 '3: queue q does not exist' '{"type":"subscription","topic":"t","queue":"q"}'
  refused 2 '4: .*FIFO' '{"type":"queue","queue":"q","options":{"type":"fifo"}}' \
    '{"type":"subscription","topic":"t","queue":"q"}'
  expect 6 '' peerq --dir data topic show t
}

"$step"
