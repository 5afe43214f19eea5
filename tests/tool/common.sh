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

# serve ADDRESS...: starts a server on `data` and waits until it listens. Port 0 picks a free port.
serve() {
  addresses=
  for address in "$@"; do addresses="$addresses --listen $address"; done
  : >served
  $under "$tool" serve $addresses data $options >served 2>log &
  server=$!
  tries=0
  until [ "$(grep -c '^listening on ' served)" = $# ]; do
    tries=$((tries + 1))
    [ $tries -lt 200 ] || fail "it does not listen: $(cat served log)"
    sleep 0.05
  done
  PEERQ_SERVER=$(sed -n 's/^listening on \(shm:.*\)/\1/p' served)
  export PEERQ_SERVER
}
options= # further options of the server
under=   # a command that runs the server

stop() {
  kill "-$1" "$server"
  wait "$server" 2>/dev/null || true
  server=
}

# Files `key` and `certificate`, for localhost.
certify() {
  openssl req -x509 -newkey ed25519 -nodes -days 2 -subj /CN=localhost \
    -addext subjectAltName=DNS:localhost -keyout key -out certificate 2>/dev/null
}

# soon STATUS TEXT COMMAND...: as `expect`, within 30 s.
soon() {
  deadline=$(($(date +%s) + 30))
  until (expect "$@") 2>/dev/null; do
    [ "$(date +%s)" -lt $deadline ] || { expect "$@"; break; }
    sleep 0.1
  done
}

# start_peer NAME: one of the initial members a, b and c, with its directory in NAME.disk.
start_peer() {
  mkdir -p "$1.disk"
  "$tool" serve "$1.disk/data" --listen "shm://$work/$1" --peer "shm://$work/a,shm://$work/b,shm://$work/c" \
    >/dev/null 2>>"$1.log" &
  eval "pid_$1=$!"
  other="$other $!"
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
