#!/bin/sh
# An edit of the system's tzdata.zi changes a schedule's next run, whatever hosts the node.
# Usage: time_zones.sh TOOL C_LIBRARY PROGRAM PLUGIN; the last two are built from next_run.cpp.
if [ -z "${PEERQ_OWN_MOUNTS:-}" ]; then
  export PEERQ_OWN_MOUNTS=1
  if unshare --mount true 2>/dev/null; then exec unshare --mount "$0" "$@"; fi
  exec unshare --map-root-user --mount "$0" "$@"
fi
set -eu
tool=$1
program=$3
plugin=$4
PYTHONPATH=$(cd "$(dirname "$0")/../../../lib/bindings/python" && pwd)
export PYTHONPATH PEERQ_LIBRARY="$2" TZ=UTC0
unset PEERQ_SERVER
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

in_tool() {
  "$tool" --dir data queue create q >/dev/null
  "$tool" --dir data schedule set q daily '0 9 * * *' x --zone Asia/Tokyo
}
in_program() { "$program" data; }
in_plugin() {
  python3 -c 'import ctypes, sys; ctypes.CDLL(sys.argv[1]).print_next_run(b"data")' "$plugin"
}
# Another module has loaded libstdc++ before peerq.
in_python() {
  python3 -B -c 'import ctypes, sys
ctypes.CDLL(sys.argv[1])
import peerq
with peerq.open("data") as service:
    queue = service.queue("q")
    queue.put_schedule("daily", "0 9 * * *", zone="Asia/Tokyo")
    print(queue.schedules()[0].next)' "$plugin"
}

# all_run_at TIME: the time is in UTC.
all_run_at() {
  for host in tool program plugin python; do
    rm -rf data
    "in_$host" >output
    grep -q "[T ]$1\|^$1" output || { echo "$host: expected $1, got: $(cat output)" >&2 && exit 1; }
  done
}

mkdir zones
cp /usr/share/zoneinfo/tzdata.zi /usr/share/zoneinfo/leapseconds zones
mount --bind zones /usr/share/zoneinfo
all_run_at 00:00:00
sed -i 's|^Z Asia/Tokyo |Z Asia/Tokyo 7:15 - JST\nZ Asia/Edo |' zones/tzdata.zi
all_run_at 01:45:00
