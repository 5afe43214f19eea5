#!/bin/sh
# Runs a program from Debian packages that were unpacked instead of installed (see unpack_programs in
# packages.sh). It is copied to their folder bin under the name of each program.
set -eu
bin=$(cd "$(dirname "$0")" && pwd -P)
usr=${bin%/*}/usr
for libraries in "$usr"/lib/*-linux-*; do
  export LD_LIBRARY_PATH="$libraries${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}"
done

case ${0##*/} in
  redis-server) exec "$usr/bin/redis-server" "$@" ;;
  nats-server) exec "$usr/sbin/nats-server" "$@" ;;
  mosquitto) exec "$usr/sbin/mosquitto" "$@" ;;
  initdb | postgres) exec "$usr"/lib/postgresql/*/bin/"${0##*/}" "$@" ;;
  rabbitmq-server) PATH=$bin:$PATH exec "$usr/lib/rabbitmq/bin/rabbitmq-server" "$@" ;;
  epmd) exec "$usr/lib/erlang/bin/epmd" "$@" ;;
  erl)
    # Debian's own script has /usr/lib/erlang built in.
    export ROOTDIR="$usr/lib/erlang" EMU=beam PROGNAME=erl
    for runtime in "$ROOTDIR"/erts-*; do export BINDIR="$runtime/bin"; done
    exec "$BINDIR/erlexec" "$@"
    ;;
esac
echo "$0: unknown program" >&2
exit 2
