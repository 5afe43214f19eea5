#!/bin/sh
# Tests peerq bridge, and the bridges of peerq serve. Usage: bridge.sh PEERQ STEP
# steps: mistakes offline_start login unfit_target exec_input exec_verdicts exec_failures exec_signals
# steps: configuration bad_configuration wait_for_source curl_recipe
device_page=$(realpath "$(dirname "$0")/../../../docs/manual/forwarding/devices.md")
. "$(dirname "$0")/common.sh"

hub=shm://$work/hub

device() { "$tool" --dir device "$@"; }

# outbox BODY...: creates the source with these messages.
outbox() {
  expect 0 'created' device queue create outbox --dead-letter-queue failed
  [ $# = 0 ] || expect 0 "sent $#" device send outbox "$@"
}

# start_bridge OPTION...: its log goes to the file `bridge.log`, and its output to `summary`.
start_bridge() {
  : >bridge.log
  "$tool" --dir device bridge outbox --max-backoff 200ms "$@" >summary 2>bridge.log &
  other=$!
}

# await_bridge STATUS TEXT: it must end with this exit status and summary.
await_bridge() {
  ended=0
  wait $other || ended=$?
  other=
  [ $ended = "$1" ] && grep -q -- "$2" summary || fail "status $ended: $(cat summary bridge.log)"
}

# drain TEXT OPTION...: forwards everything.
drain() {
  totals=$1
  shift
  start_bridge --until-empty "$@"
  await_bridge 0 "$totals"
}

# Writes the program `answer`, which gives each message of its input the verdict $1, with the reason $2.
write_answer() {
  cat >answer <<'END'
#!/bin/sh
cut -d , -f 1 | sed "s/\$/,\"verdict\":\"$1\",\"reason\":\"${2:-}\"}/"
END
  chmod +x answer
}

# Fails while one of the processes in the file `pids` is alive.
all_ended() {
  for pid in $(cat pids); do
    ! grep -qs '^State:.[^Z]' "/proc/$pid/status" || return 1
  done
  echo ended
}

mistakes() {
  outbox a
  expect 2 'queue is required' device bridge --to "$hub"
  expect 2 'needs --to ADDRESS or --exec COMMAND' device bridge outbox
  expect 2 '--to cannot be used with --exec' device bridge outbox --to "$hub" --exec cat
  expect 2 '--exec needs a command' device bridge outbox --exec ' '
  expect 2 '--exec cannot be used with --status' device bridge --status --exec cat
  expect 2 '--to-queue is empty' device bridge outbox --to "$hub" --to-queue ''
  expect 2 '--batch-size' device bridge outbox --to "$hub" --batch-size 1001
  expect 2 '--batch-timeout' device bridge outbox --to "$hub" --batch-timeout 1ms
  expect 2 '--device is empty' device bridge outbox --to "$hub" --device ''
  expect 2 '--device: ' device bridge outbox --to "$hub" --device 'a b'
  expect 2 'mqtt' device bridge outbox --to mqtt://
  expect 2 '--to-key-file needs --to-user' device bridge outbox --to "$hub" --to-key-file ann.key
  expect 2 'user ann needs --to-password-file' device bridge outbox --to "$hub" --to-user ann
  expect 2 'ann.key' device bridge outbox --to "$hub" --to-user ann --to-key-file ann.key
  expect 2 '--to-ca-file hub.crt: No such file' \
    timeout $wait_limit "$tool" --dir device bridge outbox --to tls://127.0.0.1:1 --to-ca-file hub.crt
  expect 6 'outbx' device bridge outbx --to "$hub"
  expect 6 'no bridge' device bridge --status
  expect 0 '"receive_count":1,' device --json receive outbox
}

offline_start() {
  outbox a b
  start_bridge --to "$hub" --to-queue readings
  soon 1 '"state":"offline","healthy":false,"backlog":2,.*"last_error":"unreach' device --json bridge --status
  soon 0 'warning .*offline' cat bridge.log
  serve "$hub"
  soon 1 '^state  *blocked' device bridge outbox --status
  expect 0 'created' at hub queue create readings
  expect 0 'sent 1' device send outbox c
  soon 0 '"state":"idle",.*"forwarded":3,' device --json bridge --status
  expect 6 'no bridge' device bridge failed --status
  kill -INT $other
  await_bridge 0 '^forwarded 3, rejected 0, possible repeats 0, waiting 0$'
  [ "$(at hub receive readings -n 9 | sort | xargs)" = 'a b c' ] || fail "other messages arrived"
}

wait_for_source() {
  write_answer
  start_waiting() {
    : >bridge.log
    "$tool" -s "$hub" bridge commands --wait-for-source --device boiler-7 \
      --exec 'tee got | ./answer stored' >summary 2>bridge.log &
    other=$!
    soon 0 'waiting to connect' cat bridge.log
  }
  start_waiting
  kill $other
  wait $other || fail "a signal ended the wait with status $?"
  start_waiting
  serve "$hub"
  soon 1 'is blocked' at hub bridge --status
  expect 0 'created' at hub queue create commands
  expect 0 'sent 1' at hub send commands a
  soon 0 '"state":"idle",.*"forwarded":1,' at hub --json bridge --status
  expect 0 '"attributes":{"peerq.device":"boiler-7"},"body":"a"' cat got
  kill $other
  await_bridge 0 'forwarded 1,'
}

login() {
  certify
  options='--cert-file certificate --cert-key-file key'
  serve "$hub" tls://127.0.0.1:0
  address=tls://localhost:$(sed -n 's/^listening on tls:.*://p' served)
  umask 077
  echo 'a long password' >password
  expect 0 '' at hub user add ann --key "$("$tool" user key ann.key)" --new-password-file password
  expect 0 'created' at hub queue create outbox
  expect 0 '' at hub user grant ann outbox send
  outbox a
  start_bridge --to "$address" --to-ca-file certificate --to-user bob --to-key-file ann.key --until-empty
  soon 0 'auth_failed' cat bridge.log
  kill $other
  await_bridge 1 'forwarded 0, .*waiting 1'
  drain 'forwarded 1,' --to "$address" --to-ca-file certificate --to-user ann --to-password-file password
  expect 0 'sent 1' device send outbox b
  drain '"forwarded":1,' --to "$address" --ca-file certificate --user ann --key-file ann.key --json
  ! grep 'no effect' bridge.log || fail "a wrong warning"

  # The source may be remote, and then the usual options are its login.
  expect 0 '' at hub user grant ann outbox receive
  expect 0 'created' at hub queue create archive
  "$tool" -s "$address" --ca-file certificate -u ann --key-file ann.key \
    bridge outbox --to "$hub" --to-queue archive --until-empty >summary 2>bridge.log &
  other=$!
  await_bridge 0 'forwarded 2,'

  # It logs in again when its user at the source is removed and added again.
  "$tool" -s "$address" --ca-file certificate -u ann --password-file password \
    bridge outbox --to "$hub" --to-queue archive >summary 2>bridge.log &
  other=$!
  soon 0 idle at hub bridge --status
  expect 0 '' at hub user remove ann --yes
  expect 0 'sent 1' at hub send outbox c
  soon 0 'is blocked' cat bridge.log
  expect 0 '' at hub user add ann --new-password-file password
  expect 0 '' at hub user grant ann outbox receive
  soon 0 '"forwarded":1,' at hub --json bridge --status
}

unfit_target() {
  serve "$hub"
  expect 0 'created' at hub queue create outbox --durability memory
  outbox a
  start_bridge --to "$hub" --until-empty
  await_bridge 1 'forwarded 0, .*waiting 1'
  expect 0 '^peerq: .*sync' cat bridge.log

  # A trial run with nothing to forward still shows a misspelt target.
  expect 0 '' device receive outbox
  drain 'forwarded 0,' --to "$hub" --to-queue misspelt
  expect 0 'cannot forward.*misspelt' cat bridge.log
}

exec_input() {
  outbox '$(touch run); `touch run`'
  printf '\377\000\n' >binary
  printf 'two\nlines' >lines
  head -c 200000 /dev/zero >large
  expect 0 'sent 1' device send outbox --file binary --group boiler --attribute unit=C
  for file in lines large; do expect 0 'sent 1' device send outbox --file $file; done
  # Its verdicts repeat the messages, so they do not fit into a pipe.
  drain 'forwarded 4,' --exec 'ls -l /proc/$$/fd/ >files; tee -a got | sed "s/}\$/,\"verdict\":\"stored\"}/"'
  expect 0 '^4$' grep -c '^{"id":"[0-9a-f]\{32\}","sent_at":' got
  expect 0 '"group_id":"boiler","attributes":{"unit":"C"},"body_hex":"ff000a"}$' cat got
  expect 0 '"body":"two\\nlines"}$' cat got
  expect 0 '"body":"$(touch run); `touch run`"}$' cat got
  [ ! -e run ] || fail "a body has reached the shell"
  ! grep /device/ files || fail "the command has inherited the node's files"
}

exec_verdicts() {
  write_answer
  outbox forgotten bad later unclear good
  # The verdicts are out of order, the last has no line end, and the exit status does not count.
  cat >once <<'END'
cat >batch
[ ! -e first ] || { tee -a again <batch | ./answer stored; exit; }
cp batch first
printf 'uploading\n[1]\n{"id":7}\n{"id":"other","verdict":"stored"}\n\377\n'
for verdict in refused stored; do grep '"unclear"' batch | ./answer $verdict; done
grep '"later"' batch | ./answer retry
grep '"good"' batch | ./answer stored
grep '"bad"' batch | ./answer refused 'no such sensor' | tr -d '\n'
exit 3
END
  drain 'forwarded 4, rejected 1,' --exec 'sh once'
  [ "$(grep -vE '"(good|bad)"' first | sort)" = "$(sort again)" ] || fail "repeated: $(cat first again)"
  expect 0 '"error":"[^"]*no such sensor".*"body":"bad"' device --json receive failed --wait ${wait_limit}s
}

exec_failures() {
  write_answer
  outbox
  head -c 200000 /dev/zero | tr '\0' x >large
  expect 0 'sent 1' device send outbox --file large
  keeps_message() {
    reason=$1
    shift
    start_bridge --exec "$@"
    soon 0 "$reason" cat bridge.log
    kill $other
    await_bridge 0 'forwarded 0, rejected 0, .*waiting 1'
  }
  keeps_message 'exited with status 0, and gave no verdict' true
  keeps_message 'exited with status 127' ./missing
  keeps_message 'ended by signal 15' 'kill $$'
  keeps_message 'but got: {"id"' cat
  keeps_message 'but got: \\x1b\[2J' 'printf "\033[2J"'
  keeps_message 'did not finish in time' 'cat /dev/zero' --batch-timeout 200ms
  keeps_message 'did not finish in time' 'trap "" TERM; sleep 200 & echo $! >>pids; wait' \
    --batch-timeout 200ms
  # A process that keeps the output open does not hold up the batch.
  drain 'forwarded 1,' --exec './answer stored; sleep 200 & echo $! >>pids' --batch-timeout 1h
  soon 0 ended all_ended
}

# A stop keeps the verdicts that a hanging command has given, and releases the other messages.
exec_signals() {
  write_answer
  outbox a b
  start_bridge --exec 'head -n 1 | ./answer stored; echo $$ >pids; exec sleep 200' --batch-timeout 1h
  soon 0 . cat pids
  kill $other
  await_bridge 0 'forwarded 1,'
  expect 0 ended all_ended
  expect 0 '^b$' device receive outbox
}

# The service is down at first, then takes 10 KB at a time, and never takes one of the messages.
curl_recipe() {
  sed -n '/^#!\/bin\/sh$/,/^END$/p' "$device_page" | sed '$d' >upload.sh
  cat >service.py <<'END'
import http.server, os

class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        status = 204
        if not os.path.exists("up"):
            status = 503
        elif len(body) > 10000:
            status = 413
        elif b"invalid" in body:
            status = 422
        else:
            with open("stored", "ab") as stored:
                stored.write(body)
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()

server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
print(server.server_port, flush=True)
server.serve_forever()
END
  python3 service.py >port 2>service.log &
  server=$!
  soon 0 . cat port
  outbox $(seq -f %01000g 20) invalid $(seq -f %01000g 21 40)
  start_bridge --until-empty --exec "sh upload.sh --noproxy '*' http://127.0.0.1:$(cat port)/"
  soon 0 'HTTP 503' cat bridge.log
  touch up
  await_bridge 0 'forwarded 40, rejected 1,'
  [ "$(sed 's/.*"body":"0*//; s/".*//' stored | sort -n)" = "$(seq 40)" ] || fail "other messages were stored"
  expect 0 'HTTP 422.*"body":"invalid"' device --json receive failed --wait ${wait_limit}s
}

configuration() {
  write_answer
  serve "$hub"
  expect 0 'created' at hub queue create readings
  configure() {
    printf '%s\n' 'dir = device' "listen = shm://$work/edge" '[bridge outbox]' "to = $hub" \
      'to-queue = readings' '[queue outbox]' "$@" >conf
  }
  configure '[bridge upload]' 'queue = logs' 'exec = tee -a old | ./answer stored'
  "$tool" serve --config conf >summary 2>bridge.log &
  other=$!
  soon 0 'sent 1' at edge send outbox a
  expect 0 '^a$' at hub receive readings --wait ${wait_limit}s
  soon 1 'bridge upload of queue logs is blocked' at edge bridge --status
  expect 0 'created' at edge queue create logs
  expect 0 'sent 1' at edge send logs b
  soon 0 '"name":"upload","source":"logs",.*"forwarded":1,' at edge --json bridge --status

  configure '[bridge upload]' 'queue = logs' 'to = mqtt://'
  kill -HUP $other
  soon 0 'conf:7: bridge upload: .*not reloaded' cat bridge.log
  expect 0 'sent 1' at edge send logs c
  soon 0 '"body":"c"' cat old

  configure '[bridge upload]' 'queue = logs' 'exec = tee -a new | ./answer stored'
  kill -HUP $other
  soon 0 '^1$' grep -c 'reloaded conf' bridge.log
  expect 0 'sent 1' at edge send logs d
  soon 0 '"body":"d"' cat new

  configure
  kill -HUP $other
  soon 0 '^2$' grep -c 'reloaded conf' bridge.log
  expect 0 'sent 1' at edge send logs e
  expect 0 'sent 1' at edge send outbox f
  # The bridge that did not change has kept its totals.
  soon 0 '"forwarded":2,' at edge --json bridge outbox --status
  kill $other
  await_bridge 0 closing
  expect 0 '^e$' device receive logs
}

bad_configuration() {
  refused() {
    message=$1
    shift
    printf '%s\n' 'dir = data' "listen = $hub" '[bridge up]' "$@" >conf
    expect 2 "^peerq: conf:$message" "$tool" serve --config conf
  }
  refused '3: bridge up: a bridge needs --to'
  refused '4: unknown key "to-qeue" for a bridge; did you mean "to-queue"?' 'to-qeue = a'
  refused '4: unknown key "max-receives" for a bridge; see peerq help bridge' 'max-receives = 1'
  refused '5: bridge up is already declared on line 3' 'exec = cat' '[bridge up]'
  refused '5: bridge up: --to-queue cannot be used with --exec' 'exec = cat' 'to-queue = a'
  refused '5: bridge up: .*name' 'exec = cat' 'queue = a b'
  refused '5: bridge up: .*standard input' "to = $hub" 'to-password-file = -'
  refused '6: bridge up: .*missing' "to = $hub" 'to-user = ann' 'to-password-file = missing'
  [ ! -e data ] || fail "a directory was created"
}

"$step"
