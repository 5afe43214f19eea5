#!/bin/sh
# Shows that the project's checkers and runners can fail, each on a small project made for it.
# Usage: house.sh SOURCE_DIR PART
set -eu
source_dir=$1
tools=$source_dir/tools/dev
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
failures=0

fail() {
  echo "FAILED: $*"
  failures=$((failures + 1))
}

# put FILE TEXT: a file of the small project.
put() {
  mkdir -p "$(dirname "$1")"
  printf '%b' "$2" >"$1"
}

copy_tools() {
  mkdir -p tools
  cp -r "$tools" tools/
}

# expect COUNT PATTERN COMMAND...: that many lines of the output match.
expect() {
  count=$1
  pattern=$2
  shift 2
  "$@" >output 2>&1 || true
  found=$(grep -cE -- "$pattern" output || true)
  [ "$found" -eq "$count" ] || { fail "expected $count times '$pattern', found $found:"; cat output; }
}

layers() {
  find include lib transports tests examples -type f 2>/dev/null | sort >list
  xargs awk -f "$tools/check_layers.awk" list <list
}

# layers_of PATTERN COUNT FILE TEXT: the findings of a small sound project with one more file.
layers_of() {
  rm -rf include lib transports tests examples
  put include/peerq/base/ids.hpp '#include <cstdint>\n'
  put include/peerq/engine/rows.hpp '#include "peerq/base/ids.hpp"\n'
  put include/peerq/port/log.hpp '#include "peerq/base/ids.hpp"\n'
  put include/peerq/queue.hpp '#include "peerq/base/ids.hpp"\n'
  put include/peerq/asio.hpp '#include <boost/asio.hpp>\n#include "peerq/queue.hpp"\n'
  put lib/os/checksum/checksum.hpp '#include <xxhash.h>\n'
  put lib/os/net/tls.hpp '#include <boost/asio/post.hpp>\n#include <openssl/ssl.h>\n'
  put lib/adapters/wire/codec.hpp '#include <capnp/message.h>\n#include "peerq/port/log.hpp"\n'
  put lib/adapters/storage/log.cpp \
    '#include <lmdb.h>\n#include <fmt/format.h>\n#include "os/checksum/checksum.hpp"\n'
  put lib/adapters/storage/log.hpp '#include "peerq/port/log.hpp"\n'
  put lib/node/loop/node.cpp '#include "peerq/port/log.hpp"\n#include "node/loop/node.hpp"\n'
  put lib/node/loop/node.hpp '#include "peerq/base/ids.hpp"\n'
  put lib/api/node.cpp \
    '#include "adapters/storage/log.hpp"\n#include "node/loop/node.hpp"\n#include "peerq/queue.hpp"\n'
  for module in bridge consumer remote repair; do put lib/$module/a.hpp ''; done
  put tests/unit/log.cpp '#include <lmdb.h>\n#include "adapters/storage/log.hpp"\n'
  put "$3" "$4"
  expect "$2" "$1" layers
}

