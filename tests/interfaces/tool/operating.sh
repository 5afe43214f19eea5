#!/bin/sh
# Tests what an operator does with a service: declaring queues, reloading, the audit log, secrets and sudo.
# Usage: operating.sh PEERQ STEP
# steps: declared bad_declarations declared_in_cluster reloading paths bad_values audit cluster_audit
# steps: monitor_right own_password password_files mounted_secrets root traps
# steps: refused_at_start refused_at_reload early_clients source_chains declared_placement declared_warnings
# steps: invisible_characters piped_passwords singular reloaded_local_address refused_peer
. "$(dirname "$0")/common.sh"

PEERQ_SERVER=shm://$work/socket
export PEERQ_SERVER

# configure LINE...: these are the lines from 3 on.
configure() { printf '%s\n' 'dir = data' "listen = $PEERQ_SERVER" "$@" >conf; }

start() { start_server listening --config conf; }

# reload TEXT: sends SIGHUP, and waits for a new line of the log.
reload() {
  lines=$(wc -l <log)
  kill -HUP "$server"
  soon 0 "$1" tail -n "+$((lines + 1))" log
}

shows() { expect 0 "$2" "$tool" --json queue show "$1"; }

declared() {
  configure '[queue orders]' 'max-receives = 5' 'dead-letter-queue = failed' 'Visibility_Timeout = 2m' \
    'tag = team=a,b' 'tag = tier=1' 'window = 22:00-06:00 europe/berlin mon,tue' 'dead-letter-expired = no' \
    '[queue "failed"]  # after its source' 'retention = 3d' '[queue.pay]' 'type = fifo' \
    'no-dead-letter-expired = true' '[queue plain]'
  start
  shows orders '"visibility_timeout_ms":120000,.*"max_receives":5,"dead_letter_queue":"failed"'
  shows orders '"dead_letter_expired":false,.*Europe/Berlin.*"tags":{"team":"a,b","tier":"1"}'
  shows failed '"retention_ms":259200000'
  shows pay '"type":"fifo",.*"dead_letter_expired":false'
  expect 0 'conf declares 4 queues: 4 created, 0 updated' cat log
  expect 0 '' "$tool" send pay kept --group a
  expect 0 '' "$tool" queue update orders --rate 100 --tag owner=ann
  reload 'conf declares 4 queues: 0 created, 0 updated'

  configure '[queue orders]' 'max-receives = 7' '[queue new]'
  reload 'conf declares 2 queues: 1 created, 1 updated'
  shows orders '"max_receives":7,"dead_letter_queue":"failed",.*"rate":100.0,.*"owner":"ann"'
  shows new '"queue":"new"'
  stop TERM
  configure '[queue orders]' 'max-receives = 8'
  start
  shows orders '"max_receives":8,.*"rate":100.0'
  expect 0 '^kept$' "$tool" receive pay
}

bad_declarations() {
  configure '[queue old]' '[queue old.fifo]' 'type = fifo'
  start
  "$tool" export >before
  # refused LINE TEXT SETTING...: the settings begin on line 6, after two valid changes.
  refused() {
    text="conf:$1: $2"
    shift 2
    configure '[queue first]' '[queue old]' 'delay = 5s' "$@"
    reload "error  *$text.*; the file was not reloaded"
  }
  refused 6 'unknown key "max-recieves" for a queue; did you mean "max-receives"' 'max-recieves = 5'
  refused 6 "unknown key \"listen\" for a queue.*before the first queue" 'listen = shm:///x'
  refused 6 'delay is already set on line 5' 'delay = 6s'
  refused 6 'visibility-timeout must be between 1ms and 12h' 'visibility-timeout = 13h'
  refused 6 'tag must be KEY=VALUE or none, not x' 'tag = x'
  refused 6 'queue old: --type is standard, not fifo, and cannot be changed' 'type = fifo'
  refused 6 'queue old: --placement is shared, not spread' 'placement = spread'
  refused 6 'queue old: --dead-letter-queue "old.fifo" must have the same type' 'dead-letter-queue = old.fifo'
  refused 6 'queue old is already declared on line 4' '[queue old]'
  refused 6 'queue a b: ' '[queue a b]'
  refused 6 'expected key = value or \[queue NAME\]' '[orders]'
  refused 7 'queue b: --max-bytes' '[queue b]' 'max-bytes = 1'
  refused 8 'queue b: --max-bytes' '[queue b]' 'max-message-size = 2' 'max-bytes = 1B'
  refused 7 'queue b: --placement spread' '[queue b]' 'placement = spread' 'durability = memory'
  refused 8 'queue b: .*Mars' '[queue b]' 'window = 01:00-02:00' 'window = 22:00-06:00 Mars'
  refused 7 'queue b: .*Mars/Base' '[queue b]' 'window = 22:00-06:00 Mars/Base'
  refused 7 'queue b: --beside is queue nowhere, which does not exist' '[queue b]' 'beside = nowhere'
  refused 6 'queue old: .*cycle' 'dead-letter-queue = b' '[queue b]' 'dead-letter-queue = old'
  stop TERM
  expect 2 '^peerq: conf:6: queue old: .*cycle' "$tool" serve --config conf --log-level error
  "$tool" --dir data export | diff before - || fail "a bad file has changed the queues"
}

