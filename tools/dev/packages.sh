# What ./run needs from the system, by group (packages.txt); sourced by run. `need GROUP...` installs what is
# missing on Debian, and lists it elsewhere. It is quick when nothing is missing.
#
# Libraries are also found below the prefixes in CMAKE_PREFIX_PATH. In a conda environment, ./run builds in
# build/conda, and ./run test --full needs the system's util-linux, iproute2 and Celery.
#
# For some tests, benchmarks and the example mqtt, ./run unpacks Prometheus, PostgreSQL, mosquitto, Redis,
# RabbitMQ and NATS below build/, without root. Remove build/servers to get newer ones.

etc=/etc
system_prefixes="/usr/local /usr"

# An active conda environment replaces the system's libraries only if it has the compiler, as that of
# environment.yml does. Many users always have conda's base environment active, which has none.
conda_prefix=
if [ -n "${CONDA_PREFIX:-}" ] && [ -x "$CONDA_PREFIX/bin/c++" ]; then conda_prefix=$CONDA_PREFIX; fi

# Prints whose package names apply: bookworm (Debian 12), trixie (Debian 13), debian, or nothing.
distribution() (
  ID= && ID_LIKE=
  [ ! -f "$etc/os-release" ] || . "$etc/os-release"
  command -v dpkg-query >/dev/null || exit 0
  case " $ID $ID_LIKE :$(cat "$etc/debian_version" 2>/dev/null)" in
    *" ubuntu "* | *:1[01] | *:1[01].*) ;; # their packages have other names, or are too old
    *" debian "*:12 | *" debian "*:12.*) echo bookworm ;;
    *" debian "*:13 | *" debian "*:13.*) echo trixie ;;
    *" debian "*) echo debian ;;
  esac
)

# The lines of packages.txt for these groups, without the group.
requirements_of() {
  awk -v groups=" $* " 'index(groups, " " $1 " ") { $1 = ""; if (!seen[$0]++) print }' \
    "$root/tools/dev/packages.txt"
}

# package_in DISTRIBUTION PACKAGE: its name there, or nothing if apt is not to install it.
package_in() {
  case $1:$2 in
    bookworm:libboost*-dev) echo "${2%-dev}1.83-dev/bookworm-backports" ;;
    bookworm:libraft-dev | bookworm:libcatch2-dev) echo "$2/bookworm-backports" ;;
    bookworm:python3-scikit-build-core) echo "$2/bookworm-backports" ;;
    trixie:cmake) echo cmake/trixie-backports ;;
    bookworm:cmake) ;; # too old
    *:-) ;;
    *) echo "$2" ;;
  esac
}

# is_present PROBE
is_present() {
  case $1 in
    -) ;;
    *\>=*) is_at_least "${1%>=*}" "${1#*>=}" ;;
    c++) command -v "${CXX:-c++}" >/dev/null || is_present g++ || is_present clang++ ;; # CMake checks which
    \<*) has_header "$(echo "$1" | tr -d '<>')" ;;
    *.py) has_module "${1%.py}" ;;
    *) (PATH=$PATH:/usr/sbin:/sbin && command -v "$1") >/dev/null ;;
  esac
}

# is_at_least PROGRAM VERSION
is_at_least() {
  version=$("$1" --version 2>/dev/null | grep -oE '[0-9]+\.[0-9]+' | head -n 1)
  [ -n "$version" ] && printf '%s\n' "$2" "$version" | sort -CV
}

has_module() {
  for prefix in ${conda_prefix:-$system_prefixes}; do
    ! "$prefix/bin/python3" -c "import $1" 2>/dev/null || return 0
  done
  python3 -c "import $1" 2>/dev/null
}

# Looks where CMake and the compiler will look.
has_header() {
  for prefix in $(echo "${CMAKE_PREFIX_PATH:-}" | tr : ' ') ${conda_prefix:-$system_prefixes}; do
    [ ! -f "$prefix/include/$1" ] || return 0
    [ ! -f "$prefix/include/utf8cpp/$1" ] || return 0 # where most systems have utfcpp
  done
  echo "#include <$1>" | ${CXX:-c++} -std=c++20 -E -x c++ - >/dev/null 2>&1
}

# Prints "install PACKAGE" for what apt provides, installed or not, and "absent NAME" for what else is
# missing. A program that needs a certain version may come from anywhere; "upgrade PACKAGE" provides it if it
# does not. An empty DISTRIBUTION has no apt.
# survey DISTRIBUTION GROUP...
survey() {
  names=$1
  shift
  requirements_of "$@" | while read -r package probe name; do
    package=$([ -z "$names" ] || package_in "$names" "$package")
    case $package:$probe in
      :*) is_present "$probe" || echo "absent $name: ${probe%.py}" ;;
      *\>=*) is_present "$probe" || echo "upgrade $package" ;;
      *) echo "install $package" ;;
    esac
  done
}

