#!/bin/sh
# What ./run installs or lists on other systems, and for other users. Each system is imitated by its own /etc,
# /usr and PATH, in which apt-get, sudo and the build tools only record their calls.
# Usage: systems.sh SOURCE_DIR
set -eu
source_dir=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
failures=0

mkdir tools utilities
cp "$source_dir/run" "$source_dir/CMakePresets.json" .
cp -r "$source_dir/tools/dev" tools/
echo "etc=$work/system/etc system_prefixes=$work/system/usr" >>tools/dev/packages.sh
for name in awk cat cmp cp cut dirname env flock grep head mkdir nice nproc printenv sed sh sort tail tr wc \
  xargs; do
  ln -s "$(command -v $name)" utilities/
done

# program FILE [BODY]: it records its call in `calls`.
program() {
  mkdir -p "$(dirname "$1")"
  printf '#!/bin/sh\necho "%s $*" >>"%s/calls"\n%s\n' "${1##*/}" "$work" "${2:-}" >"$1"
  chmod +x "$1"
}

# system OS_RELEASE [DEBIAN_VERSION]: a bare system, on which the user has sudo.
system() {
  rm -rf system build
  mkdir -p system/etc/apt/sources.list.d
  printf '%s\n' "$1" >system/etc/os-release
  program system/bin/id 'echo 1000'
  program system/bin/true
  program system/bin/sudo 'AS_ROOT=1 exec "$@"'
  [ $# -eq 2 ] || return 0
  echo "$2" >system/etc/debian_version
  printf 'deb http://a.example/debian %s main\n' bookworm trixie >system/etc/apt/sources.list
  program system/bin/dpkg-query
  program system/bin/apt-get '[ -n "${AS_ROOT:-}" ]'
  program system/bin/c++ 'exit 1'
  build_tools system/bin
}

# versioned FILE TEXT: a program that answers --version with this text.
versioned() { program "$1" "[ \"\$1\" != --version ] || echo '$2'"; }

build_tools() {
  versioned "$1/cmake" 'cmake version 4.4.0'
  program "$1/ctest" 'case $* in *"-L loop_device"*) echo "Total Tests: ${LOOP_TESTS:-0}" ;; esac'
}

# provide PREFIX GROUP...: creates what the probes of these groups look for.
provide() {
  prefix=$1
  shift
  for probe in $(awk -v groups=" $* " 'index(groups, " " $1 " ") { print $3 }' tools/dev/packages.txt); do
    case $probe in
      - | flock | cmake* | *.py) ;;
      \<*) program "$prefix/include/$(echo "$probe" | tr -d '<>')" ;;
      c++) program "$prefix/bin/c++" 'exit 1' ;; # it finds no header by itself
      *) program "$prefix/bin/$probe" ;;
    esac
  done
  build_tools "$prefix/bin"
}

# run STATUS [VARIABLE=VALUE...] COMMAND...: leaves the command's text in `output`.
run() {
  expected=$1
  shift
  : >calls
  status=0
  env -i PATH="$work/system/conda/bin:$work/system/bin:$work/system/usr/bin:$work/utilities" "$@" \
    >output 2>&1 || status=$?
  [ $status -eq "$expected" ] || fail "exit status $status, not $expected"
}

fail() {
  echo "FAILED: $title: $*"
  cut -c 1-200 output calls
  failures=$((failures + 1))
}

has() { grep -qE -- "$2" "$1" || fail "$1 lacks '$2'"; }
lacks() { ! grep -qE -- "$2" "$1" || fail "$1 has '$2'"; }

installs() { for package in "$@"; do has calls "^apt-get .* install .* $package( |\$)"; done; }

title="Debian 12 through sudo"
system 'ID=debian' 12.9
run 0 ./run test
installs libboost1.83-dev/bookworm-backports libraft-dev/bookworm-backports
has calls '^sudo env DEBIAN_FRONTEND=noninteractive apt-get .* update$'
has calls '^sudo sh .*peerq-backports.sources$'
has system/etc/apt/sources.list.d/peerq-backports.sources '^Suites: bookworm-backports$'
lacks calls '^sudo .*cmake --'

title="nothing is missing"
program system/bin/dpkg-query 'shift 2; printf "installed %s\n" "$@"'
program system/bin/unshare
run 0 ./run test
lacks calls '^(sudo|apt-get)'

title="the quick set gets no rights"
lacks calls '^unshare'
has calls '^ctest --test-dir'

title="the other tests mount in a user namespace"
run 0 ./run test --full
has calls '^unshare --user .* ctest --test-dir'

title="loop devices need sudo, and the trees are given back"
program system/bin/chown
versioned system/bin/node v26.0.0
program system/bin/npm
mkdir -p build/prometheus
run 0 LOOP_TESTS=1 PEERQ_RAFT_SOURCE='a b' ./run test xfs
has calls '^sudo .*give_back.sh 1000:1000 '
has calls ' PEERQ_RAFT_SOURCE=a b ctest --test-dir'
has calls "^chown -R -h 1000:1000 $work/build/test $work/build/dev\$"