# All peers have the same file, and one of them starts without a quorum.
declared_in_cluster() {
  printf '%s\n' "peer = shm://$work/a, shm://$work/b, shm://$work/c" '[queue orders]' 'max-receives = 5' >conf
  start_declaring() {
    "$tool" serve "$1.data" --listen "shm://$work/$1" --config conf >"$1.served" 2>"$1.log" &
    eval "pid_$1=$!"
    other="$other $!"
  }
  for name in a b c; do start_declaring $name; done
  for name in a b c; do soon 0 'conf declares 1 queue' cat $name.log; done
  expect 0 '"max_receives":5' at c --json queue show orders
  [ "$(cat a.log b.log c.log | grep -c ' error ')" = 0 ] || fail "errors: $(cat a.log b.log c.log)"
  # Only the catalog shows that this file is bad. Its log level would hide the second "conf declares".
  mv conf good
  { echo 'log-level = error' && cat good && echo 'type = fifo'; } >conf
  kill -HUP "$pid_b"
  soon 0 'error .*queue orders: --type is standard, not fifo.*; the file was not reloaded' cat b.log
  ! grep 'reloaded conf' b.log || fail "a bad file was reloaded"
  mv good conf
  kill -HUP "$pid_b"
  soon 0 'info  *reloaded conf' cat b.log
  expect 0 '^2$' grep -c 'conf declares 1 queue' b.log
  for name in a b c; do stop_peer KILL $name; done
  sed -i 's/= 5/= 6/' conf
  start_declaring a
  soon 0 listening cat a.served
  start_declaring b
  soon 0 '"max_receives":6' at a --json queue show orders
  for name in a b; do stop_peer KILL $name; done
}

reloading() {
  serve "$PEERQ_SERVER"
  reload 'SIGHUP: there is no --config file'
  expect 0 'true' "$tool" health
  stop TERM
  configure 'log-level = warning' 'memory = 32MB'
  start
  expect 0 '' "$tool" queue create audited
  expect 0 'info  *audit: the owner: create queue "audited": ok' cat log
  ! grep 'is serving' log || fail "log-level had no effect"
  configure 'log-level = info' 'memory = 48MB'
  reload 'info  *reloaded conf'
  expect 0 'warning conf: restart the server to apply the change of memory$' cat log
  configure 'log-level = error' 'memory = lots' '[queue never]'
  reload 'conf:4: memory: .*lots.*not reloaded'
  rm conf
  reload 'cannot read --config conf.*not reloaded'
  expect 6 'never' "$tool" queue show never
  stop TERM
  expect 0 'info  *stopping on SIGTERM' cat log
}

