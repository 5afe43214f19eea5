#!/bin/sh
# Fails if a library of peerq has a symbol that the linker could mix with one of the application's.
# Usage: symbols.sh LIBRARY...
#
# A shared library may export only names of peerq. An archive may also define inline functions of the standard
# library and of the libraries that the application links together with it, such as Cap'n Proto. What is
# compiled into peerq must have private names, and no library may need a compiled Boost, fmt or xxHash.
set -eu
[ $# -gt 0 ] || { echo "usage: symbols.sh LIBRARY..." >&2; exit 2; }
symbols=$(mktemp)
trap 'rm -f "$symbols" "$symbols.foreign"' EXIT

foreign() {
  awk -v "shared=$1" '
    NF < 2 || /:$/ { next }
    { name = $1; sub(/^DW\.ref\./, "", name) }
    name ~ /5boost|3fmt|8nlohmann|^_ZN4utf8|^(boost_|asio_|XXH)/ { print name; next }
    $2 ~ /^[Uvw]$/ || name ~ /peerq/ { next }
    shared { if (name !~ /^(_init|_fini|_edata|_end|__bss_start)$/) print name; next }
    # Names with C linkage: those of the compiler, and of lib/adapters/replication/raft_engine.h.
    name !~ /^_Z/ { if (name !~ /^(__|raft_engine_)/) print name; next }
    # The outermost name is not std, which is mangled without a length.
    name ~ /^_Z[A-Z]*[0-9]/ && name !~ /^_Z[A-Z]*([0-9]+__|2kj|5capnp|10prometheus)/ { print name }
  ' "$symbols"
}

status=0
for library in "$@"; do
  case $library in
    *.a) shared=0 && "${NM:-nm}" -P -g --quiet "$library" >"$symbols" ;;
    *) shared=1 && "${NM:-nm}" -P -D "$library" >"$symbols" ;;
  esac
  foreign $shared | sort -u >"$symbols.foreign"
  if ! grep -q '^[^ ]*5peerq[^ ]* T ' "$symbols"; then
    echo "$library: defines no function of peerq"
    status=1
  elif [ -s "$symbols.foreign" ]; then
    echo "$library: $(wc -l <"$symbols.foreign") symbols of dependencies have their own names, such as:"
    head -n 20 "$symbols.foreign" | c++filt | cut -c 1-200 | sed 's/^/  /'
    status=1
  else
    echo "$library: no symbol of a dependency"
  fi
done
exit $status
