#!/bin/sh
# Runs the example hello twice at once, and checks that the C++ lines with which the guide shares a directory
# are from it.
# Usage: twice_at_once.sh PROGRAM SOURCE_DIR
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

"$1" >first &
other=$!
"$1" >second
wait $other
for output in first second; do grep -x 'received: hello' $output; done

sed -n '/^## Several processes on one directory$/,/^### /p' "$2/docs/manual/guide/opening.md" |
  sed -n '/^```cpp$/,/^```$/{/^```/!p}' | grep . >lines
while read -r line; do
  grep -qF -- "$line" "$2/examples/hello.cpp" || { echo "not in hello.cpp: $line"; exit 1; }
done <lines