paths() {
  mkdir home
  HOME=$work/home
  certify
  mv key certificate home
  printf '%s\n' 'dir = ~/data' 'listen = tls://127.0.0.1:0' 'cert-file = ~/certificate' \
    'cert-key-file = "~/key"' >conf
  start
  stop TERM
  [ -e home/data/FORMAT ] && [ ! -e '~' ] || fail "the data is not in the home directory: $(ls)"
  expect 0 'created orders' "$tool" --dir=~/data queue create orders
  # An earlier version has kept its data in a directory named ~.
  expect 0 'created earlier' "$tool" --dir './~/data' queue create earlier
  expect 0 'earlier' "$tool" --dir=~/data queue list
  echo 'dir = ~/other' >conf
  expect 2 '^peerq: conf:1: dir: .*HOME' env -u HOME "$tool" serve --config conf
  echo 'dir = ~ann/data' >conf
  expect 2 '^peerq: conf:1: dir: .*write the full path' "$tool" serve --config conf
  echo 'dir = $HOME/data' >conf
  expect 2 '^peerq: conf:1: variables are not expanded' "$tool" serve --config conf
}

# These are found only when the server uses them.
bad_values() {
  refused() {
    status=$1
    line=$2
    shift 2
    configure 'log-level = error' "$@"
    expect "$status" "conf:$line: " "$tool" serve --config conf
  }
  certify
  refused 2 4 'listen = udp://127.0.0.1:1'
  refused 2 4 'listen = tcp://127.0.0.1:99999'
  refused 2 4 'listen = http://127.0.0.1:0'
  refused 4 4 'listen = tcp://0.0.0.0:0'
  refused 2 4 'memory = 1'
  refused 2 4 'max-disk = 1'
  refused 2 4 'zone = east'
  refused 2 5 'listen = tls://127.0.0.1:0' 'cert-file = missing.crt' 'cert-key-file = key'
  refused 2 6 'listen = tls://127.0.0.1:0' 'cert-file = certificate' 'cert-key-file = missing'
  refused 2 5 "peer = $PEERQ_SERVER" 'election-timeout = 1ms'
  refused 2 1 "peer = $PEERQ_SERVER, shm://$work/second" # the directory is a single server's
  refused 2 5 "peer = $PEERQ_SERVER" "local = $PEERQ_SERVER=shm://$work/missing/socket"
}

# for_bad_settings CHECK: calls CHECK LINE SETTING... for settings, from line 3 on, that no server accepts.
# Another server holds the address `taken`, and `port`.
for_bad_settings() {
  certify
  "$tool" serve other -l "shm://$work/taken" -l tcp://127.0.0.1:0 >other.served 2>/dev/null &
  other=$!
  soon 0 'listening on tcp' cat other.served
  port=$(sed -n 's/^listening on tcp:.*://p' other.served)
  $1 3 'listen = udp://127.0.0.1:1'
  $1 3 'listen = tcp://127.0.0.1:99999'
  $1 3 'listen = tcp://0.0.0.0:0'
  $1 3 'listen = http://127.0.0.1:0'
  $1 3 "listen = shm://$work/missing/socket"
  $1 3 "listen = shm://$work/taken"
  $1 3 "listen = tcp://127.0.0.1:$port"
  $1 2 "listen = $PEERQ_SERVER"
  $1 4 'listen = tls://127.0.0.1:0' 'cert-file = missing.crt' 'cert-key-file = key'
  $1 3 'listen = tls://127.0.0.1:0'
  $1 3 'http = https://127.0.0.1:0'
  $1 3 'memory = 1'
  $1 3 'max-disk = 1'
  $1 3 'max-waiting = 1'
  $1 3 'zone = east'
  $1 3 'plain-http = true'
  $1 4 "peer = $PEERQ_SERVER" 'election-timeout = 1ms'
  $1 4 "peer = $PEERQ_SERVER" 'cluster-key-file = missing.key'
  $1 4 "peer = $PEERQ_SERVER" 'zone = far east'
  $1 3 "peer = $PEERQ_SERVER, $PEERQ_SERVER"
  $1 4 "peer = $PEERQ_SERVER" 'peer = udp://127.0.0.1:1'
  $1 4 "peer = $PEERQ_SERVER" 'peer = 127.0.0.1:1'
  $1 4 "peer = $PEERQ_SERVER" 'address = udp://127.0.0.1:1'
  $1 4 "peer = $PEERQ_SERVER" 'cluster-key-file = missing'
  $1 4 "peer = $PEERQ_SERVER" 'second-key-file = missing'
  $1 4 "peer = $PEERQ_SERVER" 'auto-join = true'
  $1 4 "peer = $PEERQ_SERVER" 'local = incomplete'
  $1 4 "peer = $PEERQ_SERVER" "local = $PEERQ_SERVER=udp://127.0.0.1:1"
  $1 3 "listen = 127.0.0.1:$port"
  $1 4 'http = http://127.0.0.1:0' 'http-public-url = nowhere'
  cp key readable
  chmod 644 readable
  for secure in 'listen = tls://127.0.0.1:0' 'http = https://127.0.0.1:0'; do
    $1 4 "$secure" 'cert-file = missing' 'cert-key-file = key'
    $1 5 "$secure" 'cert-file = certificate' 'cert-key-file = missing'
    $1 5 "$secure" 'cert-file = certificate' 'cert-key-file = readable'
    $1 6 "$secure" 'cert-file = certificate' 'cert-key-file = key' 'client-ca-file = missing'
    $1 6 "$secure" 'cert-file = certificate' 'cert-key-file = key' 'require-client-cert = true'
  done
  $1 3 'http = http://0.0.0.0:0'
  $1 3 "http = http://127.0.0.1:$port"
}