title="without user namespaces the tests run through sudo, and their failure counts"
program system/bin/unshare 'exit 1'
program system/bin/ctest '[ -z "${AS_ROOT:-}" ]'
run 1 ./run test --full
has calls '^chown '

title="the quick set does not, even then"
run 0 ./run test
lacks calls '^sudo'

title="root needs no sudo"
system 'ID=debian' 13.1
program system/bin/id 'echo 0'
run 0 AS_ROOT=1 ./run test
installs libboost-dev libraft-dev libcatch2-dev
lacks calls '^sudo|backports'

title="Debian 13 gets CMake from its backports, also if an older one is installed"
program system/bin/dpkg-query 'shift 2; printf "installed %s\n" "$@"'
versioned system/bin/cmake 'cmake version 3.31.6'
run 0 AS_ROOT=1 ./run test
installs cmake/trixie-backports
has system/etc/apt/sources.list.d/peerq-backports.sources '^Suites: trixie-backports$'

title="versions are compared as numbers"
versioned system/bin/cmake 'cmake version 4.10.1'
run 0 AS_ROOT=1 ./run test
lacks calls '^apt-get'

title="Debian 12 lists the programs that it has only in older versions"
system 'ID=debian' 12.9
versioned system/bin/cmake 'cmake version 3.25.1'
versioned system/bin/g++ 'g++ (Debian 12.2.0-14) 12.2.0'
versioned system/bin/node v18.19.0
run 1 ./run test --all
for name in 'CMake: cmake>=4.4' 'GCC.*: g\+\+>=16' 'Node.js: node>=26'; do has output "^  $name\$"; done
lacks calls '^apt-get'

for title in "sudo refuses" "there is no sudo"; do
  system 'ID=debian' 13.1
  if [ "$title" = "sudo refuses" ]; then program system/bin/sudo 'exit 1'; else rm system/bin/sudo; fi
  run 1 ./run test
  has output 'as root: apt-get install .*libfmt-dev'
  lacks calls '^(apt-get|cmake --preset)'
done

title="a derivative of Debian 12"
system 'ID=linuxmint ID_LIKE=debian VERSION_ID=6' 12.1
run 0 ./run test
installs libcatch2-dev/bookworm-backports

for release in 'ID=debian/11.9' 'ID=ubuntu ID_LIKE=debian/trixie'; do
  title="a release with old or other packages installs none: $release"
  system "${release%/*}" "${release#*/}"
  run 1 ./run test
  has output environment.yml
  lacks calls '^(sudo|apt-get)'
done

title="another distribution lists all that is missing, even if it has dpkg"
system 'ID=fedora'
program system/bin/dpkg-query
run 1 ./run test --full
for name in 'g\+\+ 16' CMake "Cap'n Proto" fmt 'Catch2 3' aiosmtpd; do has output "^  $name"; done
has output environment.yml
lacks output 'libraft|ccache|hiredis'
lacks calls '^(sudo|apt-get)'

title="it lists only what is missing"
provide system/usr build test examples celery
mkdir -p system/elsewhere/include
mv system/usr/include/fmt system/elsewhere/include/
run 1 ./run test
[ "$(grep '^  ' output)" = '  fmt: <fmt/format.h>' ] || fail "the list is wrong"

title="and builds when nothing is"
program system/bin/unshare
run 0 CMAKE_PREFIX_PATH="/nowhere:$work/system/elsewhere" ./run test
has calls '^cmake --build'

title="the conda environment replaces Debian's packages, in trees of its own"
system 'ID=debian' 12.9
provide system/conda build test examples
program system/bin/unshare
conda=CONDA_PREFIX=$work/system/conda
run 0 "$conda" ./run test
has calls "^cmake --build $work/build/conda/dev "
lacks calls '^(sudo|apt-get)'

title="a library of the system does not complete the environment"
provide system/usr build
rm system/conda/include/sodium.h
run 1 "$conda" ./run test
has output '^  libsodium: '
lacks calls '^(sudo|apt-get)'

title="packages are not built from the environment's libraries"
run 1 "$conda" ./run package packages
has output 'leave the environment'

title="wrong arguments of package are refused before anything is installed or built"
for arguments in "" "a b" "a --onyl tool" "--only tool" "a --only tool --only debs" "a --only" "a --only rpm"
do
  run 2 ./run package $arguments
  lacks calls .
done
has output 'needs one of: archive debs tool image wheel'

title="conda's base environment changes nothing"
rm system/conda/bin/c++
run 0 "$conda" ./run test
installs libfmt-dev
has calls "^cmake --build $work/build/dev "

[ $failures -eq 0 ]
