#!/bin/sh
# Installs the Debian packages and the wheel into a minimal root, and uses them as a new user would. Only the
# C++ programs get g++ 16.
# Usage, as root: debian_root.sh ROOT PACKAGES
#   ROOT       a fresh root (../platforms/bare_root.sh) of the release that built the packages; it is changed
#   PACKAGES   the directory that `./run package` filled
# Needs micromamba.
set -eu

# Before any compiler is installed, so that nothing hides a missing dependency.
use_tool() {
  apt_install /check/peerq_*.deb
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

use_wheel() {
  apt_install python3-venv
  python3 -m venv /check/python
  /check/python/bin/pip install --quiet --no-index /check/peerq-*.whl
  /check/python/bin/python /check/hello.py | grep -x hello
}

use_c_library() {
  if grep -qx VERSION_CODENAME=bookworm /etc/os-release; then # for Boost 1.83
    sed -n 's/ bookworm / bookworm-backports /p' /etc/apt/sources.list >/etc/apt/sources.list.d/backports.list
    apt-get -qq update
  fi
  apt_install /check/libpeerq-dev_*.deb /check/libpeerq-c[0-9]*.deb gcc make
  cc -std=c99 c/hello.c $(pkg-config --cflags --libs peerq-c)
  ./a.out | grep -x 'received: hello'
}

use_cpp_library() {
  cd program
  cmake -B build
  cmake --build build -t app
  build/app | grep -x 'received: hello'
  c++ -std=c++20 hello.cpp $(pkg-config --cflags --libs peerq)
  ./a.out | grep -x 'received: hello'
  c++ -std=c++20 http_program.cpp $(pkg-config --cflags --libs peerq-http)
  ./a.out http.peerq | grep -x 'received: hello'
  (cd /usr/include && ls peerq/*.hpp peerq/transports/*.hpp peerq/testkit/*.hpp) | sed 's/.*/#include <&>/' |
    c++ -std=c++20 -E -x c++ $(pkg-config --cflags peerq) - >/dev/null
}

# An upgrade of the system's LMDB or libraft must not affect a node, but one of its OpenSSL must.
check_dependencies() {
  if ldd /usr/bin/peerq /usr/lib/*/libpeerq*.so | grep -E 'liblmdb|libraft|libstdc'; then exit 1; fi
  if objdump -p /usr/bin/peerq /usr/lib/*/libpeerq*.so | grep -E 'R(UN)?PATH'; then exit 1; fi
  if dpkg-query -W -f '${Depends}\n' peerq 'libpeerq*' | grep -E 'liblmdb|libraft'; then exit 1; fi
  for package in peerq libpeerq-c1; do
    for name in tzdata libsodium libssl; do dpkg-query -W -f '${Depends}' $package | grep -q $name; done
  done
  for folder in /usr/share/doc/peerq /usr/share/doc/libpeerq*; do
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

if [ "${1:-}" = --bare ]; then
  cd /check
  apt-get -qq update
  use_tool
  use_wheel
  use_c_library
  check_dependencies
  exit
fi

if [ "${1:-}" = --inside ]; then
  cd /check
  use_cpp_library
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
cp "$0" "$2"/*.deb "$2"/*.whl "$root/check"
cp "$here/installed/http_program.cpp" "$root/check/program"
sed -n '1,/^```python$/d; /^```$/q; p' "$here/../../../docs/manual/interfaces/python.md" \
  >"$root/check/hello.py"
awk -v "directory=$root/check/program" -f "$here/readme/extract.awk" "$here/../../../README.md"
awk -v "directory=$root/check/c" -f "$here/readme/extract.awk" "$here/../../../docs/manual/interfaces/c.md"
bare_root=$here/../platforms/bare_root.sh
"$bare_root" run "$root" env DEBIAN_FRONTEND=noninteractive sh /check/debian_root.sh --bare
"$bare_root" tools "$root"
"$bare_root" run "$root" env DEBIAN_FRONTEND=noninteractive sh /check/debian_root.sh --inside