refused_at_start() {
  expect 0 '' "$tool" --dir data queue create old
  "$tool" --dir data export >before
  refused() {
    line=$1
    shift
    configure "$@" '[queue early]' '[queue old]' 'retention = 1m'
    if "$tool" serve --config conf >served 2>log; then fail "started with $*"; fi
    expect 0 "conf:$line: " cat log
    "$tool" --dir data export | diff before - || fail "the queues were changed with $*"
  }
  for_bad_settings refused
}

# These are found only while the peer opens.
refused_peer() {
  certify
  expect 0 '' "$tool" user key cluster.key
  refused() {
    text=$1
    shift
    configure "$@"
    expect 2 "conf:$text" "$tool" serve --config conf --log-level error
  }
  peers="peer = $PEERQ_SERVER, tls://127.0.0.1:1, tls://127.0.0.1:2"
  set -- "$peers" 'client-ca-file = certificate' 'cert-file = certificate'
  refused '6: cert-key-file missing' "$@" 'cert-key-file = missing'
  refused '1: cluster: --dir: this directory is peer' "$@" 'cert-key-file = key'
  refused '5: cluster: --cert-file: the certificate' "$@" 'cert-key-file = key' 'auto-join = true' \
    'cluster-key-file = cluster.key'
  rm -r data
  expect 0 '' "$tool" --dir data queue create old
  refused '1: cluster: --dir: this directory holds' "peer = $PEERQ_SERVER, shm://$work/other"
}

# A peer holds its own local address, which a restart would free.
reloaded_local_address() {
  configure "peer = $PEERQ_SERVER" "local = $PEERQ_SERVER=shm://$work/near"
  start
  reload 'info  *reloaded conf'
  configure "peer = $PEERQ_SERVER" "local = $PEERQ_SERVER=shm://$work/missing/near"
  reload 'conf:4: .*; the file was not reloaded'
}

refused_at_reload() {
  configure 'listen = tcp://127.0.0.1:0'
  start
  soon 0 'listening on tcp' cat served
  own=$(sed -n 's/^listening on tcp:.*://p' served)
  refused() {
    line=$1
    shift
    configure "$@" '[queue early]'
    reload "conf:$line: .*; the file was not reloaded"
  }
  for_bad_settings refused
  : >conf
  reload 'a data directory is required.*; the file was not reloaded'
  printf '%s\n' 'dir = key/data' "listen = $PEERQ_SERVER" '[queue early]' >conf
  reload 'conf:1: .*key.*; the file was not reloaded'
  expect 6 'early' "$tool" queue show early
  ! grep -e 'restart the server' -e 'reloaded conf' log || fail "a bad file was reloaded"
  # The server's own addresses are free at the next start, also for another protocol.
  configure "listen = tls://127.0.0.1:$own" 'cert-file = certificate' 'cert-key-file = key' '[queue early]'
  reload 'info  *reloaded conf'
  expect 0 'true' "$tool" health
  expect 0 'early' "$tool" queue show early
  stop TERM

  # The command line still counts.
  printf '%s\n' 'memory = 1' '[queue late]' >conf
  options='--config conf --memory 32MB'
  serve "$PEERQ_SERVER"
  reload 'info  *reloaded conf'
  [ "$(grep -c -v ' info ' log)" = 0 ] || fail "a complaint: $(cat log)"
}

