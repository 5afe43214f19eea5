"""Checks that a mistake gets one short compiler error that says what to write, and correct code gets none.

Usage: compiler_errors.py COMPILER [FLAG...]
"""

from __future__ import annotations

import os
import re
import subprocess
import sys

PRELUDE = """
#include <boost/asio/as_tuple.hpp>
#include <boost/system/result.hpp>
#include <cstdlib>
#include <filesystem>
#include <future>
#include <peerq/asio.hpp>
#include <variant>
using namespace std::chrono_literals;
namespace asio = boost::asio;
using Job = const peerq::Delivery&;
using Names = peerq::TypedQueue<std::string, peerq::StringCodec>;
using Name = const std::string&;
template <class R> R handler(Job);
template <class R> R typed_handler(Name);
template <class R> R batch_handler(std::span<const peerq::Delivery>);
using NameBatch = std::span<const peerq::TypedDelivery<std::string>>;
enum CurlCode { curl_ok, curl_failed };
enum class JobStatus { ok, failed };
struct GrpcStatus { bool ok() const; std::string error_message() const; };
struct Incomplete;
struct Event { std::string what() const; };
struct LazyTask { struct promise_type; };
struct LazyAwaitable { std::suspend_always operator co_await() const; };
struct LazySender { using sender_concept = void; };
using Deferred = decltype(std::declval<asio::steady_timer&>().async_wait(asio::deferred));
"""

RETURN_A_BOOL = "Return a bool such as `code == 0`"
NEVER_RUNS = "returns work that would never run"
SAY_HOW_IT_ENDED = "a handler of batches must say how its batch ended"
GIVE_A_UNIT = "write peerq::RateLimit::per_second"

# A compiler reports each type once, so no type is in two cases.
PLAIN_VALUES = ["double", "JobStatus", "const unsigned&", "std::string", "const char*", "peerq::Sent",
                "std::optional<JobStatus>", "std::future<long>", "std::shared_future<CurlCode>",
                "asio::awaitable<short>", "asio::awaitable<std::tuple<std::error_code>>",
                "asio::awaitable<std::future<int>>", "std::runtime_error",
                "std::optional<std::unique_ptr<std::exception>>", "std::optional<std::vector<peerq::Error>>",
                "peerq::Result<std::vector<std::future<void>>>",
                "peerq::Result<std::variant<int, std::runtime_error>>",
                "std::optional<std::pair<int, std::error_code>>", "peerq::Result<std::vector<GrpcStatus>>",
                "std::vector<peerq::Result<std::future<void>>>"]
UNSTARTED_WORK = ["LazyTask", "LazyAwaitable", "std::suspend_always", "LazySender", "Deferred",
                  "std::function<peerq::Outcome()>", "std::packaged_task<void()>", "peerq::Result<LazyTask>",
                  "asio::awaitable<asio::awaitable<void>>"]
VERDICTS = ["void", "bool", "const bool&", "peerq::Outcome", "const peerq::Outcome&", "peerq::Outcome::Kind",
            "peerq::Error", "peerq::errc", "std::errc", "std::error_code", "boost::system::error_code",
            "std::exception_ptr", "std::optional<peerq::Error>", "std::optional<std::errc>",
            "std::optional<int>", "peerq::Result<void>", "peerq::Result<std::uint64_t>",
            "peerq::Result<JobStatus>", "peerq::Result<std::optional<peerq::RedriveStatus>>",
            "boost::system::result<std::string>", "std::vector<peerq::Result<peerq::Sent>>", "GrpcStatus",
            "std::future<void>", "std::shared_future<peerq::Result<int>>", "asio::awaitable<void>",
            "asio::awaitable<peerq::Result<peerq::Sent>>", "asio::awaitable<GrpcStatus>",
            "std::optional<std::runtime_error>", "std::optional<std::filesystem::path>",
            "std::optional<std::shared_ptr<Incomplete>>", "peerq::Result<peerq::Attributes>",
            "peerq::Result<std::vector<peerq::Delivery>>", "peerq::Result<std::variant<int, std::string>>",
            "peerq::Result<std::vector<peerq::Result<void>>>", "std::optional<std::array<int, 2>>",
            "peerq::Result<std::vector<Event>>"]


def consumer_of(result: str) -> str:
    return f"peerq::Consumer c(q, handler<{result}>);"


