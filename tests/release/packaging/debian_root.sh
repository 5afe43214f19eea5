#!/bin/sh
# Installs the Debian packages into a minimal root with apt, and uses them as a new user would.
# Usage, as root: debian_root.sh ROOT PACKAGES
#   ROOT       a fresh root (../platforms/bare_root.sh) of the release that built the packages; it is changed
#   PACKAGES   the directory that `./run package` filled
set -eu

# Before any compiler is installed, so that nothing hides a missing dependency.
use_tool() {
  apt_install /check/libpeerq[0-9]*.deb /check/peerq_*.deb
  peerq --version
  zcat /usr/share/man/man1/peerq.1.gz | grep -q '^\.TH'
  bash -n /usr/share/bash-completion/completions/peerq
  dpkg-query -W -f '${Conffiles}' peerq | grep -q /etc/peerq/peerq.conf

  # What systemd would do for the unit.
  unit=/usr/lib/systemd/system/peerq.service
  user=$(sed -n 's/^User=//p' $unit)
  as_user="setpriv --reuid $user --regid $user --init-groups"
  install -d -o "$user" -g "$user" "/var/lib/$(sed -n 's/^StateDirectory=//p' $unit)" \
    "/run/$(sed -n 's/^RuntimeDirectory=//p' $unit)"
  $as_user $(sed -n 's/^ExecStart=//p' $unit) &
  server=$!
  trap 'kill $server' EXIT
  until [ -S /run/peerq/socket ]; do kill -0 $server; sleep 0.1; done
  client="$as_user peerq --server shm:///run/peerq/socket"
  $client queue create zoned --window '08:00-18:00 Europe/Berlin'
  $client queue create orders
  $client send orders hello
  $client receive orders | grep -x hello
  trap - EXIT
  kill $server
  wait $server
}

use_library() {
  if grep -qx VERSION_CODENAME=bookworm /etc/os-release; then # for Boost 1.83
    sed -n 's/ bookworm / bookworm-backports /p' /etc/apt/sources.list >/etc/apt/sources.list.d/backports.list
    apt-get -qq update
  fi
  apt_install /check/libpeerq-dev_*.deb /check/libpeerq-c[0-9]*.deb g++ cmake make pkg-config
  cd /check/program
  cmake -B build
  cmake --build build -t app
  build/app | grep -x 'received: hello'
  c++ -std=c++20 hello.cpp $(pkg-config --cflags --libs peerq)
  ./a.out | grep -x 'received: hello'
  cc -std=c99 ../c/hello.c $(pkg-config --cflags --libs peerq-c)
  ./a.out | grep -x 'received: hello'
  (cd /usr/include && ls peerq/*.hpp peerq/transports/*.hpp peerq/testkit/*.hpp) | sed 's/.*/#include <&>/' |
    c++ -std=c++20 -E -x c++ $(pkg-config --cflags peerq) - >/dev/null
}

# An upgrade of the system's LMDB or libraft must not affect a node.
check_bundled() {
  if ldd /usr/bin/peerq /usr/lib/*/libpeerq*.so | grep -E 'liblmdb|libraft'; then exit 1; fi
  if dpkg-query -W -f '${Depends}\n' peerq 'libpeerq*' | grep -E 'liblmdb|libraft'; then exit 1; fi
  for folder in /usr/share/doc/libpeerq[0-9]* /usr/share/doc/libpeerq-c[0-9]*; do
    for library in lmdb raft; do test -s "$folder/licenses/$library/LICENSE"; done
  done
}

remove_packages() {
  apt-get -qq -y -o Dpkg::Use-Pty=0 purge peerq 'libpeerq*' >/dev/null
  test ! -e /usr/bin/peerq
  test ! -e /etc/peerq
  test -e /var/lib/peerq/FORMAT
}

apt_install() { apt-get -qq -y -o Dpkg::Use-Pty=0 install --no-install-recommends "$@" >/dev/null; }

if [ "${1:-}" = --inside ]; then
  apt-get -qq update
  use_tool
  use_library
  check_bundled
  remove_packages
  echo "the packages install, work and can be removed"
  exit
fi

if [ $# -ne 2 ] || [ ! -x "$1/usr/bin/apt-get" ] || [ "$1" -ef / ]; then
  echo "usage: debian_root.sh ROOT PACKAGES; ROOT is a directory made by debootstrap" >&2
  exit 2
fi
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$1" && pwd)
mkdir -p "$root/check/program" "$root/check/c"
cp "$0" "$2"/*.deb "$root/check"
awk -v "directory=$root/check/program" -f "$here/readme/extract.awk" "$here/../../../README.md"
awk -v "directory=$root/check/c" -f "$here/readme/extract.awk" "$here/../../../docs/manual/interfaces/c.md"
"$here/../platforms/bare_root.sh" run "$root" env DEBIAN_FRONTEND=noninteractive \
  sh /check/debian_root.sh --inside