test_layers() {
  layers_of '.' 0 lib/adapters/wire/sound.cpp '#include "adapters/wire/codec.hpp"\n'
  layers_of 'layer 0 includes' 1 include/peerq/base/bad.hpp '#include "peerq/engine/rows.hpp"\n'
  layers_of 'layer 1 includes' 1 include/peerq/engine/bad.hpp '#include "peerq/port/log.hpp"\n'
  layers_of 'layer 3 includes' 1 lib/adapters/storage/bad.cpp '#include "node/loop/node.hpp"\n'
  layers_of 'layer 5 includes' 1 include/peerq/bad.hpp '#include "peerq/asio.hpp"\n'
  layers_of 'other adapter' 1 lib/adapters/storage/bad.cpp '#include "adapters/wire/codec.hpp"\n'
  layers_of 'other adapter' 1 lib/adapters/storage/bad.cpp '#include "../wire/codec.hpp"\n'
  layers_of 'lib/node/shard must not depend on lib/node/loop' 1 \
    lib/node/shard/bad.cpp '#include "node/loop/node.hpp"\n'
  layers_of 'lib/remote must not depend on lib/node/loop' 1 \
    lib/remote/bad.cpp '#include "node/loop/node.hpp"\n'
  layers_of 'lib/call must not depend on lib/node/loop' 1 lib/call/bad.cpp '#include "node/loop/node.hpp"\n'
  layers_of 'lib/node/loop must not depend on lib/remote' 1 lib/node/loop/bad.cpp '#include "remote/a.hpp"\n'
  layers_of 'layer 4 includes' 1 lib/remote/bad.cpp '#include "consumer/a.hpp"\n'
  layers_of 'lib/api must not depend on lib/bridge' 1 lib/api/bad.cpp '#include "bridge/a.hpp"\n'
  layers_of 'lib/consumer must not depend on lib/repair' 1 lib/consumer/bad.cpp '#include "repair/a.hpp"\n'
  layers_of 'lib/api must not depend on lib/consumer' 1 lib/api/bad.cpp '#include "consumer/a.hpp"\n'
  layers_of 'lib/repair must not depend on lib/consumer' 1 lib/repair/bad.cpp '#include "consumer/a.hpp"\n'
  layers_of '.' 0 lib/bridge/sound.cpp '#include "consumer/a.hpp"\n#include "remote/a.hpp"\n'
  layers_of 'ports only' 1 lib/node/loop/bad.cpp '#include "adapters/storage/log.hpp"\n'
  layers_of 'private' 1 include/peerq/bad.hpp '#include "node/loop/node.hpp"\n'
  layers_of 'only what is public' 1 examples/bad.cpp '#include "node/loop/node.hpp"\n'
  layers_of 'does not belong' 1 lib/node/loop/bad.cpp '#include <lmdb.h>\n'
  layers_of 'does not belong' 1 lib/api/bad.cpp '#include <raft.h>\n'
  layers_of 'does not belong' 1 lib/adapters/storage/bad.cpp '#include <kj/array.h>\n'
  layers_of 'does not belong' 1 lib/adapters/storage/bad.cpp '#include "entry.capnp.h"\n'
  layers_of 'does not belong' 1 lib/api/bad.cpp '#include <boost/asio/post.hpp>\n'
  layers_of 'does not belong' 1 lib/node/loop/bad.cpp '#include <sodium.h>\n'
  layers_of 'does not belong' 1 lib/node/loop/bad.hpp '#include <fmt/format.h>\n'
  layers_of '.' 0 lib/adapters/calendar/sound.hpp '#include "peerq/port/log.hpp"\n'
  layers_of 'other adapter' 1 lib/adapters/calendar/bad.cpp '#include "adapters/wire/codec.hpp"\n'
  layers_of 'does not belong' 1 lib/adapters/storage/bad.cpp '#include <xxhash.h>\n'
  layers_of 'does not belong' 1 lib/api/bad.cpp '#include <utf8/unchecked.h>\n'
  layers_of 'does not belong' 1 lib/http/server/bad.cpp '#include <boost/json/parse.hpp>\n'
  layers_of 'standard library only' 1 include/peerq/port/bad.hpp '#include <sys/uio.h>\n'
  layers_of 'pure function' 1 include/peerq/engine/bad.hpp '#include <random>\n'
  layers_of 'no floats' 1 include/peerq/engine/bad.hpp 'inline double half = 0.5;\n'
  layers_of 'no floats' 0 include/peerq/engine/sound.hpp '// a double delivery\n'
  layers_of '.' 0 lib/http/server/sound.cpp '#include <boost/beast.hpp>\n#include "peerq/queue.hpp"\n'
  layers_of '.' 0 lib/http/monitoring/sound.cpp '#include <prometheus/counter.h>\n#include <openssl/evp.h>\n'
  layers_of 'public and lib/os' 1 lib/http/bad.cpp '#include "node/loop/node.hpp"\n'
  layers_of 'public and lib/os' 1 lib/http/bad.cpp '#include "os/checksum/checksum.hpp"\n'
  layers_of 'does not belong' 1 lib/http/sqs/bad.cpp '#include <boost/asio/post.hpp>\n'
  layers_of 'does not belong' 1 lib/http/sqs/bad.cpp '#include <nlohmann/json.hpp>\n'
  layers_of 'does not belong' 1 transports/shm/bad.cpp '#include <boost/asio/post.hpp>\n'
  layers_of 'does not belong' 1 lib/api/bad.cpp '#include <prometheus/counter.h>\n'
  layers_of '.' 0 lib/http/server/sound.cpp '#include "os/net/tls.hpp"\n'
  layers_of '.' 0 transports/tcp/sound.cpp '#include "os/net/tls.hpp"\n'
  layers_of 'only the TCP transport' 1 transports/shm/bad.cpp '#include "os/net/tls.hpp"\n'
  layers_of 'only the TCP transport' 1 lib/http/sqs/bad.cpp '#include "os/net/tls.hpp"\n'
  layers_of 'does not belong' 1 lib/os/bad.hpp '#include <boost/asio/post.hpp>\n'
  layers_of 'does not belong' 1 lib/os/net/bad.hpp '#include <openssl/ssl.h>\n'
  layers_of 'no layer' 1 lib/elsewhere/bad.cpp 'int x;\n'
}

text() {
  find . -type f ! -name list ! -name output | sed 's|^./||' >list
  "$tools/check_text.sh" list
}

# text_of PATTERN COUNT FILE TEXT: the findings of a small sound project with one more file.
text_of() {
  rm -rf docs include lib tests
  put docs/rules/README.md '### <a id="s1"></a>S1 One\n### <a id="s12"></a>S12 Two\n'
  put tests/a.cpp 'TEST_CASE("S1 one") {}\nTEST_CASE(\n    "two "\n    "(S12)") {}\n'
  put "$3" "$4"
  expect "$2" "$1" text
}