# Each statement, and what the first line of its error must say.
REFUSED = [
    ('peerq::Consumer c(q, [](Job) { return std::system("true"); });', RETURN_A_BOOL),
    ("auto c = Names(q).consume([](Name) { return curl_failed; });", RETURN_A_BOOL),
    ("auto c = Names(q).consume({}, typed_handler<asio::awaitable<char>>);", RETURN_A_BOOL),
    ("auto c = Names(q).consume([](Name) { return [] {}; });", NEVER_RUNS),
    *((consumer_of(result), RETURN_A_BOOL) for result in PLAIN_VALUES),
    *((consumer_of(result), NEVER_RUNS) for result in UNSTARTED_WORK),
    *((f"auto c = peerq::consume_batches(q, {{}}, batch_handler<{result}>);", SAY_HOW_IT_ENDED)
      for result in ("void", "std::future<void>", "asio::awaitable<void>")),
    ("auto c = Names(q).consume_batches({}, [](NameBatch) {});", SAY_HOW_IT_ENDED),
    ("peerq::QueueDeclaration d{.rate = {20}};", GIVE_A_UNIT),
    ("peerq::QueueOptions o{.group_rate = {0.5, 2}};", GIVE_A_UNIT),
    ('(void)q.send({"a", "b"});', "deleted"),
]
# Each statement, and the constraint that its error must name.
WRONG_PARAMETERS = [
    ("peerq::Consumer c(q, [](int) {});", "TakesDeliveryAndOptionalStopToken"),
    ("auto c = peerq::consume_batches(q, {}, handler<bool>);", "TakesBatchAndOptionalStopToken"),
    ("auto c = Names(q).consume([](int) {});", "TakesValueAndOptionalDeliveryAndStopToken"),
    ("auto c = Names(q).consume({}, [](std::stop_token, Name) {});",
     "TakesValueAndOptionalDeliveryAndStopToken"),
]
ACCEPTED = [
    *map(consumer_of, VERDICTS),
    "auto c = Names(q).consume(typed_handler<GrpcStatus>);",
    "auto c = Names(q).consume(typed_handler<asio::awaitable<bool>>);",
    "auto c = peerq::consume_batches(q, {.batch_wait = 1s}, batch_handler<asio::awaitable<bool>>);",
    "auto c = Names(q).consume_batches({}, [](NameBatch, std::stop_token) { return peerq::done; });",
    'peerq::Consumer c(q, [&](Job) { return peerq::done_and(peerq::Transaction().send(q, "")); });',
    "const peerq::ReceiveOptions o{.wait = 1s}; (void)peerq::async_receive(q, o);",
    "(void)peerq::QueueDeclaration{.rate = peerq::RateLimit::per_second(20), .group_rate = {.burst = 2}};",
    "(void)peerq::async_receive(q);",
    "(void)peerq::async_receive(q, {});",
    "(void)peerq::async_receive(q, {.wait = 1s}, asio::use_future);",
    "peerq::async_receive(q, {.wait = 1s}, [](auto) {});",
    "(void)peerq::async_receive(q, {.wait = 1s});",
    '(void)peerq::async_send(q, "", peerq::SendOptions{.priority = 9}, asio::use_awaitable);',
    '(void)peerq::async_request(q, "", {.timeout = 1s}, asio::as_tuple(asio::deferred));',
]
# Most of an error is the list of the other overloads. Quoted source lines, which are indented, do not count.
LINES_MAX = 30


def diagnostics(command: list[str], statements: list[str]) -> str:
    source = PRELUDE + "".join(
        f"void case_{number}([[maybe_unused]] const peerq::Queue& q) {{ {statement} }}\n"
        for number, statement in enumerate(statements))
    return subprocess.run([*command, "-std=c++20", "-fsyntax-only", "-Wall", "-Wextra", "-xc++", "-"],
                          input=source, capture_output=True, text=True,
                          env={**os.environ, "LC_ALL": "C"}).stderr


def check_refused(command: list[str], cases: list[tuple[str, str]]) -> None:
    output = diagnostics(command, [statement for statement, _ in cases])
    errors = [line for line in output.splitlines() if " error: " in line]
    assert len(errors) == len(cases), output
    for advice in {advice for _, advice in cases}:
        assert sum(advice in error for error in errors) == sum(advice == a for _, a in cases), output


def check_wrong_parameters(command: list[str]) -> None:
    output = diagnostics(command, [statement for statement, _ in WRONG_PARAMETERS])
    errors = re.split(r"^<stdin>:\d+:\d+: error: ", output, flags=re.MULTILINE)[1:]
    assert len(errors) == output.count(" error: ") == len(WRONG_PARAMETERS), output
    for error, (_, constraint) in zip(errors, WRONG_PARAMETERS):
        assert constraint in error, error
        assert sum(not line.startswith(" ") for line in error.splitlines()) <= LINES_MAX, error


def main(*arguments: str) -> None:
    command = list(arguments)
    macros = subprocess.check_output([command[0], "-dM", "-E", "-xc++", os.devnull], text=True)
    if "__clang__" in macros:
        command.append("-ferror-limit=0")
    check_refused(command, REFUSED)
    check_wrong_parameters(command)
    output = diagnostics(command, ACCEPTED)
    assert not output, output


if __name__ == "__main__":
    main(*sys.argv[1:])
