#!/bin/sh
# Runs `./run package`, unpacks the image into an empty root, and uses it there as a container engine would:
# with the image's user, environment and commands, and with only the volume writable. All traffic stays in a
# network namespace of its own.
# Usage: image.sh SOURCE_DIR WORK_DIR
# PEERQ_TEST_PACKAGES may name a directory with the packages. Nothing is built then.
# Needs umoci, jq, curl, openssl, python3, iproute2, and permission to make user namespaces.
set -eu
source_dir=$(cd "$1" && pwd)
mkdir -p "$2"
work=$(cd "$2" && pwd)
packages=$(realpath "${PEERQ_TEST_PACKAGES:-$work/packages}")
scratch=$work/scratch
root=$scratch/bundle/rootfs
volume=$root/var/lib/peerq

fail() {
  echo "image.sh: $*" >&2
  exit 1
}

blob() { echo "$scratch/layout/blobs/$(jq -r "$2.digest" "$1" | tr : /)"; }
manifest() { blob "$scratch/layout/index.json" '.manifests[0]'; }
setting() { jq -r ".config | $1" "$(blob "$(manifest)" .config)"; }

unpack() {
  rm -rf "$scratch"
  mkdir -p "$scratch/layout"
  tar -xf "$packages/peerq-image.tar" -C "$scratch/layout"
  umoci unpack --rootless --image "$scratch/layout:$(umoci list --layout "$scratch/layout")" "$scratch/bundle"
}

check_files() {
  cmp "$packages/peerq" "$root/usr/bin/peerq"
  [ -z "$(find "$root" -name '*.so*')" ] || fail "the image has shared libraries"
  [ "$(setting '.User | split(":")[0] | tonumber')" -gt 0 ] || fail "the image runs as root"
  [ "$(setting '.Volumes | keys[]')" = /var/lib/peerq ] || fail "the image has no volume"
  # Unpacking without root loses the owners, so they are read from the layer.
  tar -tvf "$(blob "$(manifest)" '.layers[0]')" --numeric-owner | awk '$2 != "0/0" { print $2, $6 }' |
    tr / : | grep -qx "$(setting .User) var:lib:peerq:" || fail "the image's user does not own the volume"
  for file in $(jq -r '.[0] | .Config, .Layers[]' "$scratch/layout/manifest.json"); do
    [ -s "$scratch/layout/$file" ] || fail "manifest.json names $file, which is missing"
  done
  for name in glibc libstdc++ openssl lmdb raft capnproto libsodium xxhash fmtlib boost \
    utfcpp prometheus-cpp cli11 nlohmann /usr/share/common-licenses/LGPL-2.1; do
    for file in "$packages/peerq-licences.txt" "$root/usr/share/doc/peerq/licences.txt"; do
      grep -q "^======== $name" "$file" || fail "$file lacks the licence of $name"
    done
  done
}

# become UNSHARE_OPTIONS COMMAND...: replaces the shell with a command in the image.
become() {
  options=$1
  shift
  user=$(setting .User)
  exec env -i $(setting '.Env[]') "$(command -v unshare)" --map-user="${user%:*}" --map-group="${user#*:}" \
    --root="$root" --wd="$(setting .WorkingDir)" $options "$@"
}
inside() { (become "" "$@"); }
peerq() { inside $(setting '.Entrypoint[]') "$@"; }
is_healthy() { inside $(setting '.Healthcheck.Test[1:][]'); }

# start_server OPTION...: the image's own command with more options, as process 1.
start_server() {
  become "--pid --kill-child" $(setting '.Entrypoint[], .Cmd[]') "$@" &
  server=$!
  peerq health --timeout 1m
  is_healthy || fail "the health check fails although the server runs"
}

stop_server() {
  kill $(cat "/proc/$server/task/$server/children")
  wait "$server" || fail "the server did not stop cleanly on SIGTERM"
  server=
}

# refused TEXT COMMAND...: the command fails, and says so with the text.
refused() {
  text=$1
  shift
  if "$@" >"$scratch/refusal" 2>&1; then fail "succeeded, but must fail: $*"; fi
  grep -F -- "$text" "$scratch/refusal" || fail "$*: expected '$text', got: $(cat "$scratch/refusal")"
}