# A client that connects as early as it can finds the last of many queues.
early_clients() {
  configure
  seq -f '[queue q%.0f]' 300 >>conf
  run_server --config conf
  expect 0 'sent 1' "$tool" --timeout ${wait_limit}s send q300 first
  stop TERM
  # If the start is refused, that client learns that there is no server.
  { seq -f '[queue r%.0f]' 10000 && echo 'beside = nowhere'; } >>conf
  run_server --config conf
  expect 3 '' "$tool" queue list
  if wait "$server"; then fail 'the server did not refuse its configuration'; fi
  server=
  expect 0 'nowhere, which does not exist' cat log
}

# The queues that lead to a queue count towards the limit of its chain.
source_chains() {
  configure
  start
  for n in 8 7 6 5 4 3 2 1; do expect 0 '' "$tool" queue create c$n --dead-letter-queue c$((n + 1)); done
  expect 0 '' "$tool" queue create end
  for target in new end; do
    configure '[queue first]' '[queue c9]' "dead-letter-queue = $target"
    reload 'conf:5: queue c9: .*chain of more than 8.*; the file was not reloaded'
    expect 6 'first' "$tool" queue show first
  done
  configure '[queue c1]' 'dead-letter-queue = end' '[queue c9]' 'dead-letter-queue = end'
  reload 'conf declares 2 queues: 0 created, 2 updated'
}

declared_placement() {
  spread='placement = spread'
  configure '[queue plain]' '[queue near]' 'beside = plain' '[queue wide]' "$spread" '[queue twin]' \
    'beside = wide' '[queue apart]' "$spread" '[queue grown]' 'partitions = 1' 'placement = shared'
  start
  reload 'conf declares 6 queues: 0 created, 0 updated'
  ! grep warning log || fail "a warning"
  expect 0 '' "$tool" queue spread grown --shards 2
  reload 'warning conf:13: queue grown: .*partitions.*ignored'
  soon 0 'warning conf:14: queue grown: .*placement.*ignored' cat log
  for pair in 'plain nowhere' 'plain wide' 'wide plain' 'twin apart'; do
    configure '[queue first]' "[queue ${pair% *}]" "beside = ${pair#* }"
    reload "conf:5: queue ${pair% *}: --beside is queue ${pair#* }, .*; the file was not reloaded"
  done
  expect 6 'first' "$tool" queue show first
}

declared_warnings() {
  configure '[queue q]' 'tag = k=1' 'tag = k=2' 'tag = other=3' 'rate = 5/h'
  start
  expect 0 '^1$' grep -c 'given twice' log
  expect 0 '^20.* warning conf:5: queue q: --tag k is given twice' cat log
  expect 0 '^20.* warning conf:7: queue q: --rate is rounded' cat log
  shows q '"tags":{"k":"2","other":"3"}'
  expect 0 '^{"warning":"--tag k is given twice' "$tool" --json queue update q --tag k=1 --tag k=2
}

invisible_characters() {
  for blank in '\302\240' '\342\200\213' '\343\200\200'; do
    for line in "dir =${blank}data" "dir = data$blank" "dir = data$blank# here" "dir = $blank\"data\"" \
      "listen = $PEERQ_SERVER$blank, shm://$work/second"; do
      printf "$line\n" >conf
      expect 2 '^peerq: conf:1: .*invisible character U+' "$tool" serve --config conf
    done
  done
  printf 'dir = \342\200\234data\342\200\235\n' >conf
  expect 2 '^peerq: conf:1: .*typographic quote U+201C' "$tool" serve --config conf
  printf 'dir = "data\302\240"\nlisten = %s\n' "$PEERQ_SERVER" >conf
  start
  [ -e "$(printf 'data\302\240')/FORMAT" ] || fail "a quoted value was changed"
}

