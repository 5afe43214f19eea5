#!/bin/sh
# One step of the packaging tests. Usage: packaging.sh SOURCE_DIR BUILD_DIR STEP
set -eu
source_dir=$1
build_dir=$2
step=$3
here=$source_dir/tests/release/packaging
work=$build_dir/packaging
scratch=$work/$step
mkdir -p "$scratch"

# Options of a project that builds peerq itself.
quickly="-C $work/cache.cmake -DCMAKE_BUILD_TYPE=Release -DCMAKE_CXX_FLAGS_RELEASE=-O0"
if command -v ccache >/dev/null; then export CMAKE_CXX_COMPILER_LAUNCHER=ccache; fi

# Debian's clang would take the system's libstdc++.
clang_22() {
  gcc=$(dirname "$(${CXX:-c++} -print-libgcc-file-name)")
  echo "clang++-22 --gcc-install-dir=$gcc -Wl,-rpath,$gcc -Wno-unused-command-line-argument"
}

# Installs elsewhere first and moves the tree: nothing in it may know where it was installed.
install_tree() {
  rm -rf "$work/prefix_$2" "$work/first_$2"
  cmake --install "$1" --prefix "$work/first_$2"
  mv "$work/first_$2" "$work/prefix_$2"
}

# Runs a program of a user on a new directory; its last line must say what it did.
run_program() {
  rm -rf "$scratch/data"
  "$1" "$scratch/data" | tee "$scratch/output"
  grep -qx "received: hello" "$scratch/output"
}

run_consumers() {
  run_program "$scratch/build/core_program"
  run_program "$scratch/build/asio_program"
  run_program "$scratch/build/testkit_program"
  run_program "$scratch/build/tcp_program"
}

# As a user who has none of the libraries that only peerq::http needs.
without_http_libraries="-DCMAKE_DISABLE_FIND_PACKAGE_PrometheusCore=ON
  -DCMAKE_DISABLE_FIND_PACKAGE_nlohmann_json=ON"

find_package() {
  rm -rf "$scratch/build"
  cmake -G Ninja -S "$here/installed" -B "$scratch/build" "-DCMAKE_PREFIX_PATH=$work/prefix_$1" \
    $without_http_libraries
  cmake --build "$scratch/build"
  run_consumers
}

# Builds a program against the installed peerq::http, with CMake and with pkg-config.
http_program() {
  rm -rf "$scratch/build" "$scratch/refused"
  configure() { cmake -G Ninja -S "$here/installed" "-DCMAKE_PREFIX_PATH=$prefix" -DWITH_HTTP=ON "$@"; }
  prefix=$work/prefix_$1
  configure -B "$scratch/build"
  cmake --build "$scratch/build" -t http_program
  run_program "$scratch/build/http_program"
  pc_dir=$(dirname "$(find "$work/prefix_$1" -name peerq.pc)")
  ${CXX:-c++} -o "$scratch/program" "$scratch/build/CMakeFiles/http_program.dir/http_program.cpp.o" \
    $(PKG_CONFIG_PATH=$pc_dir pkg-config --libs peerq-http)
  LD_LIBRARY_PATH=$(dirname "$pc_dir") run_program "$scratch/program"
  [ "$1" = shared ] || fails_with prometheus-cpp configure -B "$scratch/refused" $without_http_libraries
}

pkg_config() {
  pc_dir=$(dirname "$(find "$work/prefix_$1" -name peerq.pc)")
  for program in core:peerq-core asio:peerq testkit:peerq-testkit tcp:peerq-tcp; do
    flags=$(PKG_CONFIG_PATH=$pc_dir pkg-config --cflags --libs "${program#*:}")
    ${CXX:-c++} -std=c++20 -o "$scratch/program" "$here/installed/${program%%:*}_program.cpp" $flags
    LD_LIBRARY_PATH=$(dirname "$pc_dir") run_program "$scratch/program"
  done
}

# Builds the programs of docs/manual/interfaces/c.md with only a C compiler: with pkg-config, and with CMake.
c_program() {
  rm -rf "$scratch"
  mkdir -p "$scratch"
  cd "$scratch"
  awk -v "directory=$scratch" -f "$here/readme/extract.awk" "$source_dir/docs/manual/interfaces/c.md"
  pc_dir=$(dirname "$(find "$work/prefix_$1" -name peerq-c.pc)")
  "$source_dir/tests/interfaces/c/interface.sh" exports "$pc_dir/../libpeerq_c.so"
  for example in hello retry stage; do
    cc -std=c99 -Wall -Wextra -pedantic -Werror $example.c -o $example \
      $(PKG_CONFIG_PATH=$pc_dir pkg-config --cflags --libs peerq-c)
  done
  LD_LIBRARY_PATH=$(dirname "$pc_dir") ./hello | grep -x "received: hello"
  LD_LIBRARY_PATH=$(dirname "$pc_dir") ./retry
  LD_LIBRARY_PATH=$(dirname "$pc_dir") ./stage
  cmake -G Ninja -B build "-DCMAKE_PREFIX_PATH=$work/prefix_$1" -DCMAKE_DISABLE_FIND_PACKAGE_fmt=ON
  cmake --build build
  build/hello | grep -x "received: hello"
}

