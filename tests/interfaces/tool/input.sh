#!/bin/sh
# The tool reads values and files as people type and save them.
# steps: typed_values refused_values typed_addresses saved_secrets old_passwords typed_password saved_text
# steps: kept_durability
. "$(dirname "$0")/common.sh"

# shows QUEUE PART...: each part occurs in the queue's parameters.
shows() {
  "$tool" --json queue show "$1" >shown
  shift
  for part in "$@"; do grep -qF -- "$part" shown || fail "no $part in $(cat shown)"; done
}

# Leaves the port of the server's first TCP or TLS address in `port`.
find_port() {
  port=$(sed -n 's/^listening on t[a-z]*:.*:\([0-9]*\)$/\1/p' served | head -1)
}

typed_values() {
  serve "shm://$work/socket"
  expect 0 'created' "$tool" queue create q --type FIFO --overflow Drop-Oldest --retention 010d \
    --visibility-timeout 1h30m --delay '2 minutes' --max-bytes 1.5GB --max-messages 10k \
    --max-receives 010 --dead-letter-queue none --rate 0.003 --group-rate 30/m --retry-jitter 25% \
    --weights '1, 2, 3, 4, 5, 6, 7, 8, 9, 010' --window '9:00 - 17:00 utc mon-fri' \
    --window '10pm-6am Sat, Sunday europe/berlin' --window '00:00-24:00 friday-monday'
  shows q '"type":"fifo"' '"overflow":"drop_oldest"' '"retention_ms":864000000' '"delay_ms":120000' \
    '"visibility_timeout_ms":5400000' '"max_messages":10000,"max_bytes":1610612736' \
    '"max_receives":10,"dead_letter_queue":""' '"rate":0.003' '"group_rate":0.5' '"retry_jitter":0.25' \
    '"weights":[1,2,3,4,5,6,7,8,9,10]' '"09:00-17:00 UTC mon,tue,wed,thu,fri"' \
    '"22:00-06:00 Europe/Berlin sat,sun"' '"00:00-00:00 UTC mon,fri,sat,sun"'
  expect 0 '' "$tool" queue create timed
  year=$(($(date +%Y) + 2))
  for time in $year-01-31T08:00:00Z "$year-01-31 09:00 +01:00" $year-01-31t02:29:59.9999-0530; do
    expect 0 '' "$tool" send timed late --at "$time"
  done
  "$tool" --json list timed --state delayed >listed
  [ "$(grep -c "$year-01-31T0\(7:59:59\|8:00:00\)" listed)" = 3 ] || fail "other times: $(cat listed)"
  expect 6 'none' "$tool" queue show none
  expect 0 'rounded to 0.017/s' "$tool" queue update q --rate 1/m --max-bytes NONE --max-receives none \
    --window '08:00-09:00 america/lima'
  shows q '"rate":0.017' '"max_bytes":null' '"max_receives":0' '["08:00-09:00 America/Lima"]'
  expect 0 '' "$tool" queue update q --window 'mon-fri 09:00-17:00'
  shows q '["09:00-17:00 UTC mon,tue,wed,thu,fri"]'
  for pair in 'every 5 minutes=every 5m' '@midnight=@daily' '0/15 * * * *=0-59/15 * * * *'; do
    expect 0 '' "$tool" schedule set q tick "${pair%=*}" body --group g --zone utc
    "$tool" --json schedule list q | grep -qF "\"${pair#*=}\"" || fail "$pair is not stored"
  done
}

