#!/bin/sh
# Runs apt-get with this machine's sources but a state of its own, in which nothing is installed. It is for
# source packages: it needs no root, and changes nothing outside STATE_DIR and the current directory.
# Usage: private_apt.sh STATE_DIR APT_GET_ARGUMENTS...
# Source packages arrive in the current directory.
set -eu
mkdir -p "$1/lists/partial" "$1/archives/partial"
state=$(cd "$1" && pwd)
shift

rm -rf "$state/sources"
mkdir "$state/sources"
for file in /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources; do
  [ -f "$file" ] || continue
  sed -E "/^deb-src[[:blank:]]/d; s/^deb[[:blank:]]/deb-src /; s/^Types:.*/Types: deb-src/" "$file" \
    >"$state/sources/${file##*/}"
done

# As a file, because options on the command line could not clear the machine's hooks, which act on its cache.
cat >"$state/apt.conf" <<TEXT
#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
APT::Sandbox::User "$(id -un)";
Acquire::Languages "none";
Acquire::Retries "3";
Debug::NoLocking "true";
Dir::Cache "$state";
Dir::State "$state";
Dir::State::status "/dev/null";
Dir::Etc::SourceList "/dev/null";
Dir::Etc::SourceParts "$state/sources";
TEXT
apt_get() { apt-get -c "$state/apt.conf" -qq -y "$@" </dev/null; }
apt_get update
apt_get --download-only "$@"