# fetch OPTION...: builds and runs the README's first program in a project that fetches peerq from a git
# repository, which is made from the sources as they are now.
fetch() {
  rm -rf "$scratch"
  mkdir -p "$scratch/repository" "$scratch/readme" "$scratch/run"
  (cd "$source_dir" && cp -R CMakeLists.txt LICENSE cmake include lib transports "$scratch/repository")
  git -C "$scratch/repository" init -q -b main
  git -C "$scratch/repository" add .
  git -C "$scratch/repository" -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false \
    commit -qm sources
  awk -v "directory=$scratch/readme" -f "$here/readme/extract.awk" "$source_dir/README.md"
  # With relative paths, the compiler cache serves one such project from another.
  export CCACHE_BASEDIR="$scratch"
  cmake -G Ninja -S "$here/fetched" -B "$scratch/build" $quickly \
    "-DCMAKE_CXX_FLAGS=-fmacro-prefix-map=$scratch/=" "-DPEERQ_URL=file://$scratch/repository" \
    "-DHELLO=$scratch/readme/hello.cpp" "$@"
  cmake --build "$scratch/build" -j "${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}"
  (cd "$scratch/run" && ../build/hello) | tee "$scratch/output"
  grep -qx "received: hello" "$scratch/output"
}

# fails_with TEXT COMMAND...: the command fails, and its output contains the text.
fails_with() {
  text=$1
  shift
  if "$@" >"$scratch/failure" 2>&1; then echo "succeeded, but must fail: $*"; exit 1; fi
  grep -F -- "$text" "$scratch/failure" || { cat "$scratch/failure"; exit 1; }
}

# minimal KIND OPTION...: nothing optional is built, searched for or linked; each use of it names the option.
minimal() {
  kind=$1
  shift
  without="-DPEERQ_WITH_CLUSTER=OFF -DPEERQ_WITH_TCP=OFF -DPEERQ_WITH_TESTKIT=OFF"
  # OpenSSL stays findable: Cap'n Proto's own package file requires it. It must not be included or linked.
  for package in Boost Raft; do without="$without -DCMAKE_DISABLE_FIND_PACKAGE_$package=ON"; done
  fetch -DPEERQ_INSTALL=ON $without "$@"
  cmake --build "$scratch/build" -t refused_program
  if ldd "$scratch/build/refused_program" | grep -E 'libraft|libboost|libssl|libcrypto'; then exit 1; fi
  if ninja -C "$scratch/build" -t deps | grep -E -m 1 '/(boost/|openssl/|raft\.h$)'; then exit 1; fi
  data=$(mktemp -d) # the path of a socket must be short
  "$scratch/build/refused_program" "$data" | tee "$scratch/output"
  test ! -e "$data/peer"
  rm -r "$data"
  grep -q '^cluster: not_supported: .*-DPEERQ_WITH_CLUSTER=ON' "$scratch/output"
  test "$(grep -cE '^(server|client): not_supported: .*-DPEERQ_WITH_TCP=ON' "$scratch/output")" -eq 4
  grep -qx "received: hello" "$scratch/output"
  fails_with -DPEERQ_WITH_TESTKIT=ON cmake --build "$scratch/build" -t testkit_program
  fails_with -DPEERQ_WITH_TCP=ON cmake -G Ninja -S "$source_dir" -B "$scratch/with_tests" \
    -DPEERQ_WITH_TCP=OFF -DPEERQ_BUILD_TESTS=ON
  install_tree "$scratch/build" "minimal_$kind"
  installed="-DCMAKE_PREFIX_PATH=$work/prefix_minimal_$kind"
  fails_with -DPEERQ_WITH_T cmake -G Ninja -S "$here/installed" -B "$scratch/all" "$installed" $without
  cmake -G Ninja -S "$scratch/readme" -B "$scratch/app" "$installed" $without
  cmake --build "$scratch/app" -t app
  (cd "$scratch/run" && ../app/app) | grep -x "received: hello"
}

# Makes the user's programs by the commands of their project, but with the static libraries that are here
# already: to build them once more takes longer than all other steps.
link_in_tree() {
  (
    cd "$scratch/build"
    cp "$build_dir"/lib/libpeerq*.a peerq/lib
    cp "$build_dir"/transports/libpeerq*.a peerq/transports
    for program in core asio testkit tcp; do
      mkdir -p "CMakeFiles/${program}_program.dir$here/installed"
      ninja -t commands "${program}_program" | grep "${program}_program" >commands
      sh -e commands
    done
  )
}

readme() {
  rm -rf "$scratch/project"
  mkdir -p "$scratch/project"
  awk -v "directory=$scratch/project" -f "$here/readme/extract.awk" "$source_dir/README.md"
  rm -rf "$scratch/build"
  cmake -G Ninja -S "$scratch/project" -B "$scratch/build" "-DCMAKE_PREFIX_PATH=$work/prefix_static"
  cmake --build "$scratch/build"
  for program in $(find "$scratch/build" -maxdepth 1 -type f -perm -u+x); do
    (cd "$(mktemp -d -p "$scratch")" && "$program")
    ran=$program
  done
  echo "ran $ran"
}