refused_values() {
  serve "shm://$work/socket"
  refuses() {
    message=$1
    shift
    expect 2 "$message" "$tool" queue create q "$@"
  }
  refuses '--rate must be between 0.001/s' --rate 0.0003
  refuses '--visibility-timeout must be between 1ms and 12h, not 13h' --visibility-timeout 13h
  refuses '--max-message-size must be between 1 and 16MB, not 1GB' --max-message-size 1GB
  refuses '--retry-jitter must be between 0 and 1, not 20' --retry-jitter 20
  refuses '--max-receives must be between 1 and 1000000' --max-receives 4294967297
  refuses "--max-messages: '-1' must not be negative" --max-messages -1
  refuses "--max-messages: '10,000' is not a whole number such as" --max-messages 10,000
  refuses "--delay: '30' needs a unit" --delay 30
  refuses "--type: 'lifo' is not one of standard, fifo" --type lifo
  refuses "--window: 'mon-fry' is not a list of weekdays" --window '09:00-17:00 mon-fry'
  refuses "zone 'Berlin' is not in the zone database" --window '09:00-17:00 Berlin'
  refuses '--max-lease-time is .*between' --visibility-timeout 2h --max-lease-time 1h
  expect 6 '' "$tool" queue show q
  expect 0 '' "$tool" queue create q
  expect 1 '--rate is 0, not 1.5' "$tool" queue create q --rate 1.5
  expect 0 'sent 12' "$tool" send q 1 2 3 4 5 6 7 8 9 10 11 12
  [ "$("$tool" --json peek q --count 010 | wc -l)" = 10 ] || fail "010 is not ten"
  expect 2 'must not be negative' "$tool" peek q --count -1
  expect 2 'needs a zone' "$tool" send q late --at '2030-01-31 09:00'
  expect 2 'not a day of the calendar' "$tool" send q late --at 2030-02-30T09:00:00Z
}

typed_addresses() {
  options=--insecure
  serve "SHM://$work/socket" LocalHost:0
  find_port
  expect 0 'created q' "$tool" --server "localhost:$port" queue create q
  expect 0 'sent 1' "$tool" --server "TCP://127.0.0.1:$port/" send q one
  expect 0 'one' "$tool" --server "$work/socket" receive q
  stop TERM
  # A peer is stored under its standard address, whichever spelling it starts with.
  for spelling in "$work/peer" "SHM://$work/peer"; do
    options="--peer $spelling"
    serve "shm://$work/peer"
    soon 0 "shm://$work/peer" "$tool" cluster status
    stop TERM
  done
  serve "shm://$work/peer"
  soon 0 "add: shm://$work/second" "$tool" cluster add "$work/second"
}

saved_secrets() {
  certify
  "$tool" user key made >public
  printf '\357\273\277a long password\r\n\r\n' >windows
  printf 'a long password' >plain
  printf %s "$(sed 's/$/\r/' made)" >login
  chmod 440 windows plain login key
  options='--cert-file certificate --cert-key-file key'
  serve "shm://$work/socket" localhost:0
  find_port
  expect 0 '' "$tool" user add ann --administrator --new-password-file windows --key "$(cat public)"
  remote="$tool --server localhost:$port --ca-file certificate"
  expect 0 'ann' $remote --user ann --password-file plain user list
  expect 0 'ann' $remote --user ann --key-file login user list
  chmod 644 plain
  expect 4 'mode 0644' $remote --user ann --password-file plain user list
}

# Earlier releases stored the byte-order mark and the carriage return of a file, and any other bytes. Only a
# terminal can still enter such a password. There, Ctrl-V quotes a carriage return.
old_passwords() {
  serve "shm://$work/socket"
  umask 077
  # stored_as USER KEYS FILE_TEXT
  stored_as() {
    type_password "$1" "$2"
    printf "$3" >file
    expect 0 "$1" "$tool" --user "$1" --password-file file user list
  }
  stored_as ann 'a long password\026\r\026\r' 'a long password\r\n'
  stored_as bob '\357\273\277\357\273\277a long password' '\357\273\277a long password\n'
  stored_as eve 'caf\351 au lait ' 'caf\351 au lait \n'
  echo 'a long password' >file
  expect 4 'auth_failed' "$tool" --user ann --password-file file user list
  echo 'a long password ' >file
  expect 4 'in the password file, line 1 has a blank' "$tool" --user ann --password-file file user list
}

