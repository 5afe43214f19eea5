# ./run package; sourced by run. Every kind of package is linked from the objects of one build, which has LMDB
# and libraft compiled in. It downloads Debian's sources of those two, and of Cap'n Proto and prometheus-cpp.

package_kinds="archive debs tool image wheel"

# configure_bundled PRESET: from now on, the preset's tree has the LMDB and libraft of the packages. Their
# sources come from apt's Debian archive. Without one, CMake downloads them from their authors.
configure_bundled() (
  mkdir -p "$builds"
  pinned=$(cd "$builds" && pwd)/pinned_sources
  if [ -z "${PEERQ_LMDB_SOURCE:-}" ] || [ -z "${PEERQ_RAFT_SOURCE:-}" ]; then
    if [ -n "$(apt-get indextargets 'Origin: Debian' 'Label: Debian')" ]; then
      logged "$pinned.log" flock "$pinned.lock" "$root/tests/release/platforms/debian_sources.sh" "$pinned"
      export PEERQ_LMDB_SOURCE="${PEERQ_LMDB_SOURCE:-$pinned/lmdb}"
      export PEERQ_RAFT_SOURCE="${PEERQ_RAFT_SOURCE:-$pinned/raft.tar.gz}"
    fi
  fi
  configure "$1"
  tree=$(tree_of "$1")
  logged "$tree.configure.log" flock "$tree.lock" cmake -S "$root" -B "$tree" \
    -DPEERQ_BUNDLE_LMDB=ON "-DPEERQ_LMDB_SOURCE=${PEERQ_LMDB_SOURCE:-}" \
    -DPEERQ_BUNDLE_RAFT=ON "-DPEERQ_RAFT_SOURCE=${PEERQ_RAFT_SOURCE:-}"
)

# unpack_debian_sources DIRECTORY PACKAGE...: puts the source of each installed package in DIRECTORY/PACKAGE.
unpack_debian_sources() (
  directory=$1
  shift
  wanted=$(dpkg-query -W -f '${source:Package}=${source:Version} ' "$@")
  [ "$(cat "$directory/versions" 2>/dev/null)" != "$wanted" ] || exit 0
  echo "run: downloading the sources of $wanted" >&2
  rm -rf "$directory"
  mkdir -p "$directory/download"
  cd "$directory/download"
  logged "$directory.log" "$root/tools/dev/private_apt.sh" apt source $wanted
  for package in "$@"; do
    logged "$directory.log" dpkg-source -x "$(dpkg-query -W -f '${source:Package}' "$package")"_*.dsc \
      "../$package"
  done
  cd ..
  rm -rf download
  find . -type f -exec touch {} + # newer than the objects of an earlier version
  echo "$wanted" >versions
)

# linked_packages TREE MAP...: the Debian packages whose headers or static libraries went into the files
# that have these linker maps.
linked_packages() {
  { ninja -C "$1" -t deps && shift && cat "$@"; } |
    grep -oE '/usr/include/[^ ]+|/(usr/)?lib/[^ :(]+\.a\b' | sort -u | xargs realpath -q | sort -u |
    xargs dpkg-query -S 2>/dev/null | sed -n 's/^\([^ :,]*\)[:,].*/\1/p' | sort -u
}

# licence_texts TREE PACKAGE...: the licences of peerq and of what it bundles, the packages' copyright files,
# and the texts that those refer to.
licence_texts() {
  heading() { printf '\n======== %s ========\n\n' "$*"; }
  heading peerq
  cat "$root/LICENSE"
  for text in "$1"/bundled/licenses/*/*; do
    [ -f "$text" ] || continue
    library=$(basename "${text%/*}")
    release=$(grep -rhE --include="$library.h" '^#define \w+_VERSION_(MAJOR|MINOR|PATCH|RELEASE)\s' \
      "$1/bundled/$library" | awk '{ print $3 }' | paste -sd .)
    heading "$library $release, ${text##*/}"
    cat "$text"
  done
  heading "libstdc++ $("${CXX:-c++}" -dumpfullversion)"
  echo "Copyright Free Software Foundation, Inc. Under the GPL 3, with the GCC Runtime Library Exception 3.1."
  shift
  notices=$(dpkg-query -W -f '${source:Package} ${source:Version} /usr/share/doc/${Package}/copyright\n' \
    "$@" | sort -u -k 1,1)
  echo "$notices" | while read -r name version notice; do
    heading "$name, from Debian's source package of version $version"
    cat "$notice"
  done
  for text in /usr/share/common-licenses/*; do
    # libraft's licence refers to the GPL.
    [ "${text##*/}" = GPL-3 ] || grep -qwF "$text" $(echo "$notices" | cut -d ' ' -f 3) || continue
    heading "$text"
    cat "$text"
  done
}

