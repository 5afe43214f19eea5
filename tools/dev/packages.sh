# Debian packages, by group; sourced by run. `need GROUP...` installs what is missing and is quick when
# nothing is.

debian_version=$(. /etc/os-release 2>/dev/null && echo "${ID:-}-${VERSION_ID:-}")

packages_of() {
  case $1-$debian_version in
    build-debian-12) echo "g++ cmake ninja-build ccache pkg-config" \
      "$(backported libboost1.83-dev) $(backported libboost-url1.83-dev)" \
      "$(backported libboost-json1.83-dev) $(backported libraft-dev)" ;;
    build-*) echo "g++ cmake ninja-build ccache pkg-config libboost-dev libboost-url-dev" \
      "libboost-json-dev libraft-dev" ;;
    test-debian-12) echo "git python3 librapidcheck-dev groff-base $(backported libcatch2-dev)" ;;
    test-*) echo "git python3 librapidcheck-dev groff-base libcatch2-dev" ;;
    file_systems-*) echo "btrfs-progs xfsprogs mount" ;;
    clients-*) echo "python3-boto3 awscli python3-celery python3-pycurl python3-selenium chromium" \
      "chromium-driver $(command -v node >/dev/null && command -v npm >/dev/null || echo nodejs npm)" ;;
    network-*) echo "iproute2 nftables" ;;
    package-*) echo "dpkg-dev file" ;;
    bench-*) echo "libbenchmark-dev libsqlite3-dev libhiredis-dev librabbitmq-dev libnats-dev" ;;
    examples-*) echo "libcurl4-openssl-dev libpng-dev python3-aiosmtpd" ;;
    check-debian-12) echo "clang-format-16 clang-tidy-16 flake8 mypy" ;;
    check-*) echo "clang-format clang-tidy flake8 mypy" ;;
    clang-debian-12) echo "clang-16 libclang-rt-16-dev llvm-16" ;;
    clang-*) echo "clang libclang-rt-dev llvm" ;;
  esac
  [ "$1" != build ] ||
    echo "liblmdb-dev capnproto libcapnp-dev libfmt-dev libxxhash-dev libsodium-dev libssl-dev" \
      "libcli11-dev nlohmann-json3-dev prometheus-cpp-dev libhowardhinnant-date-dev tzdata openssl mold"
}

backported() { echo "$1/bookworm-backports"; }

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
  for file in /etc/apt/sources.list /etc/apt/sources.list.d/*; do
    case $file in
      *.sources) [ ! -f "$file" ] || awk -v suite="$1" -f "$root/tools/dev/apt_deb822.awk" "$file" ;;
      *.list) [ ! -f "$file" ] || awk -v suite="$1" -f "$root/tools/dev/apt_one_line.awk" "$file" ;;
    esac
  done
}

# Adds the backports suite from the mirror that this machine already uses for Debian 12.
enable_backports() {
  [ -z "$(apt_sources_with bookworm-backports)" ] || return 0
  source=$(apt_sources_with bookworm | head -n 1)
  if [ -z "$source" ]; then
    echo "run: found no apt source of bookworm to take the backports suite from" >&2
    exit 1
  fi
  signed_by=$(printf '%s' "$source" | cut -d '|' -f 2)
  trusted=$(printf '%s' "$source" | cut -d '|' -f 3)
  {
    echo "Types: deb"
    echo "URIs: ${source%%|*}"
    echo "Suites: bookworm-backports"
    echo "Components: main"
    [ -z "$signed_by" ] || echo "Signed-By: $signed_by" | tr '\001' '\n'
    [ -z "$trusted" ] || echo "Trusted: $trusted"
  } >/etc/apt/sources.list.d/peerq-backports.sources
}

apt_quietly() {
  DEBIAN_FRONTEND=noninteractive apt-get -y -q -o Acquire::Retries=3 -o DPkg::Lock::Timeout=600 \
    -o Dpkg::Use-Pty=0 "$@" >>"$builds/apt.log" 2>&1 </dev/null && return 0
  tail -n 30 "$builds/apt.log" >&2
  echo "run: apt-get failed; the whole text is in $builds/apt.log" >&2
  exit 1
}

need() {
  command -v dpkg-query >/dev/null || return 0 # not Debian: CMake says what is missing
  missing=$(missing_of $(for group in "$@"; do packages_of "$group"; done))
  [ -n "$missing" ] || return 0
  missing=$(echo $missing)
  if [ "$(id -u)" -ne 0 ]; then
    echo "run: packages are missing; as root: apt-get install --no-install-recommends $missing" >&2
    case $missing in *bookworm-backports*) echo "run: (with the suite bookworm-backports enabled)" >&2 ;; esac
    exit 1
  fi
  echo "run: installing $missing" >&2
  mkdir -p "$builds"
  (
    flock 9 # `apt-get update` fails instead of waiting for another run's lock
    case $missing in *bookworm-backports*) enable_backports ;; esac
    apt_quietly update
    apt_quietly install --no-install-recommends $missing
  ) 9>"$builds/apt.lock" || exit 1
}

# The packages that the benchmark's servers run from: their own, all of Erlang that RabbitMQ needs, and the
# libraries that this machine lacks. The empty status file makes apt list what is already installed too.
server_packages() {
  all=$(apt-get -s -o Dir::State::status=/dev/null install --no-install-recommends \
    redis-server rabbitmq-server nats-server | sed -n 's/^Inst \([^ ]*\) .*/\1/p')
  echo "$all" | grep -E '^(redis|rabbitmq|nats|erlang)-' || return 1
  libraries=$(echo "$all" | grep '^lib') || return 0
  missing_of $libraries
}

# Unpacks the servers of the peers suite into $builds/servers, once. They are not installed, because their
# packages would add users, start and enable services, and upgrade or restart the ones that already run.
unpack_servers() {
  command -v dpkg-query >/dev/null || return 0 # not Debian: the benchmark says how to name the programs
  mkdir -p "$builds"
  (
    flock 9
    [ ! -d "$builds/servers" ] || exit 0
    echo "run: unpacking Redis, RabbitMQ and NATS into $builds/servers" >&2
    [ "$(id -u)" -ne 0 ] || apt_quietly update
    if ! packages=$(server_packages); then
      echo "run: apt does not know redis-server, rabbitmq-server and nats-server; as root: apt-get update" >&2
      exit 1
    fi
    # Built under another name, so that an interrupted run does not leave half of it behind as complete.
    builds=$(cd "$builds" && pwd)
    partial=$builds/servers.partial
    rm -rf "$partial"
    mkdir -p "$partial/bin" && cd "$partial" || exit 1
    apt_quietly download $packages
    for package in *.deb; do dpkg-deb -x "$package" . && rm "$package" || exit 1; done
    for program in redis-server nats-server rabbitmq-server epmd erl; do
      cp "$root/tools/dev/unpacked_server.sh" "bin/$program" || exit 1
    done
    mv "$partial" "$builds/servers"
  ) 9>"$builds/apt.lock" || exit 1
}

# Unpacks prometheus and promtool for tests/clients into $builds/prometheus, once. Their package is not
# installed, because it would add a user and start a service.
unpack_prometheus() {
  command -v dpkg-query >/dev/null || return 0 # not Debian: the test looks on the path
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
