#!/bin/sh
# Unpacks the archive in a minimal root, and uses it as a new user would: the tool and the C library with only
# Debian's libraries, and then the C++ libraries with g++ 16 and with Debian's clang 22.
# Usage, as root: archive_root.sh ROOT ARCHIVE
#   ROOT      a root (../platforms/bare_root.sh) without peerq; it is changed
#   ARCHIVE   the peerq-VERSION-linux-ARCH.tar.gz of `./run package`
# Needs iproute2, and micromamba, which gets the tools and other versions of fmt, OpenSSL and LMDB.
set -eu
limit_seconds=60
programs=0

fail() {
  echo "archive_root.sh: $*" >&2
  exit 1
}

# prints LINE COMMAND...: the command succeeds, and prints that line.
prints() {
  line=$1
  shift
  timeout 60 "$@" >output || fail "$* ended with status $?"
  grep -xF "$line" output || fail "$* did not print: $line"
}

# compile NAME MODULE [ARGUMENT...]: the README's command.
compile() {
  name=$1 && module=$2
  shift 2
  c++ -std=c++20 "$name.cpp" -o "$name" $(pkg-config --cflags --libs "$module") "$@"
  programs=$((programs + 1))
}

# await LINE FILE...
await() {
  timeout 60 sh -c 'until grep -hsx "$0" "$@"; do sleep 0.1; done' "$@" || fail "no instance printed: $1"
}

use_prefix() {
  prefix=$1
  export PATH="$prefix/bin:$PATH" PKG_CONFIG_PATH="$prefix/lib/pkgconfig" CMAKE_PREFIX_PATH="$prefix"
}

run_cluster() {
  peerq cluster credentials cluster.pem 127.0.0.1 # the host is for own_libraries
  https=https://127.0.0.1:0
  a=tls://127.0.0.1:7401 b=tls://127.0.0.1:7402 c=tls://127.0.0.1:7403
  ./instance a.peerq $https $a $a $b $c >a.log & pid_a=$!
  ./instance b.peerq $https $b $a $b $c >b.log & pid_b=$!
  ./instance c.peerq $https $c $a $b $c >c.log & pid_c=$!
  for log in a.log b.log c.log; do await started $log; done
  kill -9 $pid_a
  peerq --server $b --credentials-file cluster.pem send jobs invoice
  await 'processed invoice' b.log c.log
  kill $pid_b $pid_c
  for pid in $pid_b $pid_c; do wait $pid; done
}

run_without_new_runtime() {
  if grep -qaF GLIBCXX_3.4.35 /usr/lib/*/libstdc++.so.6; then fail "this root has libstdc++ 16"; fi
  peerq --dir tool.peerq queue create zoned --window '08:00-18:00 Europe/Berlin'
  peerq --dir tool.peerq queue create orders
  peerq --dir tool.peerq send orders hello
  prints hello peerq --dir tool.peerq receive orders
  # This configuration would leave peerq's OpenSSL without any algorithm.
  printf 'openssl_conf = a\n[a]\nalg_section = b\n[b]\ndefault_properties = fips=yes\n' >fips.cnf
  OPENSSL_CONF=$PWD/fips.cnf peerq cluster credentials another.pem 127.0.0.1
  cc -std=c99 c/hello.c -o hello_c $(pkg-config --cflags --libs peerq-c)
  prints 'received: hello' ./hello_c
}

# The options are those of docs/manual/start/installing.md.
run_with_clang() {
  gcc=$(dirname "$(c++ -print-libgcc-file-name)")
  clang++-22 "--gcc-install-dir=$gcc" "-Wl,-rpath,$gcc" -std=c++20 hello.cpp -o hello_clang \
    $(pkg-config --cflags --libs peerq)
  prints 'received: hello' ./hello_clang
  programs=$((programs + 1))
}

run_readme() {
  for program in hello words; do compile $program peerq; done
  compile instance "peerq-http peerq"
  prints 'received: hello' ./hello
  prints '800 words' ./words
  run_cluster
}

run_with_own_libraries() {
  # Where Fedora keeps its authorities, and Debian's OpenSSL would not look.
  install -D cluster.public.pem /etc/pki/tls/certs/ca-bundle.crt
  compile own_libraries "peerq peerq-http" -Iother/include -Lother/lib "-Wl,-rpath,$PWD/other/lib" \
    -lfmt -lssl -lcrypto -llmdb
  prints 'received at exit: hello' ./own_libraries
  for library in fmtlib openssl lmdb; do
    own=$(sed -n "s/^$library //p" output | grep .)
    bundled=$(grep -m 1 "^======== $library" "$prefix/share/doc/peerq/licences.txt" |
      grep -oE ' [0-9]+\.[0-9]+\.[0-9]+')
    echo "$library: the program has $own, and peerq has$bundled"
    [ " $own" != "$bundled" ] || fail "the versions of $library do not differ"
  done
}

# within_limit FUNCTION: sets $seconds.
within_limit() {
  start=$(date +%s)
  "$1"
  seconds=$(($(date +%s) - start))
  echo "$1: $seconds s"
  [ $seconds -le $limit_seconds ] || fail "$1 took more than $limit_seconds s"
}

# A library may take from outside only names of peerq and of the runtimes, whose names have versions.
check_symbols() {
  for file in "$prefix"/lib/*.so "$prefix/bin/peerq"; do
    if objdump -p "$file" | grep NEEDED | grep -vE ' (libpeerq|lib(c|m|gcc_s|stdc\+\+)\.so|ld-linux)'; then
      fail "$file needs these libraries"
    fi
    if nm -Du "$file" | grep -vE '5peerq|@(GLIBC|GLIBCXX|CXXABI|GCC)_| (_ITM_.*|__gmon_start__)$' |
      grep -vE ' w (__tsan_|Annotate|_ZGTt)'; then
      fail "$file would take these names from the program"
    fi
  done
  if objdump -p "$prefix/lib/libpeerq_c.so" "$prefix/bin/peerq" | grep -E 'NEEDED +lib(stdc|peerq)'; then
    fail "the tool or the C library needs these libraries"
  fi
  if objdump -p "$prefix"/lib/*.so "$prefix/bin/peerq" | grep -E 'R(UN)?PATH' | grep -v ' $ORIGIN$'; then
    fail "the archive names these paths of the machine that built it"
  fi
  nm -DP --defined-only "$prefix"/lib/*.so | grep ' ' >exported
  if grep -vE '5peerq|^(peerq_[a-z0-9_]*@+)?PEERQ_C_' exported ||
    grep -E '^_Z[A-Z]*(3fmt|2kj|5capnp|10prometheus)' exported; then
    fail "the libraries export these names of their dependencies"
  fi
}

check_files() {
  for name in peerq lmdb raft openssl capnproto libsodium xxhash fmtlib boost \
    utfcpp prometheus-cpp cli11 nlohmann /usr/share/common-licenses/GPL-3; do
    grep -q "^======== $name" "$prefix/share/doc/peerq/licences.txt" || fail "no licence of $name"
  done
  peerq man | cmp - "$prefix/share/man/man1/peerq.1"
  # Only two headers need another library, which is the program's own.
  (cd "$prefix/include" && find peerq -name '*.hpp') | grep -vxE 'peerq/(asio|fmt).hpp' |
    sed 's/.*/#include <&>/' | c++ -std=c++20 -E -x c++ $(pkg-config --cflags peerq) - >/dev/null
}