# Each package_KIND takes what is built in $tree, works in $staging, and leaves its results in $made.
package_archive() {
  name=peerq-$(sed -n 's/^CMAKE_PROJECT_VERSION:STATIC=//p' "$tree/CMakeCache.txt")-linux-$(uname -m)
  logged "$tree.archive.log" env -u DESTDIR cmake --install "$tree/tools/package" --prefix "$staging/$name"
  licence_texts "$tree" $(linked_packages "$tree" "$tree"/tools/package/archive_*.map) \
    >"$staging/$name/share/doc/peerq/licences.txt"
  tar -czf "$made/$name.tar.gz" --sort=name --numeric-owner --owner=0 --group=0 -C "$staging" "$name"
}

package_debs() {
  logged "$tree.cpack.log" cpack --config "$tree/CPackConfig.cmake" -B "$staging"
  mv "$staging"/*.deb "$made"
}

# tool_licences PACKAGE...: the licences of the statically linked tool, and of further Debian packages.
tool_licences() {
  licence_texts "$tree" $(linked_packages "$tree" "$tree/tools/package/peerq_static.map") "$@"
}

package_tool() {
  install "$tree/bin/peerq_static" "$made/peerq"
  tool_licences >"$made/peerq-licences.txt"
}

package_image() {
  tool_licences tzdata ca-certificates >"$staging/image-licences.txt"
  logged "$tree.image.log" "$root/tools/package/make_image.sh" "$tree/bin/peerq_static" \
    "$staging/image-licences.txt" "$made/peerq-image.tar"
}

package_wheel() {
  licence_texts "$tree" $(linked_packages "$tree" "$tree/tools/package/archive_peerq_c.map") \
    >"$staging/wheel-licences.txt"
  logged "$tree.wheel.log" /usr/bin/python3 -B "$root/tools/package/python_wheel.py" \
    "$tree/tools/package/libpeerq_c.so.1" "$staging/wheel-licences.txt" "$made"
}

# build_for_packages KIND...: all downloads come first, so that none fails after the long compilation.
build_for_packages() {
  targets= && groups=
  for kind in "$@"; do
    case $kind in
      archive) targets="$targets peerq_archive" ;;
      debs) targets="$targets all" ;;
      tool) targets="$targets peerq_static" ;;
      image) targets="$targets peerq_static" groups=image ;;
      wheel) targets="$targets archive_peerq_c" ;;
    esac
  done
  need build package linked_in $groups
  configure_bundled package
  unpack_debian_sources "$(cd "$(tree_of package)" && pwd)/debian_sources" libcapnp-dev prometheus-cpp-dev
  build package $(printf '%s\n' $targets | sort -u)
}

# make_packages DIRECTORY KIND...
make_packages() (
  destination=${1%/}
  shift
  tree=$(cd "$(tree_of package)" && pwd)
  exec 9>"$tree.lock"
  flock 9
  umask 022 # directories in a package get the modes with which CMake creates them
  staging=$tree/staging
  made=$tree/packages
  rm -rf "$staging" "$made"
  mkdir "$staging" "$made"
  for kind in "$@"; do "package_$kind"; done
  for file in "$made"/*; do
    cp -fT "$file" "$destination/${file##*/}"
    echo "$destination/${file##*/}"
  done
)

run_package() {
  destination= && kinds=
  while [ $# -gt 0 ]; do
    case $1 in
      --only)
        [ -z "$kinds" ] || wrong_usage "package takes --only once"
        kinds=$(printf '%s\n' $package_kinds | grep -xF -- "${2:-}") ||
          wrong_usage "package: --only needs one of: $package_kinds"
        shift
        ;;
      -*) wrong_usage "package: unknown $1" ;;
      *)
        [ -z "$destination" ] || wrong_usage "package takes one directory, and got $destination and $1"
        destination=$1
        ;;
    esac
    shift
  done
  [ -n "$destination" ] || wrong_usage "package needs the directory for the packages"
  [ -z "$plant" ] || wrong_usage "planted bugs are never packaged"
  if ! command -v dpkg-query >/dev/null; then
    echo "run: package needs Debian or one of its derivatives; its results are made of their packages" >&2
    exit 1
  fi
  mkdir -p "$destination"
  build_for_packages ${kinds:-$package_kinds}
  make_packages "$destination" ${kinds:-$package_kinds}
}
