#!/bin/sh
# Tries every planted bug: each must be found by each of its detectors, as a violation that it counts in its
# last line, and the detector must pass without it (tests/properties/soak/planted.txt).
# Usage: planted.sh ROOT BIN_DIR PLANT...; ends "planted: FOUND of ALL", finds and lines of the table, exit
# status 0 if that is all of them.
set -u
table=$1/tests/properties/soak/planted.txt
bin_dir=$2
shift 2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# One on each line; an empty one if there is none.
detectors_of() { sed -n "s/^$1  *//p" "$table" | grep . || echo; }

# Runs a detector in the directory of the programs; at most ten minutes.
detect() {
  cd "$bin_dir" && PATH="$bin_dir:$PATH" PEERQ_PLANT=$1 timeout 600 sh -c "$2" >"$output" 2>&1 </dev/null
}

# How many violations the last line of a detector's output speaks of; it may fail for other reasons.
violations() { tail -n 1 "$output" | sed -n 's/^[a-z]*: .* violations \([0-9]*\) .*/\1/p'; }

# Whether a detector passes without a bug; each is tried once.
is_sound() {
  key=$work/$(printf '%s' "$1" | cksum | tr ' ' _)
  (
    flock 9
    [ ! -e "$key" ] || exit
    if detect "" "$1"; then echo sound >"$key"; else echo unsound >"$key"; fi
  ) 9>"$key.lock"
  grep -qx sound "$key"
}

# Tries one detector on one bug, and says what came of it.
judge() {
  if [ -z "$2" ]; then
    echo "no detector in tests/properties/soak/planted.txt"
  elif ! is_sound "$2"; then
    echo "its detector fails without the bug: $2"
  else
    detect "$1" "$2"
    case $?-$(violations) in
      0-*) echo "not found by: $2" ;;
      1-[1-9]*) echo "found by $2" ;;
      124-*) echo "its detector took too long: $2" ;;
      *) echo "its detector failed, but not with a violation: $2" ;;
    esac
  fi
}

# Tries those of the bugs that no other worker has taken.
try_plants() {
  for plant; do
    mkdir "$work/$plant" 2>/dev/null || continue
    output=$work/$plant/output
    detectors_of "$plant" | while IFS= read -r detector; do
      printf '%-34s %s\n' "$plant" "$(judge "$plant" "$detector")"
    done | tee "$work/$plant/verdicts"
  done
}

# Most detectors use one core, so there are two workers. Unlike a background job, a pipeline ends on Ctrl-C.
{ try_plants "$@" >&3 | try_plants "$@"; } 3>&1

all=0 && found=0
rules=0 && rules_found=0
for plant; do
  detectors=$(detectors_of "$plant" | wc -l)
  finds=$(grep -c "^$plant  *found by " "$work/$plant/verdicts")
  all=$((all + detectors)) && found=$((found + finds))
  case $plant in raft_*) rules=$((rules + 1)) && rules_found=$((rules_found + (finds == detectors))) ;; esac
done
echo "raft rules $rules_found of $rules"
echo "planted: $found of $all"
[ "$all" -gt 0 ] && [ "$found" -eq "$all" ]