prepare_with_default_command() {
  start_server
  peerq queue create orders
  peerq send orders "before the restart"
  (umask 077 && echo "a long password" >"$volume/password" && echo dummy-secret-of-the-test >"$volume/secret")
  peerq user add ann --new-password-file password
  peerq user grant ann orders send receive
  peerq user access-key add ann --id dummy --secret-file secret
  stop_server
  if is_healthy; then fail "the health check succeeds without a server"; fi
}

over_tls() {
  host=$1
  shift
  peerq --server "tls://$host:7401" --user ann --password-file password --timeout 5s "$@"
}

check_tls_and_names() {
  over_tls localhost --ca-file server.crt receive orders | grep -x "before the restart"
  for host in hosts.peerq.test dns.peerq.test; do
    over_tls $host --ca-file server.crt send orders "through $host"
    over_tls $host --ca-file server.crt receive orders | grep -x "through $host"
  done
  refused "cannot resolve unknown.peerq.test" over_tls unknown.peerq.test queue list
  # Without --ca-file, the root's bundle of authorities decides.
  refused certificate over_tls localhost queue list
  cat "$volume/server.crt" >>"$scratch/writable/etc/ssl/certs/ca-certificates.crt"
  over_tls localhost queue list | grep orders
}

# sqs ACTION FIELDS
sqs() {
  curl -q -sS --fail-with-body --noproxy '*' --cacert "$volume/server.crt" \
    --aws-sigv4 aws:amz:us-east-1:sqs --user "dummy:$(cat "$volume/secret")" \
    -H 'Content-Type: application/x-amz-json-1.0' -H "X-Amz-Target: AmazonSQS.$1" \
    -d "{$2}" https://127.0.0.1:9443/
}

check_sqs() {
  url=$(sqs GetQueueUrl '"QueueName": "orders"' | jq -e .QueueUrl)
  sqs SendMessage "\"QueueUrl\": $url, \"MessageBody\": \"through SQS\"" | jq -e .MessageId
  sqs ReceiveMessage "\"QueueUrl\": $url" | jq -r '.Messages[0].Body' | grep -x "through SQS"
}

# Noon in Berlin is 11:00 UTC in winter, and 10:00 in summer.
check_time_zones() {
  peerq schedule set orders winter '0 12 15 1 *' body --zone Europe/Berlin
  peerq schedule set orders summer '0 12 15 7 *' body --zone Europe/Berlin
  peerq --json schedule list orders >"$scratch/schedules"
  grep -e -01-15T11:00 "$scratch/schedules"
  grep -e -07-15T10:00 "$scratch/schedules"
}

use_image() {
  export AWS_EC2_METADATA_DISABLED=true
  server= && dns=
  trap 'kill -KILL $server $dns 2>/dev/null || true' EXIT
  ip link set lo up
  python3 -B "$source_dir/tests/release/platforms/mock_dns.py" dns.peerq.test >"$scratch/dns" &
  dns=$!
  until [ -s "$scratch/dns" ]; do kill -0 $dns && sleep 0.1; done
  echo "127.0.0.1 hosts.peerq.test" >"$root/etc/hosts"
  echo "nameserver 127.0.0.1" >"$root/etc/resolv.conf"
  # As on a distribution whose resolver is a plug-in, which the tool cannot load.
  echo "hosts: resolve [UNAVAIL=return] files" >"$root/etc/nsswitch.conf"
  openssl req -x509 -newkey ed25519 -nodes -days 1 -subj /CN=localhost -keyout "$volume/server.key" \
    -addext subjectAltName=DNS:localhost,DNS:hosts.peerq.test,DNS:dns.peerq.test,IP:127.0.0.1 \
    -out "$volume/server.crt"
  mkdir "$scratch/writable"
  mount --bind "$root" "$scratch/writable"
  mount --bind -o ro "$root" "$root"
  mount --bind "$scratch/writable/var/lib/peerq" "$volume"

  prepare_with_default_command
  start_server --listen tls://0.0.0.0:7401 --http https://0.0.0.0:9443 \
    --cert-file server.crt --cert-key-file server.key
  check_tls_and_names
  check_sqs
  check_time_zones
  stop_server
}

if [ "${3:-}" = --in-namespaces ]; then
  use_image
  exit
fi
if [ -z "${PEERQ_TEST_PACKAGES:-}" ]; then
  rm -rf "$packages"
  PEERQ_BUILD_DIR=$work/build "$source_dir/run" package "$packages"
fi
unpack
check_files
unshare --map-root-user --mount --net "$0" "$source_dir" "$work" --in-namespaces
echo "the image serves TLS and SQS, resolves host names and knows time zones"