# symbols_of VERDICT LIBRARY CODE: checks a library that has one function of peerq and this code.
symbols_of() {
  put library.cpp "namespace peerq { void open() {} }\n$3\n"
  "${CXX:-c++}" -fPIC -c library.cpp
  rm -f "$2"
  case $2 in *.a) ar rc "$2" library.o ;; *) "${CXX:-c++}" -shared -o "$2" library.o ;; esac
  status=0
  "$source_dir/tests/project/house/symbols.sh" "./$2" >output || status=$?
  case $1-$status in passes-0 | fails-1) ;; *) fail "status $status for $2 with: $3" ;; esac
}

test_symbols() {
  for library in library.a library.so; do
    symbols_of passes $library 'namespace peerq_boost { void run() {} }'
    symbols_of fails $library 'namespace boost { void run() {} }'
    symbols_of fails $library 'namespace boost { void parse(); } namespace peerq { auto p = boost::parse; }'
    symbols_of fails $library 'namespace asio_query_fn { int instance; }'
    symbols_of fails $library 'extern "C" void mdb_env_open() {}'
  done
  symbols_of passes library.a 'namespace kj { void grow() {} }'
  symbols_of fails library.a 'namespace fmt { void grow() {} }'
  symbols_of fails library.so 'namespace kj { void grow() {} }'
}