run_other_parts() {
  compile http_program peerq-http
  prints 'received: hello' ./http_program http.peerq
  compile testkit_program peerq-testkit
  prints 'received: hello' ./testkit_program testkit.peerq
}

run_moved_with_cmake() {
  mv "$prefix" 'another place'
  use_prefix "$PWD/another place"
  ln -s "$prefix/bin/peerq" linked_tool
  ./linked_tool --version
  for project in . c; do
    cmake -S $project -B $project/build
    cmake --build $project/build
    programs=$((programs + 1))
  done
  prints 'received: hello' build/app
  prints 'received: hello' c/build/hello
}

apt_install() {
  apt-get -qq update
  apt-get -qq -y -o Dpkg::Use-Pty=0 install --no-install-recommends "$@" >/dev/null
}

if [ "${1:-}" = --bare ]; then
  cd /archive
  apt_install gcc libc6-dev make pkg-config tzdata
  tar -xzf peerq-*.tar.gz
  use_prefix "$PWD/$(basename peerq-*.tar.gz .tar.gz)"
  run_without_new_runtime
  # Debian 12 has clang 22 among its security updates.
  sed -nE 's|^(deb [^ ]+[^/])/? bookworm |\1-security bookworm-security |p' /etc/apt/sources.list \
    >/etc/apt/sources.list.d/security.list
  apt_install clang-22
  exit
fi

if [ "${1:-}" = --inside ]; then
  cd /archive
  use_prefix "$PWD/$(basename peerq-*.tar.gz .tar.gz)"
  within_limit run_readme
  readme_seconds=$seconds
  run_with_clang
  within_limit run_with_own_libraries
  check_symbols
  check_files
  run_other_parts
  run_moved_with_cmake
  echo "archive: programs $programs readme_seconds $readme_seconds"
  exit
fi

if [ $# -ne 2 ] || [ ! -x "$1/usr/bin/apt-get" ] || [ "$1" -ef / ] || [ ! -f "$2" ]; then
  echo "usage: archive_root.sh ROOT ARCHIVE; ROOT is a directory made by debootstrap" >&2
  exit 2
fi
command -v micromamba >/dev/null || fail "micromamba is not installed"
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$1" && pwd)
work=$root/archive
bare_root=$here/../platforms/bare_root.sh
rm -rf "$work"
mkdir -p "$work/c"
cp "$0" "$2" "$here/archive/own_libraries.cpp" "$here/installed/http_program.cpp" \
  "$here/installed/testkit_program.cpp" "$work"
for page in README.md docs/manual/guide/threads.md docs/manual/guide/service.md; do
  awk -v "directory=$work" -f "$here/readme/extract.awk" "$here/../../../$page"
done
awk -v "directory=$work/c" -f "$here/readme/extract.awk" "$here/../../../docs/manual/interfaces/c.md"
# Without their dependencies, which would replace the root's C++ runtime.
micromamba create -q -y -p "$work/other" --no-deps --override-channels -c conda-forge fmt openssl lmdb
"$bare_root" run "$root" env DEBIAN_FRONTEND=noninteractive sh /archive/archive_root.sh --bare
"$bare_root" tools "$root"
# The cluster has fixed ports, so it gets a network of its own.
PATH=$PATH:/usr/sbin:/sbin unshare --net sh -ec 'ip link set lo up && exec "$@"' - \
  "$bare_root" run "$root" sh /archive/archive_root.sh --inside
