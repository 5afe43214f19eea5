#!/bin/sh
# The manual and the examples of the last release, with the scripts that ran them in that release.
# Usage: sources.sh unpack DIRECTORY   put them into a new directory, with corrections.patch applied
#        sources.sh save DIRECTORY     write all corrections in that directory to corrections.patch
#        sources.sh freeze COMMIT      write sources.tar.gz for a new release, and empty corrections.patch
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../../.." && pwd)
case $#:${1:-} in
  2:unpack)
    mkdir "$2"
    cd "$2"
    tar -xzf "$here/sources.tar.gz" --no-same-owner
    git init -q
    git add -f .
    [ ! -s "$here/corrections.patch" ] || git apply "$here/corrections.patch"
    ln -s "$root/lib" lib # the scripts find the current Python package there
    ;;
  2:save)
    changes=$(git -C "$2" --git-dir=.git diff-files -p)
    # Without the hashes of the files, two branches can each add a correction.
    printf '%s\n' "$changes" | sed '/^index /d; /^$/d' >"$here/corrections.patch"
    ;;
  2:freeze)
    git -C "$root" archive -9 -o "$here/sources.tar.gz" "$2" README.md docs/manual examples \
      ':(glob)include/peerq/*.hpp' tests/project/docs tests/release/packaging/readme/extract.awk \
      tests/harness/rig.py tests/interfaces/python/support.py tests/interfaces/python/celery_project.py \
      tests/interfaces/python/test_celery.py 'tests/interfaces/python/test_*manual.py' \
      tests/interfaces/python/test_worker_examples.py tests/interfaces/clients/harness.py \
      tests/interfaces/clients/test_readme.py
    : >"$here/corrections.patch"
    ;;
  *) echo "usage: sources.sh unpack DIRECTORY | save DIRECTORY | freeze COMMIT" >&2 && exit 2 ;;
esac
