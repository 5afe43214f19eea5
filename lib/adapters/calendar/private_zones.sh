#!/bin/sh
# Gives zones.cpp a private copy of libstdc++'s zone database: it writes zones.o and tzdb.o to the current
# folder, with `peerq_` in front of the names that they share.
# Usage: private_zones.sh AR NM OBJCOPY LIBSTDC++.A OBJECT_OF_ZONES.CPP
#
# The shared libstdc++ has one database for the whole process, and a plugin or a Python module cannot tell it
# where the system's zones are. A schedule's time would then depend on the program that hosts the node.
set -eu
"$1" x "$4" tzdb.o
"$2" -P --defined-only tzdb.o "$5" >symbols
awk 'NF > 1 && $1 ~ /^_Z.*(6chrono|zoneinfo)/ && $1 !~ /5peerq/ && !seen[$1]++ { print $1, "peerq_" $1 }' \
  symbols >names
ios_init=_ZNSt9basic_iosIcSt11char_traitsIcEE4initEPSt15basic_streambufIcS1_E
"$3" --redefine-syms=names --redefine-sym $ios_init=peerq_init_zone_stream --strip-debug tzdb.o
"$3" --redefine-syms=names "$5" zones.o