# words_of PATTERN COUNT MANUAL: the findings if the manual has MANUAL words, and each other page has more.
words_of() {
  rm -rf docs include lib tests
  for page in README docs/README SECURITY benchmarks/RESULTS; do put $page.md '×'; done
  put docs/manual/guide/a.md "$(seq $(($3 - 4)))\n"
  put docs/manual/guide/a.svg 'not counted\n'
  for page in CHANGELOG docs/rules/README docs/contributing/a; do put $page.md "$(seq 60000)\n"; done
  for locale in C C.UTF-8; do (LC_ALL=$locale && export LC_ALL && text); done >both 2>&1
  expect $(($2 * 2)) "$1" cat both
  rm -r ./*.md benchmarks both
}

test_text() {
  words_of . 0 50000
  words_of '^the manual: 50001 words, the limit is 50000' 1 50001
  for file in lib/a.cpp include/peerq/a.hpp tests/b.cpp; do
    text_of . 0 $file "$(seq 1000)\n"
    text_of 'the limit is 1000' 1 $file "$(seq 1001)\n"
  done
  text_of . 0 lib/a.cpp "$(printf '%0110d' 0)\n"
  text_of '^lib/a.cpp:1: the line is longer' 1 lib/a.cpp "$(printf '%0111d' 0)\n"
  text_of . 0 lib/a.cpp '// work to share: the workers/ share a mirror image\n'
  for word in '/wo''rk/main' '../sha''red/X.md' 'TO''DO: later' 'see RU''N.md'; do
    text_of '^lib/a.cpp:1: ' 1 lib/a.cpp "// $word\n"
  done
  for word in 'an''ew' 'He''ir' 'trial'' votes' 'turned'' away' 'in'' vain' 'men''ded'; do
    text_of '^lib/a.cpp:1: use the standard technical term' 1 lib/a.cpp "// $word\n"
  done
  text_of . 0 lib/a.cpp '// their amended begin_anew\n'
  text_of 'no test has S2 ' 1 docs/rules/README.md '### <a id="s1"></a>S1 One\n### <a id="s2"></a>S2 Two\n'
  text_of 'S1 lacks its anchor' 1 docs/rules/README.md '### <a id="s2"></a>S1 One\n'
  text_of 'no test has S1 ' 1 tests/a.cpp 'TEST_CASE("S12") {}\n'
}

# steps_of PATTERN COUNT CODE...: the findings for each piece of code, as the body of a void function.
steps_of() {
  finding=$1 && times=$2 && shift 2
  for code in "$@"; do
    put a.cpp "void run() {\n  $code\n}\n"
    expect "$times" "$finding" python3 -B "$tools/check_steps.py" a.cpp
  done
}

test_steps() {
  steps_of '^a.cpp:2: a \?: stands in' 1 'c ? a() : b();' 'c && d ? a() : b();' 'if (d) c ? x = 1 : ++y;' \
    'if (d) { return c ? a() : b(); }' 'post([&] { c ? a() : b(); });' 'case A::b: c ? a() : b();'
  steps_of '^a.cpp:2: .* comma' 1 'return a = b, true;' 'x = c ? (f(), y) : z;' 'if (c) a(), b();' \
    'while (a(), c) b();' 'x = a < b, y = c > d;'
  steps_of '^a.cpp:2: .* cast to void' 1 'return void(x = y);' 'return static_cast<void>(f());' \
    'return (void)f();'
  steps_of . 0 'x = c ? a() : b();' 'f(c ? a : b, d);' '(c ? a : b).clear();' 'int a = 1, b = 2;' \
    'post([&] { return c ? 1 : 2; });' '(f(values), ...);' 'for (a = 0; a < b; ++a, --b) f();' \
    '(void)f();' 'case 1: (void)f();' 'static_cast<void>(f());' 'std::function<void(int, int)> f;' \
    'x = std::pair<int, int>{1, 2};' 'f("a(), b();");  // c ? a() : b();'
}

# imports_of FINDING COUNT FILE CODE...: checks each piece of code, as that file of the Python package.
imports_of() {
  finding=$1 && times=$2 && file=$3 && shift 3
  for code in "$@"; do
    rm -rf peerq
    for folder in . _worker celery; do put "peerq/$folder/__init__.py" ''; done
    for module in _call _message _queue celery/_b; do put "peerq/$module.py" ''; done
    put peerq/_service.py 'from ._queue import Queue\n'
    put peerq/_worker/child.py 'from .._service import Service\n'
    put "peerq/$file" "$code\n"
    expect "$times" "$finding" python3 -B "$tools/check_imports.py" peerq
    [ "$(wc -l <output)" -eq "$times" ] || fail "unexpected output for $code"
  done
}

test_imports() {
  imports_of '^peerq/_queue.py:[12]: .* subpackage' 1 _queue.py 'from ._worker.job import A, B' \
    'from . import celery' 'import peerq.celery' 'if TYPE_CHECKING:\n from ._worker import job' \
    'def send():\n from ._worker import job' 'def work():\n from peerq import celery' \
    'a = __import__(f"{__package__}._worker.job")'
  imports_of . 0 _queue.py 'def work():\n from ._worker.worker import A' 'import celery' 'from . import _call'
  imports_of '^peerq/celery/_a.py:1: .* subpackage' 1 celery/_a.py 'from .._worker.job import Job' \
    'importlib.import_module("peerq._worker")'
  imports_of . 0 celery/_a.py 'from .._queue import Queue' 'from ._b import B'
  imports_of '^peerq/_call.py:[12]: .* higher layer' 1 _call.py 'from ._message import A, B' 'import peerq' \
    'def wait():\n from . import _message' 'if TYPE_CHECKING:\n from ._service import Service'
  imports_of 'cycle: .*_queue.py -> ' 1 _queue.py 'if TYPE_CHECKING:\n from ._service import Service' \
    'def work():\n from ._worker.child import main'
  imports_of 'in no layer' 1 _new.py 'from ._call import Call'
}

# tidy_says BODY: the findings of the lint on a small project, with a clang-tidy that does this.
tidy_says() {
  rm -rf cache
  tidy_again "$@"
}

# tidy_again SCRIPT OPTION...: as tidy_says, but it keeps the record of the units that passed.
tidy_again() {
  program build/tidy.sh "[ \"\$1\" != --version ] || exit 0\n$1"
  shift
  python3 -B "$tools/check_tidy.py" "$work/build" "$work/build/tidy.sh" "$work/cache" 1 "$@"
}

# linted OPTION...: the names of the sources that clang-tidy is given, in brackets.
linted() {
  : >build/given
  tidy_again '{ echo "$4"; cat "$4"; } >>build/given' "$@"
  echo "[$(grep -o '[a-z]\.cpp' build/given | cut -c 1 | sort | tr -d '\n')]"
}

commit_all() {
  git add .
  git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit -qm sources
}

test_lint() {
  put include/peerq/a.hpp 'int a();\n'
  put lib/node/x/b.hpp '#include "peerq/a.hpp"\n#include "node/x/c.hpp"\n'
  put lib/node/x/c.hpp '#include "node/x/b.hpp"\n'
  put lib/node/x/x.cpp '#include "b.hpp"\n#include <string>\n'
  put lib/y/y.cpp 'int y;\n'
  put lib/y/z.cpp '#include "node/x/b.hpp"\n'
  put build/generated.cpp ''
  put build/Unity/y.cxx "#include \"$work/lib/y/y.cpp\"\n#include \"$work/lib/y/z.cpp\"\n"
  for file in lib/node/x/x.cpp build/Unity/y.cxx build/generated.cpp; do
    printf '{"directory": ".", "command": "c++ -c %s", "file": "%s"},' "$work/$file" "$work/$file"
  done | sed 's/^/[/; s/,$/]/' >build/compile_commands.json
  put .clang-tidy ''
  put .gitignore 'build\ncache\n'
  git init -q .
  expect 1 '\[xyz]' linted
  expect 1 '\[]' linted
  for change in include/peerq/a.hpp=xyz lib/node/x/c.hpp=xyz lib/node/x/x.cpp=x lib/y/y.cpp=yz \
    .clang-tidy=xyz; do
    echo >>"${change%=*}"
    expect 1 "\\[${change#*=}]" linted
  done
  for change in README= lib/y/y.cpp=y include/peerq/a.hpp=x .clang-tidy=xyz; do
    commit_all
    rm -r cache
    echo >>"${change%=*}"
    expect 1 "\\[${change#*=}]" linted --since HEAD
  done
  # An edit of the configuration selects all sources, unless it is a comment or switches a check off.
  git config color.ui always
  for change in '$a # why=' '$a \\  -bugprone-a,=' '$a \\  bugprone-b,=xyz' '$a \\  - {key: a}=xyz' \
    '$a \\  # part of a check=xyz' '/bugprone-a/d=xyz'; do
    commit_all
    rm -r cache
    sed -i "${change%=*}" .clang-tidy
    expect 1 "\\[${change#*=}]" linted --since HEAD
  done
  rm -r cache
  expect 1 '\[xyz]' linted --since no_such_commit

  # A commit that a script made is skipped, but not an edit before or after it.
  commit_all
  echo >>lib/y/y.cpp
  commit_all
  for file in lib/node/x/x.cpp lib/y/y.cpp lib/y/z.cpp; do echo >>$file; done
  commit_all
  put .git-blame-ignore-revs "# scripted\n$(git rev-parse HEAD)\n"
  for change in 1= 2=y; do
    rm -r cache
    expect 1 "\\[${change#*=}]" linted --since "HEAD~${change%=*}"
  done
  echo >>lib/y/z.cpp
  expect 1 '\[z]' linted --since HEAD~1
  # Nor is an edit of a file that such a commit has moved since.
  git mv lib/y/z.cpp lib/y/old.cpp && commit_all
  echo >>lib/y/old.cpp && commit_all
  git mv lib/y/old.cpp lib/y/z.cpp && commit_all
  git rev-parse HEAD >>.git-blame-ignore-revs
  rm -r cache
  expect 1 '\[z]' linted --since HEAD~2

  # A file that has passed is not read again, although it still differs from the commit.
  commit_all
  for change in lib/y/y.cpp=y lib/y/z.cpp=z include/peerq/a.hpp=x README= .clang-tidy=xyz lib/y/y.cpp=y; do
    echo >>"${change%=*}"
    expect 1 "\\[${change#*=}]" linted --since HEAD
  done
  # A header has not passed if one of its two units failed.
  echo >>include/peerq/a.hpp
  expect 1 'failed without a finding' tidy_again '[ "${4##*/}" != x.cpp ]'
  expect 1 '\[x]' linted --since HEAD

  expect 0 . tidy_says 'exit 0'
  finds='echo "$PWD/lib/y/y.cpp:1:2: error: bad"; exit 1'
  expect 1 '^lib/y/y.cpp:1:2: error: bad' tidy_says "$finds"
  expect 1 '^lib/y/y.cpp:1:2: error: bad' tidy_again "$finds"
  for end in 'exit 1' 'kill -11 $$'; do
    expect 1 'failed without a finding on lib/node/x/x.cpp' tidy_says "$end"
    expect 1 'failed without a finding on build/Unity/y.cxx' tidy_says "$end"
  done
  echo '[]' >build/compile_commands.json
  expect 1 'no translation unit' tidy_says 'exit 0'
}

