#!/bin/sh
# Tests help, usage errors and the global options. Usage: usage.sh PEERQ STEP
# steps: help examples mistakes ignored_options errors timeouts statistics terminal
script=$(realpath "$0")
. "$(dirname "$0")/common.sh"

help() {
  expect 0 '^peerq [0-9]*\.[0-9]*\.[0-9]*$' "$tool" --version
  version=$(cut -d' ' -f2 output)
  expect 0 "^peerq $version\$" "$tool" version
  expect 0 "^{\"version\":\"$version\"}\$" "$tool" --version --json
  for command in '' send queue 'queue create'; do
    "$tool" $command --help >by_flag
    expect 0 "^Usage: peerq $command" "$tool" help $command
    cmp by_flag output || fail "help $command differs from --help"
  done
  status=0
  "$tool" 2>errors || status=$?
  [ $status = 2 ] && grep -q '^  health  ' errors || fail "without arguments: $status $(cat errors)"
}

# Every command has an example of its own, all examples parse, and docs/manual/node/tool.md names every
# command.
examples() {
  page=$(dirname "$script")/../../../docs/manual/node/tool.md
  "$tool" man | sed -n 's/\\-/-/g; s/^\.SS peerq //p' >commands
  [ "$(wc -l <commands)" -gt 40 ] || fail "too few commands: $(cat commands)"
  while read -r command; do
    "$tool" help $command | sed -n '/^Examples:/,/^$/s/^  //p' >own
    grep -q "peerq.* $command\( \|\$\)" own || fail "no example of $command"
    grep -q "\`$command[ \`]" "$page" || fail "docs/manual/node/tool.md does not name $command"
    cat own >>all
  done <commands
  mkdir bodies
  # Keeps the call of the tool, without pipes, redirections and comments, and replaces variables.
  sed -E 's/^(.*[|(] *)?peerq //; s/\$[A-Za-z_]+/1/g; s/( [|<>#&].*|\))$//' all | sort -u >calls
  while read -r call; do
    eval "\"\$tool\" --parse-only $call" >output 2>&1 </dev/null || fail "peerq $call: $(cat output)"
  done <calls
  expect 2 'unknown option' "$tool" --parse-only stats --no-such-option
}

mistakes() {
  expect 2 '^peerq: unknown command "sned"; did you mean "peerq send"?$' "$tool" sned orders x
  expect 2 'did you mean "peerq queue create"?' "$tool" queue craete orders
  expect 2 'did you mean "peerq queue purge"?' "$tool" purge orders
  expect 2 'did you mean "peerq queue list"?' "$tool" queue ls
  expect 2 'did you mean "peerq receive"?' "$tool" help recieve
  expect 2 'unknown command "xyzzy"; see peerq help$' "$tool" xyzzy
  expect 2 'peerq cluster needs a command: status, credentials, id' "$tool" cluster
  expect 2 'unknown option --lisen; did you mean --listen?' "$tool" serve data --lisen x
  expect 2 'unknown option --password; did you mean --password-file?$' "$tool" stats --password=secret
  expect 2 'unknown option -json; did you mean --json?' "$tool" -json stats
  expect 2 'unexpected argument "b"; usage: peerq inspect' "$tool" inspect a b
  expect 2 'to is required; usage: peerq backup' "$tool" backup data
  expect 2 '--timeout needs a value' "$tool" stats --timeout
  expect 2 '--user was given more than once' "$tool" stats -u ann -u bob
  nobody="shm://$work/nobody"
  expect 2 '--key-file needs --user' "$tool" -s "$nobody" --key-file key stats
  expect 2 'user ann needs --password-file or --key-file' "$tool" -s "$nobody" -u ann stats
}

ignored_options() {
  serve "shm://$work/socket"
  expect 2 '--server cannot be used with peerq backup' "$tool" -s "$PEERQ_SERVER" backup data copy
  [ ! -e copy ] || fail "a refused backup was made"
  expect 0 'warning: --user has no effect with peerq backup' "$tool" backup data first --user ann
  expect 2 '--dir cannot be used with peerq cluster id' "$tool" --dir data cluster id other
  expect 0 'warning: --timeout has no effect with peerq restore' "$tool" --timeout 1s restore first second
  expect 0 'warning: --dir has no effect with peerq user key' "$tool" --dir data user key new.key
  expect 2 'add --peer' "$tool" serve other -l "shm://$work/b" --cluster-key-file new.key
  # The directory is in use, which ends the command after its warnings.
  "$tool" serve data -l "shm://$work/b" --key-file new.key --election-timeout 1s 2>errors && fail "it served"
  grep -q 'warning: --key-file has no effect with peerq serve' errors || fail "$(cat errors)"
  grep -q 'warning: --election-timeout applies only to a peer' errors || fail "$(cat errors)"
  expect 2 '--server cannot be used with --dir' "$tool" -s "$PEERQ_SERVER" --dir data stats
  expect 0 '--json has no effect with peerq man' "$tool" --json man
  expect 0 'warning: --ca-file has no effect' "$tool" --ca-file authority.crt stats
  # The environment is for the commands that connect.
  export PEERQ_USER=ann
  expect 0 '^backup *copy' "$tool" backup data copy --no-check
  expect 0 '"last_term":[0-9]*,"entries_after_checkpoint":[0-9]*}' "$tool" --json inspect copy --check
  expect 2 'this is a backup' "$tool" --dir copy stats
  expect 0 '' "$tool" restore copy again
  expect 0 'created orders' "$tool" --dir again queue create orders
}

