#!/bin/sh
# Cross-builds peerq for arm64, runs the unit and storage tests under qemu-user, and opens directories that
# were written on the other architecture. It leaves out the heavy tests and those that qemu cannot run. qemu
# shows neither arm64's weaker memory ordering, nor its kernels with pages of 16 KiB and 64 KiB.
# Usage: arm64.sh SOURCE_DIR WORK_DIR [STEP...]; the steps are: sysroot build directories tests
# Needs Debian on x86-64, with g++-aarch64-linux-gnu and qemu-user. For `directories`, PEERQ_NATIVE_PROGRAM is
# the absolute path of the program `compatibility` in a build for this machine.
set -eu
source_dir=$(cd "$1" && pwd)
mkdir -p "$2"
work=$(cd "$2" && pwd)
shift 2
sysroot=$work/sysroot
jobs=${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}
export CCACHE_NOHASHDIR=1 CCACHE_BASEDIR="$source_dir" QEMU_LD_PREFIX="$sysroot"

libraries() {
  echo libc6-dev liblmdb-dev libcapnp-dev libfmt-dev libxxhash-dev libsodium-dev libssl-dev libcli11-dev \
    libutfcpp-dev nlohmann-json3-dev prometheus-cpp-dev librapidcheck-dev
  if grep -qx VERSION_CODENAME=bookworm /etc/os-release; then
    printf '%s/bookworm-backports\n' libboost1.83-dev libraft-dev libcatch2-dev
  else
    echo libboost-dev libraft-dev libcatch2-dev
  fi
}

# Unpacks Debian's arm64 packages. The machine's own dpkg does not learn of the architecture.
step_sysroot() {
  [ "$(cat "$sysroot/packages" 2>/dev/null)" != "$(libraries)" ] || return 0
  rm -rf "$sysroot" "$work/apt"
  "$source_dir/tools/dev/private_apt.sh" "$work/apt" arm64 install --no-install-recommends $(libraries)
  mkdir -p "$sysroot/usr/lib"
  ln -s usr/lib "$sysroot/lib"
  for package in "$work"/apt/archives/*.deb; do
    dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink -C "$sysroot"
  done
  find "$sysroot" -type l -lname '/*' | while read -r link; do
    ln -sfnr "$sysroot$(readlink "$link")" "$link"
  done
  rm -rf "$work/apt"
  libraries >"$sysroot/packages"
}

# With no emulator configured, so the build fails if it runs anything that it has built. At -O0, the tests
# would take several times as long under qemu.
step_build() {
  cmake -G Ninja -S "$source_dir" -B "$work/arm64" --toolchain "$source_dir/cmake/aarch64-linux-gnu.cmake" \
    "-DCMAKE_SYSROOT=$sysroot" -DCMAKE_BUILD_TYPE=Debug -DCMAKE_CXX_FLAGS_DEBUG=-O1 -DPEERQ_WITH_HTTP=ON \
    -DPEERQ_DOWNLOAD=OFF -DPEERQ_BUILD_EXAMPLES=OFF -DPEERQ_BUILD_BENCHMARKS=OFF \
    "-DCMAKE_PROJECT_peerq_INCLUDE=$source_dir/tests/release/platforms/arm64_storage.cmake"
  cmake --build "$work/arm64" -j "$jobs" -t peerq_unit peerq_conformance peerq_storage_tests tools/all \
    compatibility
  qemu-aarch64 "$work/arm64/bin/peerq" --version
  # Where binfmt_misc knows qemu, a build that ran the tool would not have failed.
  test ! -e "$work/arm64/tools/pages/peerq.1"
}

# run_tests PROGRAM [TEST_SPEC...]: runs the tests in shards, on all cores.
# qemu keeps a record of every page that was ever mapped, so LMDB's large maps would exhaust the memory. With
# -R, the program has a small address space, whose pages are used again.
run_tests() {
  shards=16
  seq 0 $((shards - 1)) |
    xargs -n 1 -P "$jobs" qemu-aarch64 -R 16G "$@" '~[heavy]' --order decl --shard-count $shards --shard-index
}

step_tests() {
  cd "$work/arm64"
  # These depend on system calls that qemu does not imitate exactly: brk, recvmsg and madvise.
  set -- '~a shrink trims the heap only if asked to*' '~a listener that sends more descriptors than*' \
    '~a child has its own process id*'
  # These need more address space than qemu is given.
  set -- "$@" '~the maps of 64 replicas fit*' '~a spread replica returns its disk space*'
  run_tests bin/peerq_unit "$@"
  run_tests bin/peerq_conformance
  run_tests bin/peerq_storage_tests
}

# run_on ARCHITECTURE DIRECTORY ARGUMENTS...: the program of tests/release/compatibility.
# Here a resource limit keeps the maps small. With -R, qemu searches page by page for room for each map, which
# holds up the other threads for seconds, and the cluster loses its leader.
run_on() (
  architecture=$1
  cd "$2"
  shift 2
  case $architecture in
    x86_64) "$PEERQ_NATIVE_PROGRAM" "$@" ;;
    arm64) prlimit --as=$((16 << 30)) qemu-aarch64 "$work/arm64/bin/compatibility" "$@" ;;
  esac
)

# cross_read WRITER READER NAME: both architectures read a copy of what one wrote, and print the same.
cross_read() {
  for side in "$1" "$2"; do
    cp -pR "$written" "$written.$side"
    run_on "$side" "$written.$side" read-second "$3" >"$written.$side.txt"
    rm -r "$written.$side"
  done
  diff -u "$written.$1.txt" "$written.$2.txt"
  grep -q '^damaged places after closing 0$' "$written.$2.txt"
  echo "$3: written on $1, opens on $2 ($(wc -l <"$written.$2.txt") lines of content are the same)"
}

# The directories hold every kind of state, half of it in a checkpoint and half only in the journal.
step_directories() {
  data=$(mktemp -d) # the path of a socket must be short
  trap 'rm -rf "$data"' EXIT
  for direction in "x86_64 arm64" "arm64 x86_64"; do
    for name in node cluster; do
      written=$data/${direction% *}-$name
      mkdir "$written"
      run_on "${direction% *}" "$written" write-second $name
      cross_read $direction $name
      [ $name != node ] || cross_read $direction backup
    done
  done
}

[ $# -gt 0 ] || set -- sysroot build directories tests
for step in "$@"; do "step_$step"; done