deb822() { awk -v suite=bookworm -f "$tools/apt_deb822.awk" "$1"; }
one_line() { awk -v suite=bookworm -f "$tools/apt_one_line.awk" "$1"; }

test_apt() {
  put a.sources '# c\nTypes: deb deb-src\nURIs: http://a.example/debian
Suites: bookworm bookworm-updates\nComponents: main
Signed-By: /k.gpg\n\nTypes: deb\nURIs: http://b.example/\nSuites: bookworm-security\nComponents: main\n'
  expect 1 '^http://a.example/debian\|/k.gpg\|$' deb822 a.sources
  expect 1 . deb822 a.sources
  put b.sources 'Enabled: no\nTypes: deb\nURIs: http://a.example/\nSuites: bookworm\nComponents: main\n'
  expect 0 . deb822 b.sources
  put c.sources 'Types: deb-src\nURIs: http://a.example/\nSuites: bookworm\nComponents: main\n'
  expect 0 . deb822 c.sources
  put d.list '# deb http://x.example/ bookworm main
deb [arch=amd64 signed-by=/k.gpg] http://a.example/d bookworm contrib main\n'
  expect 1 '^http://a.example/d\|/k.gpg\|$' one_line d.list
  expect 1 . one_line d.list
  put e.list 'deb [trusted=yes] file:/mirror bookworm main\ndeb http://b.example bookworm-updates main\n'
  expect 1 '^file:/mirror\|\|yes$' one_line e.list
  expect 1 . one_line e.list
}

# program FILE BODY: an executable shell script.
program() {
  put "$1" "#!/bin/sh\n$2\n"
  chmod +x "$1"
}

# status_of COMMAND...: prints its exit status.
status_of() {
  status=0
  "$@" >/dev/null 2>&1 || status=$?
  echo "status $status"
}

test_soak() {
  one="$tools/soak_one.sh $work power"
  program soak_power 'echo "power: images 5 violations 0 seed 1 seconds 1"'
  expect 1 '^status 0$' status_of $one
  program soak_power 'echo "power: images 5 violations 2 seed 1 seconds 1"; exit 1'
  expect 1 '^status 1$' status_of $one
  program soak_power 'echo "power: images 5 violations 2 seed 1 seconds 1"'
  expect 1 '^status 1$' status_of $one
  program soak_power 'echo done'
  expect 1 '^status 1$' status_of $one
  program soak_power 'kill -6 $$'
  expect 1 '^status 1$' status_of $one
  program soak_power 'exit 2'
  expect 1 '^status 2$' status_of $one
  rm soak_power
  expect 1 '^status 1$' status_of $one
}

