#!/bin/sh
# Schedules and windows while the system's time zones change.
# steps: older_names missing_zone unusable_database
if [ -z "${PEERQ_OWN_MOUNTS:-}" ]; then
  export PEERQ_OWN_MOUNTS=1
  if unshare --mount true 2>/dev/null; then exec unshare --mount "$0" "$@"; fi
  exec unshare --map-root-user --mount "$0" "$@"
fi
. "$(dirname "$0")/common.sh"

peerq() { "$tool" --dir data "$@"; }

# This process gets a database of its own in `zones`, without the compiled files.
mkdir zones
cp /usr/share/zoneinfo/tzdata.zi /usr/share/zoneinfo/leapseconds zones
cp zones/tzdata.zi original
mount --bind zones /usr/share/zoneinfo

# use_zone NAME: creates a queue that uses NAME, which has the time of India.
use_zone() {
  expect 0 q peerq queue create q --window "09:00-17:00 $1"
  expect 0 '21:30:00' peerq schedule set q nightly '0 3 * * *' x --zone "$1"
}

older_names() {
  use_zone Asia/Calcutta
  peerq export q >exported
  expect 0 q peerq queue update q --window '10:00-17:00 Asia/Calcutta'
  expect 0 '22:30:00' peerq schedule set q later '0 4 * * *' x --zone asia/calcutta
  "$tool" --dir copy import exported
  expect 0 'Asia/Calcutta .*21:30:00' "$tool" --dir copy schedule list q
  [ ! -s errors ] || fail "$(cat errors)"
}

missing_zone() {
  echo 'L Asia/Kolkata Asia/Atlantis' >>zones/tzdata.zi
  use_zone Asia/Atlantis
  cp original zones/tzdata.zi
  peerq queue update q --max-receives 7
  printf '[queue q]\nmax-receives = 8\nwindow = 09:00-17:00 Asia/Atlantis\n' >declared
  options='--config declared'
  serve "shm://$work/socket"
  expect 0 'Asia/Atlantis (missing)' "$tool" schedule list q
  grep -q 'package tzdata' errors || fail "$(cat errors)"
  expect 0 '"zone_missing": *true' "$tool" --json schedule list q
  expect 0 q "$tool" queue update q --max-receives 9
  expect 2 'package tzdata' "$tool" queue update q --window '10:00-17:00 Asia/Atlantis'
  expect 2 'package tzdata' "$tool" queue create other --window '09:00-17:00 Asia/Atlantis'
}

# An open does not read the database, and neither a failure nor libstdc++'s built-in zones take its place.
unusable_database() {
  serve "shm://$work/socket"
  expect 0 q "$tool" queue create q
  set -- "$tool" schedule set q nightly '0 3 * * *' x --zone Asia/Kolkata
  rm zones/tzdata.zi
  expect 1 'tzdata.zi: No such file or directory); install the package tzdata' "$@"
  printf '# version 1\nR broken\n' >zones/tzdata.zi
  expect 1 'parse error at line 2.*install the package tzdata' "$@"
  { cat original && echo 'Z Asia/Atlantis 5 Unknown X'; } >zones/tzdata.zi
  expect 0 '21:30:00' "$@"
  expect 2 'package tzdata' "$tool" schedule set q other @daily x --zone Asia/Atlantis
}

"$step"