# All public headers but Asio's compile with -fno-exceptions, and an unchecked error ends the program with its
# text.
no_exceptions() {
  PKG_CONFIG_PATH=$(dirname "$(find "$work/prefix_static" -name peerq.pc)")
  export PKG_CONFIG_PATH
  (cd "$source_dir/include" && ls peerq/*.hpp peerq/transports/*.hpp) | grep -v asio |
    sed 's/.*/#include <&>/' | cat - "$here/installed/core_program.cpp" >"$scratch/program.cpp"
  ${CXX:-c++} -std=c++20 -fno-exceptions -o "$scratch/program" "$scratch/program.cpp" \
    $(pkg-config --cflags --libs peerq)
  run_program "$scratch/program"
  fails_with '`data_dir` is empty' "$scratch/program" ""
}

# Only the program is instrumented. The sanitizer must report its own races, and nothing else.
thread_sanitizer() {
  pc_dir=$(dirname "$(find "$work/prefix_static" -name peerq.pc)")
  $(clang_22) -std=c++20 -fsanitize=thread -o "$scratch/program" "$here/installed/sanitized_program.cpp" \
    $(PKG_CONFIG_PATH=$pc_dir pkg-config --cflags --libs peerq)
  export TSAN_OPTIONS="halt_on_error=1:suppressions=$work/prefix_static/share/peerq/tsan.supp"
  # The sanitizer does not start where the kernel scatters addresses widely.
  sanitized() {
    if setarch -R true 2>/dev/null; then setarch -R "$scratch/program" "$@"; else "$scratch/program" "$@"; fi
  }
  run_program sanitized
  for place in handler callback; do
    fails_with "ThreadSanitizer: data race" sanitized "$scratch/data" $place
  done
}

# conda-forge has the newest fmt. Its dependencies are left out, because they would replace the C++ runtime.
own_fmt() {
  rm -rf "$scratch/build" "$scratch/libraries"
  micromamba create -q -y -p "$scratch/libraries" --no-deps --override-channels -c conda-forge \
    'fmt>=12' 'spdlog>=1.17'
  cmake -G Ninja -S "$here/own_fmt" -B "$scratch/build" \
    "-DCMAKE_PREFIX_PATH=$scratch/libraries;$work/prefix_static"
  cmake --build "$scratch/build"
  run_program "$scratch/build/program"
  grep '^refused: .*absent' "$scratch/output"
  private=$(nm -C "$scratch/build/program" | sed -n 's/.* T peerq_fmt::v\([0-9]*\)::.*/\1/p' | sort -u)
  test "$(sed -n 's/^fmt //p' "$scratch/output")" -ne "$private"
}

# clang builds the library in half the time. The programs that use the installation keep their compiler.
case $step in
  install_shared | minimal_shared) CXX=$(clang_22) && export CXX ;;
esac

case $step in
  install_static) install_tree "$build_dir" static ;;
  install_shared)
    # By itself it is a project without tests: they are for the static library.
    cmake -G Ninja -S "$source_dir" -B "$scratch/alone" $quickly -DBUILD_SHARED_LIBS=ON \
      -DPEERQ_BUILD_EXAMPLES=OFF -DPEERQ_BUILD_BENCHMARKS=OFF -DPEERQ_BUILD_TOOLS=OFF
    fetch -DBUILD_SHARED_LIBS=ON -DPEERQ_INSTALL=ON
    cmake --build "$scratch/build" -t core_program asio_program testkit_program tcp_program
    run_consumers
    install_tree "$scratch/build" shared
    ;;
  find_package_*) find_package "${step#find_package_}" ;;
  http_*) http_program "${step#http_}" ;;
  pkg_config_*) pkg_config "${step#pkg_config_}" ;;
  exported_names) # libpeerq_shm is empty, and c_program checks libpeerq_c
    "$source_dir/tests/project/house/symbols.sh" $(find "$work/prefix_shared" -name 'libpeerq*.so' \
      ! -name libpeerq_shm.so ! -name libpeerq_c.so)
    ;;
  c_*) c_program "${step#c_}" ;;
  add_subdirectory)
    rm -rf "$scratch/build"
    cmake -G Ninja -S "$here/in_tree" -B "$scratch/build" $quickly "-DPEERQ_SOURCE=$source_dir"
    link_in_tree
    run_consumers
    ;;
  minimal_shared) minimal shared -DBUILD_SHARED_LIBS=ON ;;
  minimal_static) minimal static ;;
  fetch_static) fetch $without_http_libraries ;;
  no_exceptions) no_exceptions ;;
  thread_sanitizer) thread_sanitizer ;;
  own_fmt) own_fmt ;;
  readme) readme ;;
  *) echo "packaging.sh: unknown step $step" >&2; exit 2 ;;
esac
