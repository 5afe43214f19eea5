#!/bin/sh
# One compatibility test, on a copy of an archive in golden/.
# Usage: compatibility.sh RELEASE node|cluster PROGRAM
#        compatibility.sh RELEASE backup|format PROGRAM
#        compatibility.sh RELEASE export PROGRAM TOOL CLOCK_PRELOAD
# RELEASE is first, or the name of a folder in golden/.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
case $1 in
  first) golden=$here/golden read=read ;;
  *) golden=$here/golden/$1 read=read-$1 ;;
esac
name=$2
# The second release exported no bodies of schedules, so its import is incomplete.
if [ "$1" = second ]; then import_status=7; else import_status=0; fi
shift 2

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
case $name in
  format) archive=cluster ;;
  *) archive=$name ;;
esac
tar -xzf "$golden/$archive.tar.gz" --no-same-owner

if [ "$name" = format ]; then
  # This version stores all that the release could, and must not raise the format for any of it. The upgrade
  # page lists the exception: a group that a failure parks.
  mkdir written
  (cd written && COMPATIBILITY_KEEPS_FORMAT=1 "$1" "write${read#read}" cluster)
  for peer in peer*; do cmp "$peer/FORMAT" "written/$peer/FORMAT"; done
else
  if [ "$name" = export ]; then
    status=0
    LD_PRELOAD=$3 "$2" --dir imported import export.jsonl || status=$?
    [ $status = $import_status ]
  fi
  # expected.txt is what the release printed for the same files.
  "$1" $read "$name" >actual.txt
  diff -u -F '^[a-z]' expected.txt actual.txt
fi
