#!/bin/sh
# Schedules and windows after their zone's file has gone, as in an upgrade from Debian 12 to 13.
# steps: older_names missing_zone
if [ -z "${PEERQ_OWN_MOUNTS:-}" ]; then
  export PEERQ_OWN_MOUNTS=1
  if unshare --mount true 2>/dev/null; then exec unshare --mount "$0" "$@"; fi
  exec unshare --map-root-user --mount "$0" "$@"
fi
. "$(dirname "$0")/common.sh"

peerq() { "$tool" --dir data "$@"; }

# use_zone NAME: gives this process a database of its own in `zones`, and creates a queue that uses NAME.
use_zone() {
  system=/usr/share/zoneinfo
  # conda-forge's date library reads the zones of its environment.
  if ldd "$tool" | grep -q "${CONDA_PREFIX:-/none}/"; then system=$CONDA_PREFIX/share/zoneinfo; fi
  mkdir -p zones/Asia
  cp -L "$system/UTC" "$system/tzdata.zi" zones
  cp -L "$system/Asia/Kolkata" zones/Asia
  cp zones/Asia/Kolkata "zones/$1"
  mount --bind zones "$system"
  [ "$system" = /usr/share/zoneinfo ] || mount --bind zones /usr/share/zoneinfo
  expect 0 q peerq queue create q --window "09:00-17:00 $1"
  expect 0 '21:30:00' peerq schedule set q nightly '0 3 * * *' x --zone "$1"
}

older_names() {
  use_zone Asia/Calcutta
  peerq export q >exported
  rm zones/Asia/Calcutta
  expect 0 q peerq queue update q --window '10:00-17:00 Asia/Calcutta'
  expect 0 '22:30:00' peerq schedule set q later '0 4 * * *' x --zone asia/calcutta
  "$tool" --dir copy import exported
  expect 0 'Asia/Calcutta .*21:30:00' "$tool" --dir copy schedule list q
  [ ! -s errors ] || fail "$(cat errors)"
}

missing_zone() {
  use_zone Asia/Atlantis
  rm zones/Asia/Atlantis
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

"$step"