# The packages of the list that are not installed.
missing_of() {
  installed=$(for package in "$@"; do echo "${package%/*}"; done |
    xargs dpkg-query -W -f='${db:Status-Status} ${Package}\n' 2>/dev/null | sed -n 's/^installed //p') || true
  for package in "$@"; do
    printf '%s\n' "$installed" | grep -qxF -- "${package%/*}" || echo "$package"
  done
}

# Every enabled source of apt that has the suite $1, as "URI|signed-by|trusted", from both forms of source
# files.
apt_sources_with() {
  for file in "$etc/apt/sources.list" "$etc"/apt/sources.list.d/*; do
    case $file in
      *.sources) [ ! -f "$file" ] || awk -v suite="$1" -f "$root/tools/dev/apt_deb822.awk" "$file" ;;
      *.list) [ ! -f "$file" ] || awk -v suite="$1" -f "$root/tools/dev/apt_one_line.awk" "$file" ;;
    esac
  done
}

# enable_backports SUITE: adds its backports, from the mirror that this machine already uses for it.
enable_backports() {
  [ -z "$(apt_sources_with "$1-backports")" ] || return 0
  source=$(apt_sources_with "$1" | head -n 1)
  if [ -z "$source" ]; then
    echo "run: found no apt source of $1 to take the backports suite from" >&2
    exit 1
  fi
  signed_by=$(printf '%s' "$source" | cut -d '|' -f 2)
  trusted=$(printf '%s' "$source" | cut -d '|' -f 3)
  {
    echo "Types: deb"
    echo "URIs: ${source%%|*}"
    echo "Suites: $1-backports"
    echo "Components: main"
    [ -z "$signed_by" ] || echo "Signed-By: $signed_by" | tr '\001' '\n'
    [ -z "$trusted" ] || echo "Trusted: $trusted"
  } | as_root sh -c 'umask 022 && cat >"$0"' "$etc/apt/sources.list.d/peerq-backports.sources"
}

# Whether as_root works. On a terminal, sudo may ask for the password.
can_be_root() {
  [ "$(id -u)" -eq 0 ] || { command -v sudo >/dev/null && sudo true; }
}

as_root() { if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo "$@"; fi; }

# apt_quietly [as_root] ARGUMENTS...
apt_quietly() {
  privilege=
  [ "$1" != as_root ] || { privilege=$1 && shift; }
  $privilege env DEBIAN_FRONTEND=noninteractive apt-get -y -q -o Acquire::Retries=3 \
    -o DPkg::Lock::Timeout=600 -o Dpkg::Use-Pty=0 "$@" >>"$builds/apt.log" 2>&1 </dev/null && return 0
  tail -n 30 "$builds/apt.log" >&2
  echo "run: apt-get failed; the whole text is in $builds/apt.log" >&2
  exit 1
}

install_packages() {
  if ! can_be_root; then
    echo "run: packages are missing; as root: apt-get install --no-install-recommends $*" >&2
    case $* in *-backports*) echo "run: (with the suite $(distribution)-backports enabled)" >&2 ;; esac
    echo "run: without root, environment.yml provides what builds and tests peerq" \
      "(docs/manual/start/platforms.md)" >&2
    exit 1
  fi
  echo "run: installing $*" >&2
  mkdir -p "$builds"
  (
    flock 9 # `apt-get update` fails instead of waiting for another run's lock
    case $* in *-backports*) enable_backports "$(distribution)" ;; esac
    apt_quietly as_root update
    apt_quietly as_root install --no-install-recommends "$@"
  ) 9>"$builds/apt.lock" || exit 1
}

report_absent() {
  echo "run: these are missing:"
  echo "$1" | sed 's/^/  /'
  if [ -n "$conda_prefix" ]; then
    echo "run: add them to the environment $conda_prefix, or leave it"
  else
    echo "run: install them, including the libraries' headers; CMAKE_PREFIX_PATH can name other places"
  fi
  echo "run: environment.yml provides what ./run demo, example and test need (docs/manual/start/platforms.md)"
}

need() {
  from_conda= && from_system=
  for group in "$@"; do
    case ${conda_prefix:+conda}:$group in
      conda:build | conda:test | conda:examples | conda:bench | conda:docs | conda:mqtt)
        from_conda="$from_conda $group"
        ;;
      conda:clang | conda:package | conda:released)
        echo "run: this command needs the system's compilers; leave the environment $conda_prefix" >&2
        exit 1
        ;;
      *) from_system="$from_system $group" ;;
    esac
    [ "$group" != file_systems ] || uses_loop_devices=1 # for with_mounts
  done
  found=$(survey "" $from_conda && survey "$(distribution)" $from_system)
  absent=$(echo "$found" | sed -n 's/^absent //p')
  if [ -n "$absent" ]; then
    report_absent "$absent" >&2
    exit 1
  fi
  missing=$(echo "$found" | sed -n 's/^install //p')
  [ -z "$missing" ] || missing=$(missing_of $missing)
  missing=$missing$(echo "$found" | sed -n 's/^upgrade / /p')
  [ -z "$missing" ] || install_packages $missing
}

# The packages that these servers run from: their own, all of Erlang that RabbitMQ needs, and the
# libraries that this machine lacks. The empty status file makes apt list what is already installed too.
server_packages() {
  all=$(apt-get -s -o Dir::State::status=/dev/null install --no-install-recommends "$@" |
    sed -n 's/^Inst \([^ ]*\) .*/\1/p')
  echo "$all" | grep -E '^(redis|rabbitmq|nats|erlang)-|^mosquitto$|^postgresql-[0-9]+$' || return 1
  libraries=$(echo "$all" | grep '^lib') || return 0
  missing_of $libraries
}

