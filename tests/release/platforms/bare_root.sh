#!/bin/sh
# A minimal Debian system in a directory. Usage, as root:
#   bare_root.sh make ROOT SUITE ARCHIVE [PACKAGE]   makes it from a Debian archive, through apt's proxy
#   bare_root.sh tools ROOT                          adds g++ 16 and CMake; needs micromamba
#   bare_root.sh run ROOT COMMAND...                 runs a command in it, with the compiler cache
#                                                    $PEERQ_ROOT_CCACHE if that is set
# All mounts and processes are in private namespaces, which end with the command. Outside them the root is a
# plain directory, so removing it cannot reach the host's files.
set -eu
PATH=$PATH:/usr/sbin:/sbin

usage() {
  echo "usage: bare_root.sh make ROOT SUITE ARCHIVE [PACKAGE] | tools ROOT | run ROOT COMMAND..." >&2
  exit 2
}

make_root() {
  mkdir "$root"
  scheme=${2%%:*}
  host=$(echo "$2" | sed 's|^[^/]*//\([^/]*@\)\?||; s|[:/].*||')
  proxy=
  eval "$(apt-config shell proxy "Acquire::$scheme::Proxy" proxy "Acquire::$scheme::Proxy::$host")"
  case $proxy in
    '') ;;
    DIRECT) unset "${scheme}_proxy" ;;
    *) export "${scheme}_proxy=$proxy" ;;
  esac
  debootstrap --variant=minbase ${3:+"--include=$3"} "$1" "$root" "$2"
  proxy=$(printenv "${scheme}_proxy" || true)
  [ -z "$proxy" ] || echo "Acquire::$scheme::Proxy \"$proxy\";" >"$root/etc/apt/apt.conf.d/50proxy"
  cp /etc/hosts "$root/etc/hosts" # an installer or a container engine would write it
}

# The tools remember their path, so a link makes it valid inside the root too.
add_tools() {
  mkdir -p "$root${root%/*}"
  ln -sfnr "$root" "$root$root"
  PREFIX=$root/usr/local "$(dirname "$0")/../../../.ci/install_tools" gcc cmake
  run_in_root DEBIAN_FRONTEND=noninteractive sh -ec 'apt-get -qq update
    apt-get -qq -y -o Dpkg::Use-Pty=0 install --no-install-recommends libc6-dev binutils' >/dev/null
}

run_in_root() {
  mount --bind "$root" "$root"
  cd "$root"
  mount -t proc proc proc
  mount --rbind /sys sys
  mount --rbind /dev dev
  mount -t tmpfs tmpfs dev/shm
  if [ -n "${PEERQ_ROOT_CCACHE:-}" ]; then
    mkdir -p "$PEERQ_ROOT_CCACHE" root/.cache/ccache
    mount --bind "$PEERQ_ROOT_CCACHE" root/.cache/ccache
    set -- CCACHE_MAXSIZE=0 "$@" # only the host's limit applies to its cache
  fi
  # Not chroot, after which the kernel refuses the user namespaces that some tests make.
  pivot_root . mnt
  hash -r
  umount --lazy /mnt
  # Without exec: this shell is process 1, and collects the orphans.
  env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$@"
}

[ $# -ge 2 ] || usage
if [ "$1" != --in-namespaces ]; then
  exec unshare --mount --propagation private --pid --kill-child --mount-proc "$0" --in-namespaces "$@"
fi
shift
action=$1
root=$(realpath "$2")
shift 2
case $action:$# in
  make:[23]) make_root "$@" ;;
  tools:0) add_tools ;;
  run:[1-9]*) run_in_root "$@" ;;
  *) usage ;;
esac