test_planted() {
  put tests/properties/soak/planted.txt 'one detect\ntwo detect
three broken\nfour missing_program\nfive usage\nsix crash\neight unable\nnine abandons\nten detect
ten finds\nraft_half detect\nraft_half finds\nraft_whole finds\nraft_whole finds\n'
  said='echo "detect: runs 5 violations 0 seed 1 seconds 1"'
  program detect 'if [ "$PEERQ_PLANT" = one ]; then
    echo "detect: runs 5 violations 2 seed 1 seconds 1"; exit 1; fi; '"$said"
  program broken 'exit 1'
  program finds "$said"'; [ -z "$PEERQ_PLANT" ] || { echo "finds: runs 5 violations 1 seed 1"; exit 1; }'
  program usage '[ -z "$PEERQ_PLANT" ] || exit 2'
  program crash '[ -z "$PEERQ_PLANT" ] || kill -11 $$'
  program unable '[ -z "$PEERQ_PLANT" ] || { echo "unable: no space left on device"; exit 1; }'
  program abandons "$said"'; [ -z "$PEERQ_PLANT" ] || exit 1'
  planted="$tools/planted.sh $work $work"
  expect 1 '^planted: 1 of 1$' $planted one
  expect 1 '^status 0$' status_of $planted one
  expect 1 '^planted: 1 of 9$' $planted one two three four five six seven eight nine
  expect 1 '^status 1$' status_of $planted one two
  expect 1 'two +not found by' $planted two
  expect 1 'three +its detector fails without' $planted three
  expect 5 'its detector (fails without|failed, but not with a violation)' $planted four five six eight nine
  expect 1 'seven +no detector' $planted seven
  expect 1 '^planted: 1 of 2$' $planted ten
  expect 1 '^raft rules 1 of 2$' $planted raft_half raft_whole
  expect 1 '^status 1$' status_of $planted
}

# A copy of ./run that installs no packages.
copy_run() {
  cp "$source_dir/run" "$source_dir/CMakePresets.json" .
  copy_tools
  echo 'need() { :; }; unpack_prometheus() { :; }' >>tools/dev/packages.sh
}

# CI runs each quick soak once, also after a failed test. A finding of the check ends it at once.
test_ci() {
  copy_run
  (cd "$source_dir" && cp --parents .ci/run tests/properties/soak/programs.txt "$work")
  echo 'with_mounts() { "$@"; }' >>tools/dev/tests.sh
  put tools/dev/check.sh '[ "$FAILING" != check ]\n'
  program cmake 'exit 0'
  program test_program '[ "$FAILING" != test ]'
  put build/dev/CTestTestfile.cmake "add_test(dev $work/test_program)\n"
  program tools/dev/soak_one.sh '[ "$2" != "$FAILING" ]'
  ci() { env PATH="$work:$PATH" PEERQ_BUILD_DIR="$work/build" FAILING="$1" .ci/run; }
  expect 1 '^status 0$' status_of ci none
  ci none 2>&1 | sed -n 's/.*Test .*: soak \([a-z]*\) .*Passed.*/\1/p' | sort >ran
  sed -n 's/^\([a-z]*\) .*| --[^|]*$/\1/p' tests/properties/soak/programs.txt | sort | diff - ran ||
    fail "CI does not run each quick soak once"
  for failing in check test sim kill; do expect 1 '^status 1$' status_of ci $failing; done
  expect 3 '^ci: (check passed|test failed|soak passed) in' ci test
  expect 1 '^ci: ' ci check
  expect 1 '^run: building' env PATH="$work:$PATH" PEERQ_BUILD_DIR="$work/build" ./run test --full
}

