#!/bin/sh
# Input that the tool could take for something else. Usage: misreading.sh PEERQ STEP
# steps: comments nul_in_import names short_secret http_address
. "$(dirname "$0")/common.sh"

comments() {
  for line in 'dir = data ; queues' 'dir = data;' 'dir = data // queues' 'dir = data //queues' \
    'dir = data;queues' 'dir = data# queues' 'dir = data /* queues */'; do
    printf '; a comment\n%s\n' "$line" >conf
    expect 2 'conf:2: the value of dir seems to end in a comment' "$tool" serve --config conf
  done
  printf 'dir = data\0more\n' >conf
  expect 2 'conf: line 1 has a NUL byte' "$tool" serve --config conf
  printf '[queue q]\ntag = a=b\302\240\n' >conf
  expect 2 'conf:2: .*invisible character U+00A0' "$tool" --dir data serve --config conf
  printf '[queue q]\ntag = "a=b ; c"\ntag = d=e; f\ntag = g=Ann\342\200\231s C# jobs\n' >conf
  options='--config conf'
  serve "shm://$work/socket"
  expect 0 '"tags":{"a":"b ; c","d":"e; f","g":"Ann.*s C# jobs"}' "$tool" --json queue show q
}

nul_in_import() {
  "$tool" --dir data queue create q >/dev/null
  message='{"type":"message","queue":"q","body":"x"}'
  printf '{"type":"peerq-export","version":1}\n%s\0%s\n' "$message" "$message" >file
  echo '{"type":"end"}' >>file
  expect 2 'file: line 2 has a NUL byte' "$tool" --dir data import file
  expect 0 '"sent":0' "$tool" --dir data --json stats q
}

names() {
  printf '[queue %s]\ndead-letter-queue = failed\n' dead_letter_queue shop.max_bytes >conf
  options='--config conf'
  serve "shm://$work/socket"
  for name in dead_letter_queue shop.max_bytes; do
    expect 0 "queue $name: --dead-letter-queue is set without --max-receives" cat log
  done
}

short_secret() {
  serve "shm://$work/socket"
  "$tool" user add ann --key "$("$tool" user key ann.key)" >/dev/null
  umask 077
  echo 123456789012345 >short
  echo 1234567890123456 >long
  expect 2 'at least 16 characters' "$tool" user access-key add ann --secret-file short
  expect 0 ann "$tool" user access-key add ann --secret-file long
  [ ! -s errors ] || fail "a warning: $(cat errors)"
}

http_address() {
  for scheme in http HTTPS; do
    expect 2 'use --dir .* with --listen' "$tool" --server $scheme://127.0.0.1:0 queue list
  done
}

"$step"
