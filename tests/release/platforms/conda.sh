#!/bin/sh
# ./run test --full passes in an environment made from environment.yml, and uses nothing of the system's
# libraries. The environment has the newest compiler and libraries of conda-forge.
# Usage: conda.sh SOURCE_DIR WORK_DIR [FILTER]; needs micromamba, and Debian for the sources of libraft.
. "$(dirname "$0")/toolchain.sh"

conda_environment -f "$source_dir/environment.yml"
"$source_dir/tests/release/platforms/debian_sources.sh" "$work/sources"
export PEERQ_RAFT_SOURCE="$work/sources/raft" PEERQ_LMDB_SOURCE="$work/sources/lmdb"
export PEERQ_BUILD_DIR="$work/build"
in_environment "$source_dir/run" test --full ${3:+"$3"}

if grep -E '^[^/#].*:(FILE)?PATH=/(usr/)?(include|lib|share)' "$work/build/dev/CMakeCache.txt" |
  grep -v '^CMAKE_INSTALL_'; then
  echo "conda.sh: these were taken from the system, not from the environment" >&2
  exit 1
fi
