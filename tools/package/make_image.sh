#!/bin/sh
# Makes a container image of the self-contained tool, without root or a container engine. The archive is an
# OCI image layout with the manifest.json that `docker load` reads.
# Usage: make_image.sh TOOL LICENCES ARCHIVE
set -eu
umask 022
tool=$1
licences=$2
archive=$3
version=$("$tool" --version | grep -oE '[0-9]+\.[0-9]+\.[0-9]+' | head -n 1)
user=65532
volume=/var/lib/peerq
socket=shm://$volume/socket # in the volume, so that everything else can be read-only

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
layout=$work/layout
image=$layout:$version

make_layer() {
  files=$work/files
  install -D "$tool" "$files/usr/bin/peerq"
  install -D -m 644 "$licences" "$files/usr/share/doc/peerq/licences.txt"
  mkdir -p "$files/etc/ssl/certs" "$files/var/lib" "$work/owned$volume"
  cp -R /usr/share/zoneinfo "$files/usr/share"
  (cd "$files/usr/share/zoneinfo" && rm -rf localtime posix right)
  # Not this machine's own bundle, which may have private authorities too.
  awk 1 /usr/share/ca-certificates/mozilla/*.crt >"$files/etc/ssl/certs/ca-certificates.crt"
  printf 'root:x:0:0::/:\npeerq:x:%s:%s::%s:\n' $user $user $volume >"$files/etc/passwd"
  printf 'root:x:0:\npeerq:x:%s:\n' $user >"$files/etc/group"
  tar -cf "$work/layer.tar" --sort=name --numeric-owner --owner=0 --group=0 -C "$files" etc usr var
  tar -rf "$work/layer.tar" --numeric-owner --owner=$user --group=$user -C "$work/owned" "${volume#/}"
}

# blob FILE DESCRIPTOR: the path of the blob that a descriptor in a JSON file refers to.
blob() { echo "$layout/blobs/$(jq -r "$2.digest" "$1" | tr : /)"; }

# store FILE: adds a blob, and prints the fields of its descriptor.
store() {
  digest=$(sha256sum "$1" | cut -d ' ' -f 1)
  cp "$1" "$layout/blobs/sha256/$digest"
  echo "{digest: \"sha256:$digest\", size: $(wc -c <"$1")}"
}

# The health check is Docker's addition to the configuration, and umoci has no option for it.
add_health_check() {
  manifest=$(blob "$layout/index.json" '.manifests[0]')
  jq -c '1000000000 as $second | .config.Healthcheck = {
    Test: ["CMD", "/usr/bin/peerq", "health", "--timeout", "5s"],
    Interval: (10 * $second), Timeout: (10 * $second), StartPeriod: (120 * $second), Retries: 3}' \
    "$(blob "$manifest" .config)" >"$work/config"
  jq -c ".config += $(store "$work/config")" "$manifest" >"$work/manifest"
  jq -c ".manifests[0] += $(store "$work/manifest")" "$layout/index.json" >"$work/index"
  mv "$work/index" "$layout/index.json"
  umoci gc --layout "$layout"
}

# Docker reads manifest.json; with containerd's image store, it takes the name from the index instead.
add_names() {
  jq -c --arg name "peerq:$version" 'def file: "blobs/" + (.digest | sub(":"; "/"));
    [{Config: (.config | file), RepoTags: [$name], Layers: (.layers | map(file))}]' \
    "$(blob "$layout/index.json" '.manifests[0]')" >"$layout/manifest.json"
  jq -c --arg name "docker.io/library/peerq:$version" \
    '.manifests[0].annotations["io.containerd.image.name"] = $name' "$layout/index.json" >"$work/index"
  mv "$work/index" "$layout/index.json"
}

make_layer
umoci init --layout "$layout"
umoci new --image "$image"
umoci raw add-layer --image "$image" "$work/layer.tar"
umoci config --image "$image" --no-history --config.user $user:$user \
  --config.volume $volume --config.workingdir $volume \
  --config.env PATH=/usr/bin --config.env "PEERQ_SERVER=$socket" \
  --config.entrypoint /usr/bin/peerq \
  --config.cmd serve --config.cmd data --config.cmd "--listen=$socket" \
  --config.label org.opencontainers.image.title=peerq \
  --config.label "org.opencontainers.image.version=$version"
add_health_check
add_names
tar -cf "$archive" --sort=name --numeric-owner --owner=0 --group=0 --mode=a+rX -C "$layout" \
  oci-layout index.json manifest.json blobs
