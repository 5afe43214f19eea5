#!/bin/sh
# What the tool must keep from other users, and from the terminal. Usage: privacy.sh PEERQ STEP
# steps: saved_bodies controls subscribers
. "$(dirname "$0")/common.sh"

here() { "$tool" --dir data "$@"; }
send_id() { here --json send q "$1" | sed -n 's/.*"id":"\([^"]*\)".*/\1/p'; }

saved_bodies() {
  umask 022
  here queue create q >/dev/null
  mkdir bodies
  new=$(send_id new)
  old=$(send_id old)
  echo other >public
  ln -s ../public "bodies/$old"
  here receive q -n 2 --to-dir bodies >/dev/null
  expect 0 '^600 600 $' sh -c "stat -c %a bodies/$new bodies/$old | tr '\n' ' '"
  expect 0 '^newoldother$' cat "bodies/$new" "bodies/$old" public
}

controls() {
  here queue create q >/dev/null
  body=$(printf 'a\302\233\177\342\200\256\303\251')
  id=$(send_id "$body")
  [ "$(here get q "$id" --raw)" = "$body" ] || fail "--raw has changed the body in a pipe"
  for command in "--json get q $id" '--json peek q' 'export q' '--json receive q --keep'; do
    expect 0 '"a\\u009b\\u007f\\u202eé"' on_terminal '' "$tool" --dir data $command
  done
  expect 0 'a\\u009b\\x7f\\u202eé' on_terminal '' "$tool" --dir data get q "$id" --raw
  # Of all characters, JSON output has escapes for exactly these beyond JSON's own.
  python3 - "$tool" <<'END' || fail "other characters are escaped"
import json, subprocess, sys
def tool(*words, body=None):
    return subprocess.run([sys.argv[1], "--dir", "data", "--json", *words], input=body, check=True,
                          stdout=subprocess.PIPE).stdout.decode()
body = "".join(chr(code) for code in range(0x10100) if not 0xd800 <= code < 0xe000)
controls = [*range(0x7f, 0xa0), *range(0x2028, 0x202f), *range(0x2066, 0x206a)]
wanted = json.dumps(body, ensure_ascii=False).translate({code: f"\\u{code:04x}" for code in controls})
sent = json.loads(tool("send", "q", "--file", "-", body=body.encode()))
assert '"body":' + wanted in tool("get", "q", sent["id"])
END
}

subscribers() {
  here queue create copy >/dev/null
  here topic create events >/dev/null
  here topic subscribe events copy >/dev/null
  here user add ann --administrator >/dev/null
  here user grant ann copy receive >/dev/null
  expect 1 '"copy" (of topic "events").*--keep-subscriptions' here user update ann --no-administrator
  expect 0 'updated ann' here user update ann --no-administrator --keep-subscriptions
  here user grant ann 'ev*' receive >/dev/null
  expect 1 '"copy" (of topic "events").*--keep-subscriptions' here user revoke ann 'ev*' receive
  expect 0 'revoked from ann' here user revoke ann 'ev*' receive --keep-subscriptions
}

"$step"