# logs LINE COMMAND...: the command adds exactly this line to the audit log, or none if it is empty.
logs() {
  line=$1
  shift
  before=$(grep -c ' audit: ' log || true)
  "$@" >output 2>errors </dev/null || true
  new=$(sed -n 's/^.* info  *audit: //p' log | tail -n "+$((before + 1))")
  [ "$new" = "$line" ] || fail "$*: \"$new\" instead of \"$line\" ($(cat errors))"
}

audit() {
  serve "$PEERQ_SERVER"
  (umask 077 && echo 'a long password' >secret)
  ann() { "$tool" -u ann --password-file secret "$@"; }
  logs 'the owner: add user "ann" (administrator, new password): ok' \
    "$tool" user add ann --administrator --new-password-file secret
  logs 'user "ann": create queue "max_bytes": ok' ann queue create max_bytes
  logs '' ann queue create max_bytes
  logs 'user "ann": delete queue "max_bytes": ok' ann queue delete max_bytes
  for queue in 'q' 'wide --placement spread --partitions 2'; do
    name=${queue%% *}
    logs "user \"ann\": create queue \"$name\": ok" ann queue create $queue
    logs '' ann send "$name" a b c
    logs '' ann receive "$name"
    logs "user \"ann\": purge queue \"$name\": ok, 2 messages" ann queue purge "$name"
  done
  logs 'user "ann": update queue "q" (delay "1h", tag "team"): ok' ann queue update q --delay 1h --tag team=a
  logs 'user "ann": create queue "other": ok' ann queue create other
  logs 'user "ann": redrive queue "q" to queue "other": ok' ann redrive q --to other --no-wait
  logs 'user "ann": stop the redrive of queue "q": ok' ann redrive q --stop
  logs 'user "ann": spread queue "other": ok' ann queue spread other
  logs '' ann queue update q --max-bytes 1
  logs 'user "ann": pause queue "q": ok' ann queue pause q
  logs 'user "ann": resume queue "q": ok' ann queue resume q
  logs 'user "ann": pause group "a\x22\x0ab" of queue "q": ok' ann group pause q "$(printf 'a"\nb')"
  logs 'user "ann": set schedule "s" of queue "q" to "@daily": ok' ann schedule set q s @daily body
  logs 'user "ann": remove schedule "s" of queue "q": ok' ann schedule remove q s
  id=$(ann --json send q later | sed -n 's/.*"id":"\([0-9a-f]*\)".*/\1/p')
  logs "user \"ann\": kick message $id of queue \"q\": ok, 0 messages" ann kick q "$id"
  logs "user \"ann\": cancel message $id of queue \"q\": ok, 1 message" ann cancel q "$id"
  logs 'user "ann": grant send, look on "q*" to user "ann": ok' ann user grant ann 'q*' send look
  logs 'user "ann": revoke look on "q*" from user "ann": ok' ann user revoke ann 'q*' look
  logs 'user "ann": add access key "k" to user "ann": ok' ann user access-key add ann --id k
  logs 'user "ann": remove access key "k" of user "ann": ok' ann user access-key remove ann k
  logs 'user "ann": update user "ann" (no administrator): ok' ann user update ann --no-administrator
  logs 'user "ann": purge queue "q": denied' ann queue purge q
  logs 'user "ann": update user "ann" (administrator): denied' ann user update ann --administrator
  logs 'the owner: remove user "ann": ok' "$tool" user remove ann
  ! grep -e 'a long password' -e argon log || fail "a password was logged"
}

# The peer that is asked writes the line, whichever leads.
cluster_audit() {
  three_peers
  expect 0 '' at b queue purge orders
  expect 0 '' at b user add ann
  expect 0 '' at b user grant ann '*' monitor
  expect 0 '' at b cluster add "shm://$work/d" --learner
  expect 0 '' at b cluster remove "shm://$work/d"
  expect 0 '' at b cluster shards --replicas-per-peer 4
  expect 0 '' at b cluster drain "shm://$work/c"
  for what in 'purge queue "orders"' 'add user "ann"' 'grant monitor' "add peer .*/d\" as a learner" \
    'remove peer' 'set the options of shards (.*replicas_per_peer 4)' 'drain peer'; do
    counts=$(grep -c "audit: the owner: $what.*: ok" a.log b.log c.log | tr '\n' ' ')
    [ "$counts" = 'a.log:0 b.log:1 c.log:0 ' ] || fail "$what: $(grep audit a.log b.log c.log)"
  done
  expect 0 'audit: the owner: transfer the leadership to peer [0-9]*: ok' cat a.log
}

