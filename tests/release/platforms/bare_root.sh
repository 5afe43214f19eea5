#!/bin/sh
# A minimal Debian system in a directory. Usage, as root:
#   bare_root.sh make ROOT SUITE ARCHIVE [PACKAGE]   makes it from a Debian archive, through apt's proxy
#   bare_root.sh run ROOT COMMAND...                 runs a command in it, with the compiler cache
#                                                    $PEERQ_ROOT_CCACHE if that is set
# All mounts and processes are in private namespaces, which end with the command. Outside them the root is a
# plain directory, so removing it cannot reach the host's files.
set -eu
PATH=$PATH:/usr/sbin:/sbin

usage() {
  echo "usage: bare_root.sh make ROOT SUITE ARCHIVE [PACKAGE] | run ROOT COMMAND..." >&2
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
  env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@"
}

[ $# -ge 3 ] || usage
if [ "$1" != --in-namespaces ]; then
  exec unshare --mount --propagation private --pid --kill-child --mount-proc "$0" --in-namespaces "$@"
fi
shift
action=$1
root=$(realpath "$2")
shift 2
case $action:$# in
  make:[23]) make_root "$@" ;;
  run:*) run_in_root "$@" ;;
  *) usage ;;
esac