errors() {
  serve "shm://$work/socket"
  expect 6 '^{"error":"queue_not_found","message":"[^"].*orders.*","exit_status":6}$' \
    "$tool" --json send orders x
  [ ! -s output ] || fail "an error on standard output: $(cat output)"
  expect 2 '^{"error":"invalid_argument","message":"unknown command .*"exit_status":2}$' "$tool" --json sned
  expect 2 '^{"error":"invalid_argument"' "$tool" --json stats --timeout
  expect 2 '--visibility-timeout .*12h' "$tool" queue create orders --visibility-timeout 13h
  expect 2 ' --memory ' "$tool" serve other -l "shm://$work/other" --memory 1KB
  expect 2 ' --cert-file and --cert-key-file' "$tool" serve other -l tls://127.0.0.1:0 --log-level error
  # What the user wrote is neither taken for an option nor sent to the terminal as a control.
  expect 6 'queue_not_found.*max_bytes' "$tool" queue show max_bytes
  expect 2 'at max_bytes/data_dir;' "$tool" --dir max_bytes/data_dir stats
  expect 2 '"it`s `odd`" is not a valid name' "$tool" queue create 'it`s `odd`'
  expect 2 'no data directory at a\\nb\\x1b\[2J;' "$tool" --dir "$(printf 'a\nb\033[2J')" stats
  expect 0 '' "$tool" queue create orders
  expect 0 'sent 1' "$tool" send orders ++
  expect 0 '^++$' "$tool" receive orders
}

timeouts() {
  expect 2 '--timeout must be at least 1ms' "$tool" --timeout 0 stats
  expect 2 '--keep-alive' "$tool" --server shm:///absent --keep-alive 10ms stats
  serve "shm://$work/socket"
  expect 0 '' "$tool" queue create orders
  "$tool" --timeout 3s receive orders --wait 1m >received 2>&1 &
  other=$!
  sleep 3.5
  expect 0 'sent 1' "$tool" send orders late
  wait $other || fail "--timeout ended a long poll: $(cat received)"
  kill -STOP "$server"
  # Without the option, connecting alone would take 10 s.
  status=0
  timeout 9 "$tool" --timeout 200ms stats 2>errors || status=$?
  kill -CONT "$server"
  [ $status = 3 ] || fail "status $status from a frozen server: $(cat errors)"
}

statistics() {
  serve "shm://$work/socket"
  expect 0 '' "$tool" queue create orders
  expect 0 '"oldest":"-","held_by":"-","oldest_age_ms":null' "$tool" --json stats
  expect 0 'sent 1' "$tool" send orders x
  expect 0 '"oldest":"[0-9.]*s",.*"oldest_age_ms":[0-9][0-9]*,.*"redelivered":0' "$tool" --json stats
  expect 0 '^parked_groups  *0$' "$tool" stats --all
  for interval in 2s 0.1 ''; do
    lines=$("$tool" --json stats orders --watch $interval | head -2 | wc -l)
    [ "$lines" = 2 ] || fail "$lines lines of --watch $interval"
  done
}

terminal() {
  serve "shm://$work/socket"
  expect 0 '' "$tool" queue create orders
  head -c 200000 /dev/urandom >body
  expect 0 'sent 1' "$tool" send orders --file body
  stop TERM
  expect 0 'backing up: .* MiB' on_terminal '' "$tool" backup data copy
  expect 0 'restoring: .* MiB' on_terminal '' "$tool" restore copy again
  expect 0 'checking: .* MiB' on_terminal '' "$tool" inspect again --check
  expect 0 '' "$tool" backup data quiet
  [ ! -s errors ] || fail "progress without a terminal: $(cat errors)"

  "$tool" backup data stopped --bytes-per-second 4KB &
  other=$!
  soon 0 COPYING ls stopped
  kill $other
  status=0
  wait $other 2>/dev/null || status=$?
  [ $status = 143 ] && [ ! -e stopped ] || fail "a stopped backup: status $status, $(ls stopped)"

  options="--peer shm://$work/socket"
  serve "shm://$work/socket"
  stop TERM
  expect 1 'not confirmed' on_terminal '' "$tool" cluster recover data
  expect 0 'lost_peers' on_terminal Yes "$tool" cluster recover data
  expect 0 'lost_peers' on_terminal no "$tool" cluster recover data --yes
}

"$step"