monitor_right() {
  serve "$PEERQ_SERVER"
  eye() { "$tool" -u eye --key-file eye.key "$@"; }
  expect 0 '' "$tool" user add eye --key "$("$tool" user key eye.key)"
  expect 0 'granted to eye: \*: monitor$' "$tool" user grant eye '*' monitor
  for queue in 'q' 'wide --placement spread --partitions 2'; do
    name=${queue%% *}
    expect 0 '' "$tool" queue create $queue
    id=$("$tool" --json send "$name" private | sed -n 's/.*"id":"\([0-9a-f]*\)".*/\1/p')
    expect 0 '"ready":1' eye --json stats "$name"
    for command in peek list receive export 'group list' 'schedule list' 'queue purge'; do
      expect 4 'permission_denied' eye $command "$name"
    done
    for command in get explain; do expect 4 'permission_denied' eye $command "$name" "$id"; done
  done
  stop TERM
  serve "$PEERQ_SERVER"
  expect 0 '"grants":{"\*":\["monitor"\]}' "$tool" --json user show eye
  expect 0 'revoked from eye: \*: monitor$' "$tool" user revoke eye '*' all
  expect 4 'permission_denied' eye queue show q
}

own_password() {
  serve "$PEERQ_SERVER"
  umask 077
  for name in old new; do echo "the $name password" >$name; done
  key=$("$tool" user key ann.key)
  for name in ann bob; do expect 0 '' "$tool" user add $name --new-password-file old --key "$key"; done
  expect 4 'only an administrator' "$tool" -u ann --password-file old user passwd bob --new-password-file new
  expect 4 'only an administrator' "$tool" -u ann --password-file old user update ann --no-password
  expect 4 'only an administrator' "$tool" -u ann --password-file old user update ann --administrator \
    --new-password-file new
  expect 4 'log in with the current one' "$tool" -u ann --key-file ann.key user passwd --new-password-file new
  expect 0 'updated ann' "$tool" -u ann --password-file old user passwd --new-password-file new
  expect 4 'auth_failed' "$tool" -u ann --password-file old queue list
  expect 0 'true' "$tool" -u ann --password-file new health
  expect 0 'true' "$tool" -u bob --password-file old health
}

password_files() {
  serve "$PEERQ_SERVER"
  umask 077
  for text in '# for ann\nsecret\n' '#ann\r\n\r\nsecret' '; ann\nsecret' '# put the password here\n'; do
    printf "$text" >file
    expect 2 'file begins with a comment' "$tool" user add ann --new-password-file file
  done
  printf '# for ann\nsecret\n' >file
  expect 2 'file begins with a comment' "$tool" user access-key add ann --secret-file file
  "$tool" user key key >/dev/null
  expect 2 'key is a key or a certificate' "$tool" user add ann --new-password-file key
  expect 6 'no user ann' "$tool" user show ann
  printf '#secret\n\n' >file
  expect 0 'added ann' "$tool" user add ann --new-password-file file
  expect 0 'true' "$tool" -u ann --password-file file health
  # An earlier version has stored the first line of such a file.
  printf '#secret\nanother line\n' >file
  expect 0 'true' "$tool" -u ann --password-file file health
}

piped_passwords() {
  serve "$PEERQ_SERVER"
  umask 077
  # typing TEXT ARGUMENT...
  typing() {
    input=$1
    shift
    printf "$input" | "$tool" "$@"
  }
  for comment in '#for ann' '; ann' '  # for ann' '// ann'; do
    expect 2 'standard input begins with a comment' typing "$comment\n\nsecret\n" user add ann \
      --new-password-file -
  done
  expect 0 'added ann' typing '#secret\n\n' user add ann --administrator --new-password-file -
  expect 2 'begins with a comment' typing '#key\nsecret\n' user access-key add ann --secret-file -
  # The password for the login may follow the new one, or precede it.
  login='-u ann --password-file -'
  expect 0 'added bob' typing '#other\n#secret\n' $login user add bob --new-password-file -
  expect 2 'begins with a comment' typing '#secret\n#new\nnew\n' $login user passwd --new-password-file -
  expect 0 'true' typing '#other\n' -u bob --password-file - health
}

