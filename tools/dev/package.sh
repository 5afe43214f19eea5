# ./run package; sourced by run. It makes the Debian packages, the self-contained tool with its licences, an
# OCI image of that tool, and the Python wheel.

c_library=lib/bindings/c/libpeerq_c.so.1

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
  logged "$directory.log" "$root/tools/dev/private_apt.sh" apt source source $wanted
  for package in "$@"; do
    logged "$directory.log" dpkg-source -x "$(dpkg-query -W -f '${source:Package}' "$package")"_*.dsc \
      "../$package"
  done
  cd ..
  rm -rf download
  find . -type f -exec touch {} + # newer than the objects of an earlier version
  echo "$wanted" >versions
)

# The Debian packages that own the files on the standard input.
owning_packages() {
  sort -u | xargs dpkg-query -S 2>/dev/null | sed -n 's/^\([^ :,]*\)[:,].*/\1/p' | sort -u
}

# linked_packages TREE: the Debian packages whose headers or archives went into the self-contained tool.
linked_packages() {
  { ninja -C "$1" -t deps && cat "$1/peerq_static.map"; } |
    grep -oE '/usr/include/[^ ]+|/(usr/)?lib/[^ :(]+\.a\b' | sort -u | xargs realpath -q | owning_packages
}

# wheel_packages TREE: the Debian packages whose headers or libraries went into the C library.
wheel_packages() {
  {
    ninja -C "$1" -t inputs peerq_c | grep '\.o$' | xargs ninja -C "$1" -t deps |
      grep -oE '/usr/include/[^ ]+' | sort -u | xargs realpath -q
    # The package database has some libraries below /lib, and others below /usr/lib.
    ldd "$1/$c_library" | awk '$3 ~ /^\// { print $3 }' | xargs realpath | sed 's|^/usr|*|'
  } | owning_packages
}

# licence_texts TREE PACKAGE...: the licences of peerq and of what it bundles, the packages' copyright files,
# and the texts that those refer to.
licence_texts() {
  heading() { printf '\n======== %s ========\n\n' "$*"; }
  heading peerq
  cat "$root/LICENSE"
  for text in "$1"/bundled/licenses/*/*; do
    [ -f "$text" ] || continue
    heading "${text#"$1"/bundled/licenses/}"
    cat "$text"
  done
  shift
  notices=$(dpkg-query -W -f '${source:Package} ${source:Version} /usr/share/doc/${Package}/copyright\n' \
    "$@" | sort -u -k 1,1)
  echo "$notices" | while read -r name version notice; do
    heading "$name, from Debian's source package of version $version"
    cat "$notice"
  done
  for text in /usr/share/common-licenses/*; do
    grep -qwF "$text" $(echo "$notices" | cut -d ' ' -f 3) || continue
    heading "$text"
    cat "$text"
  done
}

# make_wheel TREE DIRECTORY
make_wheel() {
  licence_texts "$1" $(wheel_packages "$1") >"$2/wheel-licences.txt"
  logged "$2/wheel.log" /usr/bin/python3 -B "$root/tools/package/python_wheel.py" "$1/$c_library" \
    "$2/wheel-licences.txt" "$2"
}

make_packages() {
  tree=$(cd "$(tree_of package)" && pwd)
  unpack_debian_sources "$tree/debian_sources" libfmt-dev libhowardhinnant-date-dev prometheus-cpp-dev
  build package peerq_static
  (
    flock 9
    umask 022 # directories in a package get the modes with which CPack creates them
    made=$tree/packages
    rm -rf "$made"
    logged "$tree.cpack.log" cpack --config "$tree/CPackConfig.cmake" -B "$made"
    install "$tree/bin/peerq_static" "$made/peerq"
    linked=$(linked_packages "$tree")
    licence_texts "$tree" $linked >"$made/peerq-licences.txt"
    licence_texts "$tree" $linked tzdata ca-certificates >"$made/image-licences.txt"
    logged "$tree.image.log" "$root/tools/package/make_image.sh" "$made/peerq" "$made/image-licences.txt" \
      "$made/peerq-image.tar"
    make_wheel "$tree" "$made"
    for file in "$made"/*.deb "$made"/*.whl "$made/peerq" "$made/peerq-licences.txt" \
      "$made/peerq-image.tar"; do
      cp -fT "$file" "$1/${file##*/}"
      echo "${1%/}/${file##*/}"
    done
  ) 9>"$tree.lock"
}

run_package() {
  [ $# -eq 1 ] && [ -n "$1" ] && [ "${1#-}" = "$1" ] ||
    wrong_usage "package takes one argument: the directory for the packages"
  [ -z "$plant" ] || wrong_usage "planted bugs are never packaged"
  if ! command -v dpkg-query >/dev/null; then
    echo "run: package needs Debian or one of its derivatives; its results are made of their packages" >&2
    exit 1
  fi
  mkdir -p "$1"
  need build package image
  build package
  make_packages "$1"
}
