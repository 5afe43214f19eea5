#!/bin/sh
# Generates the API reference into DIRECTORY/html and DIRECTORY/xml.
# Usage: generate.sh DIRECTORY [SETTING...], where a setting overrides one of the Doxyfile.
set -eu
[ $# -ge 1 ] || { echo "usage: generate.sh DIRECTORY [SETTING...]" >&2; exit 2; }
mkdir -p "$1"
output=$(cd "$1" && pwd)
shift
cd "$(dirname "$0")/../.."

version=$(sed -n 's/^#define PEERQ_VERSION_[A-Z]* \([0-9][0-9]*\)$/\1/p' include/peerq/version.hpp |
  paste -s -d .)
rm -rf "$output/html" "$output/xml"
{
  cat docs/api/Doxyfile
  printf '%s\n' "PROJECT_NUMBER = $version" "OUTPUT_DIRECTORY = \"$output\"" "$@"
} | doxygen -
