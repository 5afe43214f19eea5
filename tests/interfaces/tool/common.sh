# Shared by the tests of the tool. A test script is run as `SCRIPT PEERQ STEP`. It lists its steps in lines
# `# steps: a b c`, sources this file, defines a function for each step, and ends with "$step".
# The step runs in a temporary directory, `work`. The processes in `server` and `other` are ended afterwards.
set -eu
tool=$1
step=$2
work=$(mktemp -d)
server=
other=
trap 'for one in $server $other; do kill "$one" 2>/dev/null || true; done; rm -rf "$work"' EXIT
cd "$work"
unset PEERQ_CREDENTIALS_FILE PEERQ_SERVER PEERQ_USER NOTIFY_SOCKET JOURNAL_STREAM

# How many seconds a test waits for anything that must happen.
wait_limit=60

fail() {
  echo "$step: $*" >&2
  exit 1
}

# expect STATUS TEXT COMMAND...: checks the exit status, that the pattern TEXT occurs in the files `output`
# or `errors`, and that an error is a single line.
expect() {
  wanted=$1
  text=$2
  shift 2
  status=0
  "$@" >output 2>errors </dev/null || status=$?
  [ "$status" = "$wanted" ] || fail "status $status, not $wanted: $* ($(cat output errors))"
  cat output errors | grep -q -- "$text" || fail "no \"$text\" from: $* ($(cat output errors))"
  [ "$(wc -l <errors)" -le 1 ] || fail "more than a line: $(cat errors)"
}

# run_server ARGUMENT...: starts peerq serve with only these arguments. It writes to `served` and `log`.
run_server() {
  : >served
  $under "$tool" serve "$@" >served 2>log &
  server=$!
}

# start_server PATTERN ARGUMENT...: the same, and waits until it has printed the pattern.
start_server() {
  pattern=$1
  shift
  run_server "$@"
  soon 0 "$pattern" cat served
}

# serve ADDRESS...: starts a server on `data` and waits until it listens. Port 0 picks a free port.
serve() {
  addresses=
  for address in "$@"; do addresses="$addresses --listen $address"; done
  run_server $addresses data $options
  soon 0 "^$#\$" count_listeners
  PEERQ_SERVER=$(sed -n 's/^listening on \(shm:.*\)/\1/p' served)
  export PEERQ_SERVER
}
count_listeners() { grep -c '^listening on ' served || cat log; }
options= # further options of the server
under=   # a command that runs the server

stop() {
  kill "-$1" "$server"
  wait "$server" 2>/dev/null || true
  server=
}

# field NAME: prints the string with this key in each line of JSON.
field() { sed -n "s/.*\"$1\":\"\([^\"]*\).*/\1/p"; }

# Files `key` and `certificate`, for localhost.
certify() {
  openssl req -x509 -newkey ed25519 -nodes -days 2 -subj /CN=localhost \
    -addext subjectAltName=DNS:localhost -keyout key -out certificate 2>/dev/null
}

# soon STATUS TEXT COMMAND...: as `expect`, but the command may be repeated until `wait_limit`.
soon() {
  deadline=$(($(date +%s) + wait_limit))
  until (expect "$@") 2>/dev/null; do
    [ "$(date +%s)" -lt $deadline ] || { expect "$@"; break; }
    sleep 0.05
  done
}

# run_peer NAME ARGUMENT...: starts peerq serve at shm://$work/NAME. It appends its log to NAME.log.
run_peer() {
  started=$1
  shift
  "$tool" serve --listen "shm://$work/$started" "$@" >/dev/null 2>>"$started.log" &
  eval "pid_$started=$!"
  other="$other $!"
}
founders="shm://$work/a,shm://$work/b,shm://$work/c"

# start_peer NAME: one of the initial members a, b and c, with its directory in NAME.disk.
start_peer() {
  mkdir -p "$1.disk"
  run_peer "$1" "$1.disk/data" --peer "$founders"
}

# stop_peer SIGNAL NAME: leaves its exit status in `ended`.
stop_peer() {
  eval "pid=\$pid_$2"
  kill "-$1" "$pid"
  ended=0
  wait "$pid" 2>/dev/null || ended=$?
  other=$(for one in $other; do [ "$one" = "$pid" ] || echo "$one"; done)
}

at() {
  name=$1
  shift
  "$tool" --server "shm://$work/$name" "$@"
}

# Three peers with the queue `orders`; a leads.
three_peers() {
  for name in a b c; do start_peer $name; done
  soon 0 'orders' at a queue create orders
  soon 0 'transfer' at a cluster transfer "shm://$work/a"
}

# on_terminal INPUT COMMAND...: runs the command on a pseudo-terminal on which the line INPUT is typed.
on_terminal() {
  typed=$1
  shift
  line=
  for word in "$@"; do line="$line '$word'"; done
  printf '%s\n' "$typed" | SHELL=/bin/sh TERM=xterm script -qec "$line" /dev/null
}