singular() {
  expect 0 '' "$tool" --dir data queue create q --placement spread
  expect 0 '' "$tool" --dir data send q one
  expect 0 '^purged 1 message$' "$tool" --dir data queue purge q
  configure '[queue r]' 'beside = q' 'partitions = 2'
  expect 2 'has 1 partition;' "$tool" serve --config conf --log-level error
}

mounted_secrets() {
  certify
  echo 'a long password' >password
  public=$("$tool" user key login)
  chmod 444 key password login
  options='--cert-file certificate --cert-key-file key'
  serve "$PEERQ_SERVER" tls://127.0.0.1:0
  expect 0 'warning key has mode 0444, so other users can read it' cat log
  expect 0 'warning: password has mode 0444' "$tool" user add ann --new-password-file password --key "$public"
  expect 0 'warning: password has mode 0444' "$tool" -u ann --password-file password health
  expect 0 'warning: login has mode 0444' "$tool" -u ann --key-file login health
  chmod 400 login
  expect 0 'true' "$tool" -u ann --key-file login health
  [ ! -s errors ] || fail "a warning: $(cat errors)"
  for mode in 644 464 446; do
    chmod $mode password
    expect 4 "config_insecure.*mode 0$mode" "$tool" -u ann --password-file password queue list
  done
}

root() {
  [ "$(id -u)" = 0 ] || { echo "not run: only root can switch users" && return; }
  chmod 711 .
  install -d -o 12345 -g 12346 -m 700 service
  cp "$tool" service/peerq
  as_owner() { setpriv --reuid 12345 --regid 12346 --clear-groups service/peerq "$@"; }
  owns_all() {
    found=$(find "$1" ! -type s \( ! -uid 12345 -o ! -gid 12346 \))
    [ -z "$found" ] || fail "files of root: $found"
  }
  expect 0 'created' as_owner --dir service/data queue create orders
  expect 0 'created' "$tool" --dir service/data queue create wide --placement spread --partitions 2
  expect 0 'sent' "$tool" --dir service/data send wide hello
  expect 0 '' "$tool" backup service/data service/backup
  [ "$(stat -c %u service/backup)" = 0 ] || fail "root's own backup was given away"
  printf '%s\n' 'dir = service/data' "listen = $PEERQ_SERVER" '[queue more]' 'placement = spread' >conf
  start
  expect 0 'sent' "$tool" send more hello
  stop KILL
  owns_all service/data
  expect 0 '^hello$' as_owner --dir service/data receive more

  install -d -o 12345 -g 12346 -m 700 service/restored
  expect 0 '' "$tool" restore service/backup service/restored
  owns_all service/restored
  expect 0 '^hello$' as_owner --dir service/restored receive wide

  expect 0 '' "$tool" user key service/key
  [ "$(stat -c %u service/key)" = 0 ] || fail "root's key was given away"
}

traps() {
  here() { "$tool" --dir new "$@"; }
  expect 2 'there is no data directory at' here queue list
  expect 2 'a b' here queue create 'a b'
  expect 2 'o.fifo.* promises an order' here queue create o.fifo
  [ ! -e new ] || fail "a mistake created the directory"
  expect 0 'created q' here queue create q
  expect 0 'created p.fifo' here queue create p.fifo --type fifo
  [ ! -s errors ] || fail "a warning: $(cat errors)"
  for name in a b c d; do
    "$tool" --dir together queue create $name >/dev/null 2>>together.errors &
  done
  wait
  ! grep -v 'is locked by' together.errors || fail "a command was refused while another created the directory"
  mkdir documents && touch documents/letter
  expect 2 'there is no data directory at' "$tool" --dir documents queue create q

  expect 0 '' here user add ann
  expect 0 '^granted to ann: q: send, receive$' here user grant ann q send receive
  expect 0 '^revoked from ann: q: send; left: receive$' here user revoke ann q send manage
  expect 0 '' here user grant ann '*' receive
  expect 0 'warning: ann still has receive on \*' here user revoke ann q receive
}

"$step"