# The count of random steps comes before ctest's summary, and a run of all tests needs a million of them.
test_tests() {
  copy_run
  program cmake 'exit 0'
  for tree in dev release asan tsan; do
    put build/$tree/build.ninja ''
    put build/$tree/CMakeCache.txt \
      'PEERQ_BUILD_TESTS:BOOL=ON\nPEERQ_BUILD_BENCHMARKS:BOOL=ON\nPEERQ_BUILD_ALL_EXAMPLES:BOOL=ON\n'
  done
  program ctest 'case "$*" in *" -N") echo "Total Tests: 1" && exit ;; esac
    mkdir -p "$2/Testing/Temporary"
    echo "model naive: steps $STEPS entries 1" >"$2/Testing/Temporary/LastTest.log"
    for output in "$2/report" /dev/stdout; do
      printf "100%% tests passed, 0 tests failed out of 1\\n\\nTotal Test time (real) = 1 sec\\n" >>$output
    done'
  test="env PATH=$work:$PATH PEERQ_BUILD_DIR=$work/build ./run test --all"
  export STEPS=1000000
  expect 1 '^random command steps 1000000$' $test
  last_line() { "$@" | tail -n 1; }
  expect 1 '^Total Test time' last_line $test
  expect 1 '^status 0$' status_of $test
  expect 2 '^run: building [at]san' $test
  expect 1 '^run: building asan' $test --no-tsan
  expect 0 '^run: building tsan' $test --no-tsan
  export STEPS=999999
  expect 1 'at least 1000000 random command steps' $test
  expect 1 '^status 1$' status_of $test
  expect 1 '^status 0$' status_of ${test% --all}
  expect 1 '^status 0$' status_of ${test% --all} --fast
  expect 1 '^status 0$' status_of $test model

  # The quick set builds one target of one tree, and says at its end what it leaves out.
  last_lines() { "$@" | tail -n 7; }
  expect 1 '^run: building' ${test% --all}
  expect 1 '^run: building dev \(peerq_quick\)' ${test% --all}
  expect 2 'test --all adds|^100% tests passed' last_lines ${test% --all}
  expect 0 'test --all adds' ${test% --all} --full

  program ctest 'echo "model naive: steps 5 entries 1" >"$2/Testing/Temporary/LastTest.log"
    printf "%s\\n" "1/2 Test #1: a ...***Failed" "why it failed" "2/2 Test #2: b ... Passed" "why it passed" \
      >"$2/report"'
  expect 1 '^why it failed$' ${test% --all}
  expect 0 'why it passed' ${test% --all}

  # Only --all, or a filter that selects them, runs the tests with outside clients and needs their packages.
  echo 'need() { echo "needs $*"; }' >>tools/dev/packages.sh
  program ctest 'case "$*" in
      *"-L "*" -R model -N" | *"-L loop_device"* | *"-L frozen"*) echo "Total Tests: 0" ;;
      *" -N") echo "Total Tests: 1" ;;
      *) echo "runs $*" ;;
    esac'
  expect 1 '^needs .*clients' $test
  expect 0 '^runs .*clients' $test
  expect 0 '^needs .*clients' ${test% --all}
  expect 1 '^runs .*-L .quick' ${test% --all}
  expect 1 '^runs .*-LE .*clients' ${test% --all} --full
  expect 1 '^needs .*celery' ${test% --all} --full
  expect 0 '^needs .*clients' ${test% --all} --full
  expect 0 '^needs .*clients' ${test% --all} model
  expect 1 '^needs .*clients' ${test% --all} celery

  # The release tree is built only for a filter that selects its cost tests.
  expect 0 '^run: building release' $test
  expect 1 '^run: building release \(peerq_cost\)' ${test% --all} cost:
  expect 0 '^run: building release' ${test% --all} model
}

# A suite that fails loses neither its own lines nor those of the others.
test_bench() {
  copy_run
  bin=build/release/bin
  program cmake 'exit 0'
  put build/release/build.ninja ''
  put build/release/CMakeCache.txt 'PEERQ_BUILD_TESTS:BOOL=ON\nPEERQ_BUILD_BENCHMARKS:BOOL=ON\n'
  mkdir -p temporary
  program $bin/peerq_bench 'echo "measured $1" >"$3"; [ "$1" != local ]'
  bench="env PATH=$work:$PATH PEERQ_BUILD_DIR=$work/build TMPDIR=$work/temporary ./run bench"
  expect 1 '^status 1$' status_of $bench engine local embed --json lines
  expect 3 'measured (engine|local|embed)' cat lines
  expect 1 '^status 0$' status_of $bench engine embed --json lines
  expect 2 measured cat lines
  expect 0 . ls temporary

  # Only the suites that need servers get them, and they run only when they are named.
  echo 'unpack_servers() { echo unpacked; }' >>tools/dev/packages.sh
  echo 'install_python_queues() { echo installed; }' >>tools/dev/packages.sh
  program $bin/peerq_bench 'echo "measured $1|$2|$3"'
  expect 7 '^measured' $bench
  expect 0 'unpacked|installed|peers|everyday' $bench
  expect 3 '^(unpacked|installed|measured everyday\|--quick\|)$' $bench everyday --quick
  expect 2 '^(unpacked|installed|measured peers\|--only\|a b)$' $bench peers --only 'a b'
  expect 1 '^status 2$' status_of $bench peers --only
}

# The servers are unpacked once, with all of Erlang and only the missing libraries, and never installed.
test_servers() {
  program bin/apt-get 'echo "$*" >>"$CALLS"
    case "$*" in
      "-s "*) for name in libc6 liblzf1 cron erlang-base nats-server; do echo "Inst $name (1)"; done ;;
      *download*) [ -z "$BROKEN" ] && touch nats-server.deb ;;
    esac'
  program bin/dpkg-query 'echo "installed libc6"; echo "installed erlang-base"'
  program bin/dpkg-deb 'mkdir -p usr/sbin; ln -s /bin/echo usr/sbin/nats-server'
  program unpack "set -eu; root='$source_dir' builds=build; . '$tools/packages.sh'; unpack_servers"
  unpack="env PATH=$work/bin:$PATH CALLS=$work/calls"
  expect 1 '^status 1$' status_of $unpack BROKEN=yes ./unpack
  expect 0 '^servers$' ls build
  rm calls
  expect 1 '^status 0$' status_of $unpack BROKEN= ./unpack
  expect 1 '^status 0$' status_of $unpack BROKEN= ./unpack
  expect 1 ' download erlang-base nats-server liblzf1$' cat calls
  expect 0 install grep -v '^-s ' calls
  expect 1 '^--port 1$' build/servers/bin/nats-server --port 1
}

