#!/bin/sh
# Formats the C and C++ sources of the project, or those among the given files.
set -eu
cd "$(dirname "$0")/../.."
git ls-files -co --exclude-standard -- "$@" | grep -E '\.(hpp|ipp|cpp|c)$' | xargs -r clang-format-22 -i