saved_text() {
  serve "shm://$work/socket"
  umask 077
  expect 0 '' "$tool" queue create jobs
  printf 'a\rb\r' >returns
  send_returns() { "$tool" send jobs <returns; }
  expect 2 'sent 0, then .*line 1 has a carriage return without a line feed' send_returns
  expect 0 'sent 1' "$tool" send jobs --file returns
  printf 'a\rb\rc\n' >returns
  expect 2 'sent 0, then .*one line with carriage returns inside' send_returns
  printf 'a\rb\351\r\nc\n' >returns
  expect 0 'sent 2' send_returns
  "$tool" export >export
  printf '# a comment\nmax-disk = 1GB\n' >conf
  printf 'a long password\na note\n' >password
  # refused_as CAUSE COMMAND...: the command converts each kind of file.
  refused_as() {
    cause=$1
    shift
    for kind in conf export password; do "$@" <$kind >saved.$kind; done
    expect 2 "saved.conf: line 1 $cause" "$tool" serve other --config saved.conf
    expect 2 "saved.export: line 1 $cause" "$tool" --dir imported import saved.export
    expect 2 "saved.password: line 1 $cause" "$tool" user add ann --new-password-file saved.password
  }
  refused_as 'has a carriage return without a line feed' tr '\n' '\r'
  refused_as 'is not UTF-8' tr e\  '\351\240'
  for encoding in UTF-16 UTF-16LE UTF-16BE; do refused_as 'has a NUL byte' iconv -f UTF-8 -t $encoding; done
  for pair in 'secret =a blank' '\tsecret=a blank' 'secret\302\240=the invisible character U+00A0' \
    '\342\200\234secret\342\200\235=the typographic quote' 'secret ; a=what' 'secret // a=what'; do
    printf "\n${pair%=*}\n" >password
    expect 2 "password: line 2 has ${pair#*=}" "$tool" user add ann --new-password-file password
  done
  expect 6 'no user ann' "$tool" user show ann
  # The first read ends between the CR and the LF.
  printf '#%65534s\r\nwrong' '' >long
  expect 2 'long:2: expected key' "$tool" serve other --config long
}

kept_durability() {
  serve "shm://$work/socket"
  expect 0 '' "$tool" queue create named --durability memory
  printf '%s\n' '{"type":"peerq-export","version":1}' '{"type":"queue","queue":"named"}' \
    '{"type":"message","queue":"named","body":"a"}' '{"type":"end"}' >file
  refused='line 2: queue named has the durability memory instead of sync'
  expect 1 "$refused" "$tool" --server "shm://$work/socket" import --check --append file
  expect 1 "$refused.*nothing was imported" "$tool" import --append file
  expect 1 "$refused" sh -c 'cat file | "$0" import --append' "$tool"
  expect 0 '"sent":0' "$tool" --json stats named
  sed '2s/}$/,"options":{"durability":"memory"}}/' file >accepting
  expect 0 '1 message' "$tool" import --append accepting
  expect 0 '' "$tool" queue delete named --yes
  expect 0 '' "$tool" queue create named
  expect 0 '1 message' "$tool" import --append accepting
}

# type_password USER KEYS: adds an administrator at a terminal.
type_password() {
  : >screen
  # The terminal echoes what is typed before the prompt, so wait for it.
  {
    soon 0 'New password: ' cat screen
    printf "$2\n"
    soon 0 "added $1" cat screen
  } | SHELL=/bin/sh script -qefc "'$tool' user add $1 --administrator --new-password-file -" \
    /dev/null >screen
  grep -q "added $1" screen || fail "no user: $(cat screen)"
}

typed_password() {
  serve "shm://$work/socket"
  type_password ann 'a long secret'
  if grep -q 'secret' screen; then fail "the password was echoed"; fi
  echo 'a long secret' | "$tool" --user ann --password-file - user list >/dev/null
}

"$step"
