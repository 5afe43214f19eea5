#!/bin/sh
# Runs a command as root, and then gives the build trees that it wrote to back to their owner.
# Usage: sudo give_back.sh UID:GID TREES COMMAND...; TREES has one directory per line.
owner=$1
trees=$2
shift 2
trap 'echo "$trees" | xargs -d "\n" chown -R -h "$owner"' EXIT
trap 'exit 1' HUP INT TERM
"$@"
