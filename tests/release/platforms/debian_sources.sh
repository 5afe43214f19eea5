#!/bin/sh
# Gets LMDB and libraft from Debian's source packages, in place of the download.
# Usage: debian_sources.sh DIR
# Leaves the folders DIR/lmdb and DIR/raft, and libraft's archive DIR/raft.tar.gz, which is the pinned one.
# Uses the Debian archive that apt is configured for, with package lists of its own. Needs no root.
set -eu
[ $# -eq 1 ] || { echo "usage: debian_sources.sh DIR" >&2; exit 2; }
mkdir -p "$1"
cd "$1"
if [ -d lmdb ] && [ -f raft.tar.gz ] && [ -d raft ]; then exit 0; fi

suite=trixie
archive=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | head -n 1)
if [ -z "$archive" ]; then
  echo "debian_sources.sh: apt knows no Debian archive; this needs Debian, after apt-get update" >&2
  exit 1
fi

apt=$(mktemp -d "$PWD/apt.XXXXXX")
trap 'rm -rf "$apt"' EXIT
mkdir -p "$apt/lists/partial" "$apt/cache" "$apt/parts"
echo "deb-src [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $archive $suite main" >"$apt/list"
private_apt() {
  apt-get -qq -o "Dir::Etc::SourceList=$apt/list" -o "Dir::Etc::SourceParts=$apt/parts" \
    -o "Dir::State::Lists=$apt/lists" -o "Dir::Cache=$apt/cache" "$@"
}
private_apt update --error-on=any
(cd "$apt" && private_apt source --download-only --only-source lmdb raft >/dev/null)

for release in lmdb_0.9.31 raft_0.22.1; do
  name=${release%_*}
  mkdir "$apt/$name"
  tar -xzf "$apt/$release.orig.tar.gz" -C "$apt/$name" --strip-components=1 --no-same-owner
  rm -rf "$name"
  mv "$apt/$name" "$name"
done
mv "$apt"/raft_*.orig.tar.gz raft.tar.gz
