#!/bin/sh
# Tries every planted bug: each must be found by each of its detectors, as a violation that it counts in its
# last line, and the detector must pass without it (tests/soak/planted.txt).
# Usage: planted.sh ROOT BIN_DIR PLANT...; ends "planted: FOUND of ALL", finds and lines of the table, exit
# status 0 if that is all of them.
set -u
table=$1/tests/soak/planted.txt
bin_dir=$2
shift 2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# One on each line; an empty one if there is none.
detectors_of() { sed -n "s/^$1  *//p" "$table" | grep . || echo; }

# Runs a detector in the directory of the programs; at most ten minutes.
detect() {
  cd "$bin_dir" && PATH="$bin_dir:$PATH" PEERQ_PLANT=$1 timeout 600 sh -c "$2" >"$work/output" 2>&1 </dev/null
}

# How many violations the last line of a detector's output speaks of; it may fail for other reasons.
violations() { tail -n 1 "$work/output" | sed -n 's/^[a-z]*: .* violations \([0-9]*\) .*/\1/p'; }

# Whether a detector passes without a bug; each is tried once.
is_sound() {
  key=$work/$(printf '%s' "$1" | cksum | tr ' ' _)
  if [ ! -e "$key" ]; then
    if detect "" "$1"; then echo sound >"$key"; else echo unsound >"$key"; fi
  fi
  grep -qx sound "$key"
}

# Tries one detector on one bug, and says what came of it.
judge() {
  if [ -z "$2" ]; then
    echo "no detector in tests/soak/planted.txt"
  elif ! is_sound "$2"; then
    echo "its detector fails without the bug: $2"
  else
    detect "$1" "$2"
    case $?-$(violations) in
      0-*) echo "not found by: $2" ;;
      1-[1-9]*) echo found ;;
      124-*) echo "its detector took too long: $2" ;;
      *) echo "its detector failed, but not with a violation: $2" ;;
    esac
  fi
}

all=0 && found=0
rules=0 && rules_found=0
for plant; do
  detectors_of "$plant" >"$work/detectors"
  by_all=1
  while IFS= read -r detector; do
    verdict=$(judge "$plant" "$detector")
    one=0
    [ "$verdict" != found ] || one=1
    all=$((all + 1)) && found=$((found + one)) && by_all=$((by_all * one))
    [ $one = 0 ] || verdict="found by $detector"
    printf '%-34s %s\n' "$plant" "$verdict"
  done <"$work/detectors"
  case $plant in raft_*) rules=$((rules + 1)) && rules_found=$((rules_found + by_all)) ;; esac
done
echo "raft rules $rules_found of $rules"
echo "planted: $found of $all"
[ "$all" -gt 0 ] && [ "$found" -eq "$all" ]
