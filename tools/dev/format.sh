#!/bin/sh
# Formats every source file of the project, or the given files.
set -eu
cd "$(dirname "$0")/../.."
if [ $# -gt 0 ]; then
  clang-format-22 -i "$@"
else
  git ls-files -co --exclude-standard -- '*.hpp' '*.ipp' '*.cpp' '*.c' | xargs clang-format-22 -i
fi