# result SUITE CASE VALUE FLOOR UNIT RATIO [VERSION]: adds a line to the benchmarks' results.
result() {
  printf '{"suite":"%s","case":"%s","value":%s,"floor_value":%s,"unit":"%s","ratio":%s%s}\n' \
    "$1" "$2" "$3" "$4" "$5" "$6" "${7:+,\"floor_version\":\"$7\"}" >>benchmarks/results.jsonl
}

# The published pages and charts are those of the published data.
check_published_figures() {
  made='README.md benchmarks/RESULTS.md benchmarks/peers.svg benchmarks/scale.svg'
  (cd "$source_dir" && cp --parents $made benchmarks/results.jsonl "$work")
  $update
  for file in $made; do
    cmp -s $file "$source_dir/$file" || fail "$file differs from the results; run tools/dev/bench_pages.py"
  done
}

test_figures() {
  update="python3 -B $tools/bench_pages.py --root ."
  check_published_figures

  for case in consumer/0us/sqlite-128 consumer/10us/sqlite-128 sqlite/senders-1 python/worker/sqlite-128 \
    python/worker/sqlite-1 simulated-disk/sqlite/senders-1; do
    result first $case 400.4 1 messages/s 0.5 3.40
  done
  result first consumer/10us/sqlite-1 123456 1 messages/s 3.999 '3<4'
  for case in consumer 10us/consumer; do
    result first threads/client/$case 400.4 1 messages/s 0.5
  done
  for case in redis/consumer redis/senders-8 rabbitmq/consumer rabbitmq/senders-8; do
    result everyday "plain/$case" 400.4 1 messages/s 0.5 3.40
  done
  result a latency 12.345 1234567 'us (p50)' 0.999
  result a writes 1 1 'bytes + 1' 1
  put README.md 'before\n<!-- headline: begin -->\nstale\n<!-- headline: end -->\nafter\n'
  table='| what | peerq | baseline | speed | case |\n| --- | ---: | ---: | ---: | --- |\n'
  rows='| x | stale | | | `a/latency` |\n| y | | | | `a/writes` |\n'
  put benchmarks/RESULTS.md "$table$rows\n| peerq |\n| --- |\n| kept |\n"
  expect 1 '^status 0$' status_of $update
  expect 2 '^(before|stale|after)$' cat README.md
  expect 15 '^\|' cat README.md
  expect 2 '^\| Two threads: .* \| std::deque \| 0.50× \|$' cat README.md
  expect 1 '^\| Client::open: .* \| 400/s \| SQLite 3.40, 128 rows \| 0.50× \|$' sed -n 5p README.md
  expect 1 '^\| Client::open: .* \| 123,000/s \| SQLite 3<4, 1 row \| 3.99× \|$' sed -n 7p README.md
  expect 1 '^!\[.*\]\(benchmarks/peers.svg\)$' cat README.md
  expect 1 '^status 0$' status_of python3 -c 'import xml.dom.minidom as x; x.parse("benchmarks/peers.svg")'
  expect 13 'width="(310.0" .*"faster"|38.8" .*"slower")' cat benchmarks/peers.svg
  expect 1 '^\| x \| 12.3 µs \| 1,230,000 µs \| 0.99× \| `a/latency` \|$' cat benchmarks/RESULTS.md
  expect 1 '^\| y \| 0 bytes \| 0 bytes \|' cat benchmarks/RESULTS.md
  expect 1 '^\| kept \|$' cat benchmarks/RESULTS.md

  # A new run replaces all results of its suites, and no others.
  put run.jsonl '{"suite":"a","case":"latency","value":7,"floor_value":14,"unit":"ms","ratio":2}\n'
  expect 1 'lack the case a/writes' $update run.jsonl
  put benchmarks/RESULTS.md "$table| x | | | | a/latency |\n"
  expect 1 '^status 0$' status_of $update run.jsonl
  expect 1 '^\| x \| 7 ms \| 14 ms \| 2.00× \|' cat benchmarks/RESULTS.md
  expect 1 '"suite":"a"' cat benchmarks/results.jsonl

  cp README.md first
  result first sqlite/senders-1 1 1 messages/s 1
  put benchmarks/RESULTS.md "$table| x | | | | a/none |\n"
  expect 1 'lack the case a/none' $update
  put benchmarks/RESULTS.md "$table| x | a/latency |\n"
  expect 1 'has 2 cells instead of 5' $update
  cmp -s first README.md || fail "a failed run changed the README"
  put README.md 'no markers\n'
  expect 1 'needs the line' $update
  put benchmarks/results.jsonl '{"suite":'
  expect 1 'is not JSON' $update
  expect 1 '^status 1$' status_of $update
}

"test_$2"
[ $failures -eq 0 ]
