#!/bin/sh
# Builds and runs the programs in the documentation. Usage: page.sh SOURCE_DIR BUILD_DIR STEP
#   guide        the examples of the guide and the headers, built against the installed library and run twice
#   standalone   examples/standalone, a separate project, built against the installed library
#   same_hello   the first program of README.md is examples/hello.cpp
#   installed    the installed manual page and completion, and the compiler command in README.md
#   tables       docs/manual/reference/errors.md has every error code with its "happened", and every event
set -eu
source_dir=$1
build_dir=$2
step=$3
here=$source_dir/tests/release/packaging/readme
scratch=$build_dir/packaging/page_$step
rm -rf "$scratch"
mkdir -p "$scratch/project" "$scratch/run"

build_and_run() {
  cmake -G Ninja -S "$1" -B "$scratch/build" "-DCMAKE_PREFIX_PATH=$build_dir/packaging/prefix_static"
  cmake --build "$scratch/build"
  for run in first second; do # the second run finds the data of the first
    echo "$run run"
    (cd "$scratch/run" && "$scratch/build/$2" 2>&1) | tee "$scratch/output"
    tail -n 1 "$scratch/output" | grep -qxF "$3"
  done
}

# Fails, and shows the difference, unless both files have the same lines in any order.
same_lines() {
  sort "$1" >"$scratch/first"
  sort "$2" >"$scratch/second"
  diff "$scratch/first" "$scratch/second"
}

case $step in
  guide)
    python3 -B "$source_dir/tests/project/docs/guide.py" "$scratch/project"
    build_and_run "$scratch/project" guide "guide: every example ran"
    ;;
  standalone)
    cp "$source_dir"/examples/standalone/* "$scratch/project"
    build_and_run "$scratch/project" standalone "16 jobs done, 1 dead-lettered, 0 left"
    ;;
  same_hello)
    awk -v "directory=$scratch/project" -f "$here/extract.awk" "$source_dir/README.md"
    diff "$scratch/project/hello.cpp" "$source_dir/examples/hello.cpp"
    ;;
  installed)
    prefix=$build_dir/packaging/prefix_static
    PATH=$prefix/bin:$PATH
    peerq man | cmp - "$prefix/share/man/man1/peerq.1"
    peerq completion | cmp - "$prefix/share/bash-completion/completions/peerq"
    awk -v "directory=$scratch/run" -f "$here/extract.awk" "$source_dir/README.md"
    compile=$(sed -n 's/.*`c++ \([^`]*\)`.*/\1/p' "$source_dir/README.md")
    PKG_CONFIG_PATH=$(dirname "$(find "$prefix" -name peerq.pc)")
    export PKG_CONFIG_PATH
    (cd "$scratch/run" && sh -c "${CXX:-c++} $compile" && ./a.out) | grep -x "received: hello"
    ;;
  tables)
    page=$source_dir/docs/manual/reference/errors.md
    errors=$source_dir/include/peerq/base/errc.hpp
    observer=$source_dir/include/peerq/port/observer.hpp
    sed -n 's/^ *X(\([a-z_]*\), \([a-z]*\),.*/\1 \2/p' "$errors" >"$scratch/codes"
    sed -n 's/^| `\([a-z_]*\)` | \(no\|yes\|unknown\) | .*/\1 \2/p' "$page" >"$scratch/codes_of_page"
    same_lines "$scratch/codes" "$scratch/codes_of_page"
    sed -n '/^enum class NodeEvent/,/^};/s/^  \([a-z_]*\),.*/\1/p' "$observer" >"$scratch/events"
    sed -n '/^| event |/,/^$/s/^| `\([a-z_]*\)` | .*/\1/p' "$page" >"$scratch/events_of_page"
    same_lines "$scratch/events" "$scratch/events_of_page"
    test "$(wc -l <"$scratch/codes")" -gt 40 && test "$(wc -l <"$scratch/events")" -gt 10
    ;;
  *) echo "page.sh: unknown step $step" >&2; exit 2 ;;
esac
