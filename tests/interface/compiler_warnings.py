"""Checks that mistakes which compile get a warning that says what to write, and that it is never an error.

Usage: compiler_warnings.py COMPILER INCLUDE_DIRECTORY [BOOST_INCLUDE_DIRECTORY...]
"""

from __future__ import annotations

import os
import re
import subprocess
import sys

HANDLER_ADVICE = "return a bool"
OPTIONS_ADVICE = "declare them as a variable"

HANDLERS = """
#include <cstdlib>
#include <future>
#include <peerq/typed.hpp>
enum Code { fine, broken };
using Job = const peerq::Delivery&;
using Names = peerq::TypedQueue<std::string, peerq::StringCodec>;
"""
# Each statement, and whether it gets the warning.
HANDLER_CASES = [
    ('peerq::Consumer c(q, [](Job) { return std::system("true"); });', True),
    ("peerq::Consumer c(q, [](Job) { return broken; });", True),
    ("peerq::Consumer c(q, [](Job) { return std::future<long>(); });", True),
    ("auto c = Names(q).consume([](const std::string&) { return 1; });", True),
    ("peerq::Consumer c(q, [](Job) { return true; });", False),
    ("peerq::Consumer c(q, [](Job) { return peerq::errc::timeout; });", False),
    ("peerq::Consumer c(q, [](Job) { return std::errc::io_error; });", False),
    ("peerq::Consumer c(q, [](Job) { return peerq::Outcome::Kind::retry; });", False),
    ("peerq::Consumer c(q, [q](Job) { return q.purge(); });", False),
]

COROUTINES = """
#include <boost/asio/as_tuple.hpp>
#include <peerq/asio.hpp>
using namespace std::chrono_literals;
namespace asio = boost::asio;
"""
# A compiler warns once for each type of options, so those without a warning come first.
OPTIONS_CASES = [
    ("const peerq::ReceiveOptions o{.wait = 1s}; (void)peerq::async_receive(q, o);", False),
    ("(void)peerq::async_receive(q);", False),
    ("(void)peerq::async_receive(q, {});", False),
    ("(void)peerq::async_receive(q, {.wait = 1s}, asio::use_future);", False),
    ("(void)peerq::async_receive(q, {.wait = 1s});", True),
    ('(void)peerq::async_send(q, "", peerq::SendOptions{.priority = 9}, asio::use_awaitable);', True),
    ('(void)peerq::async_request(q, "", {.timeout = 1s}, asio::as_tuple(asio::deferred));', True),
]
COROUTINE_HANDLER = "peerq::Consumer c(q, [](peerq::Delivery) -> asio::awaitable<int> { co_return 1; });"


def check(command: list[str], prelude: str, cases: list[tuple[str, str | None]]) -> None:
    """Each case is a statement and the advice that it must get, if any."""
    source = prelude
    expected = {}
    for number, (statement, advice) in enumerate(cases):
        source += f"void case_{number}(const peerq::Queue& q) {{ {statement} }}\n"
        if advice:
            expected[source.count("\n")] = advice
    flags = ["-std=c++20", "-fsyntax-only", "-Wall", "-Wextra", "-Wpedantic", "-Werror"]
    ended = subprocess.run([*command, *flags, "-xc++", "-"], input=source, capture_output=True, text=True,
                           env={**os.environ, "LC_ALL": "C"})
    assert ended.returncode == 0, ended.stderr
    lines = {int(line) for line in re.findall(r"^<stdin>:(\d+):\d+:", ended.stderr, re.MULTILINE)}
    assert lines == set(expected), ended.stderr
    warnings = [line for line in ended.stderr.splitlines() if ": warning: " in line]
    assert len(warnings) == len(expected), ended.stderr
    for advice in set(expected.values()):
        assert sum(advice in line for line in warnings) == list(expected.values()).count(advice), ended.stderr


def corrupts_temporaries(compiler: str) -> bool:
    macros = subprocess.check_output([compiler, "-dM", "-E", "-xc++", os.devnull], text=True)
    return "__clang__" not in macros and re.search(r"__GNUC__ 1[0-2]$", macros, re.MULTILINE) is not None


def main(compiler: str, include: str, *boost: str) -> None:
    handlers = [(statement, HANDLER_ADVICE if warns else None) for statement, warns in HANDLER_CASES]
    # An installed peerq is a system header, in which compilers normally hide warnings.
    for flag in ("-I", "-isystem"):
        check([compiler, flag, include], HANDLERS, handlers)
    advice = OPTIONS_ADVICE if corrupts_temporaries(compiler) else None
    options = [(statement, advice if warns else None) for statement, warns in OPTIONS_CASES]
    check([compiler, "-isystem", include, *(f"-I{path}" for path in boost)], COROUTINES,
          [*options, (COROUTINE_HANDLER, HANDLER_ADVICE)])


if __name__ == "__main__":
    main(*sys.argv[1:])