# unpack_programs FOLDER PACKAGES PROGRAMS: unpacks servers into $builds/FOLDER, once. They are not installed:
# their packages would add users, start and enable services, and upgrade or restart the ones that already run.
unpack_programs() {
  command -v apt-get >/dev/null || return 0 # not Debian: the user provides the programs
  mkdir -p "$builds"
  (
    flock 9
    [ ! -d "$builds/$1" ] || exit 0
    echo "run: unpacking $2 into $builds/$1" >&2
    [ "$(id -u)" -ne 0 ] || apt_quietly update
    if ! packages=$(server_packages $2); then
      echo "run: apt does not know $2; as root: apt-get update" >&2
      exit 1
    fi
    # Built under another name, so that an interrupted run does not leave half of it behind as complete.
    builds=$(cd "$builds" && pwd)
    partial=$builds/$1.partial
    rm -rf "$partial"
    mkdir -p "$partial/bin" && cd "$partial" || exit 1
    apt_quietly download $packages
    for package in *.deb; do dpkg-deb -x "$package" . && rm "$package" || exit 1; done
    for program in $3; do
      cp "$root/tools/dev/unpacked_server.sh" "bin/$program" || exit 1
    done
    mv "$partial" "$builds/$1"
  ) 9>"$builds/apt.lock" || exit 1
}

# The servers that the benchmarks compare with.
unpack_servers() {
  servers="redis-server rabbitmq-server nats-server"
  unpack_programs servers "$servers" "$servers epmd erl"
}

# Puts the broker of the example mqtt on the path.
unpack_mosquitto() {
  mkdir -p "$builds"
  [ -n "$conda_prefix" ] || unpack_programs mosquitto mosquitto mosquitto
  PATH=$(cd "$builds" && pwd)/mosquitto/bin:$PATH:${conda_prefix:-/usr}/sbin
}

# Puts the database of the Django example's test on the path.
unpack_postgresql() {
  mkdir -p "$builds"
  unpack_programs postgresql postgresql "initdb postgres"
  PATH=$(cd "$builds" && pwd)/postgresql/bin:$PATH
}

# Unpacks prometheus and promtool for tests/interfaces/clients into $builds/prometheus, once. Their package is
# not installed, because it would add a user and start a service.
unpack_prometheus() {
  command -v apt-get >/dev/null || return 0 # not Debian: the test looks on the path
  mkdir -p "$builds"
  (
    flock 9
    [ ! -d "$builds/prometheus" ] || exit 0
    echo "run: unpacking Prometheus into $builds/prometheus" >&2
    [ "$(id -u)" -ne 0 ] || apt_quietly update
    builds=$(cd "$builds" && pwd)
    partial=$builds/prometheus.partial
    rm -rf "$partial"
    mkdir "$partial" && cd "$partial" || exit 1
    # Newer versions of Debian have promtool in a package of its own.
    apt_quietly download prometheus $(apt-cache depends prometheus | grep -ow promtool | head -n 1)
    for package in *.deb; do dpkg-deb -x "$package" . && rm "$package" || exit 1; done
    mv "$partial" "$builds/prometheus"
  ) 9>"$builds/apt.lock" || exit 1
}

# Installs huey and persist-queue for the everyday benchmarks. Debian has no huey, so its files come from
# conda-forge, into $builds/huey. Without either, only their cases fail, and say what is missing.
install_python_queues() {
  [ -z "${PEERQ_BENCH_PYTHON:-}" ] && [ -n "$(distribution)" ] || return 0
  need python_queues
  command -v micromamba >/dev/null || return 0
  mkdir -p "$builds"
  (
    flock 9
    prefix=$(cd "$builds" && pwd)/huey
    [ ! -d "$prefix/huey" ] || exit 0
    echo "run: unpacking huey into $prefix" >&2
    rm -rf "$prefix"
    micromamba create -y -p "$prefix" --no-deps --override-channels -c conda-forge huey \
      >"$prefix.log" 2>&1 </dev/null || echo "run: micromamba failed; its output is in $prefix.log" >&2
  ) 9>"$builds/apt.lock"
}
