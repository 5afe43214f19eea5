// The observer that logs to standard error. Each case redirects that in a process of its own.

#include <sys/resource.h>
#include <unistd.h>

#include <array>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <optional>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

#include "integration/support/forked_process.hpp"
#include "peerq/node.hpp"
#include "peerq/observer.hpp"
#include "peerq/typed.hpp"

namespace peerq::test {
namespace {

/// What `work` writes to standard error, which is a pipe, without the time that begins each line.
std::vector<std::string> stderr_lines_of(const std::function<void()>& work) {
  std::array<int, 2> ends{};
  REQUIRE(::pipe(ends.data()) == 0);
  ForkedProcess writer([&] {
    ::dup2(ends[1], STDERR_FILENO);
    work();
  });
  ::close(ends[1]);
  std::stringstream text;
  std::array<char, 4096> buffer{};
  for (ssize_t size = 0; (size = ::read(ends[0], buffer.data(), buffer.size())) > 0;)
    text.write(buffer.data(), size);
  ::close(ends[0]);
  REQUIRE(writer.succeeds());
  std::vector<std::string> lines;
  for (std::string line; std::getline(text, line);) {
    const std::size_t time_end = line.find("Z ");
    lines.push_back(time_end == std::string::npos ? line : line.substr(time_end + 2));
  }
  return lines;
}

struct RefusingCodec {
  static std::string encode(int value) { return std::to_string(value); }
  static std::optional<int> decode(std::string_view) { return std::nullopt; }
};

void receive_undecodable_bodies(int count) {
  Node node = Node::open_in_memory().value();
  const TypedQueue<int, RefusingCodec> numbers(node.declare_queue("numbers").value());
  for (int i = 0; i < count; ++i) {
    numbers.send(i).value();
    numbers.receive().value();
  }
}

}  // namespace

TEST_CASE("S125 a node without an observer logs a body that cannot be decoded") {
  const auto lines = stderr_lines_of([] { receive_undecodable_bodies(1); });
  REQUIRE(lines.size() == 1);
  CHECK_THAT(lines[0], Catch::Matchers::StartsWith("peerq: warning: queue numbers: rejecting message "));
  CHECK_THAT(lines[0], Catch::Matchers::EndsWith("the body is not what this queue's codec expects"));
}

TEST_CASE("S125 the process survives a standard error that has reached the limit of a file's size") {
  ForkedProcess writer([] {
    std::signal(SIGXFSZ, SIG_DFL);
    std::FILE* const file = std::tmpfile();
    const rlimit limit{.rlim_cur = 100, .rlim_max = 100};
    if (file == nullptr || ::setrlimit(RLIMIT_FSIZE, &limit) != 0) ::_exit(1);
    ::dup2(::fileno(file), STDERR_FILENO);
    receive_undecodable_bodies(3);
    if (::lseek(STDERR_FILENO, 0, SEEK_CUR) != 100) ::_exit(1);
    std::exit(0);  // tries once more to print the count, and joins the thread that would have done so
  });
  CHECK(writer.succeeds());
}

TEST_CASE("stderr_observer: it writes from its minimum level on, and escapes control characters") {
  const auto lines = stderr_lines_of([] {
    const auto observer = stderr_observer(LogLevel::warning);
    observer->log(LogLevel::info, "hidden");
    observer->log(LogLevel::warning, "a\nb\x1b[2J\xc2\x9b\xff \xc3\xa4");
    observer->event(NodeEvent::checkpoint_done, "", 1);
    observer->event(NodeEvent::storage_full, "", 1);
    stderr_observer()->log(LogLevel::debug, "hidden");
    stderr_observer()->log(LogLevel::info, "shown");
  });
  REQUIRE(lines.size() == 3);
  CHECK(lines[0] == "warning a\\nb\\x1b[2J\\u009b\\xff \xc3\xa4");
  CHECK_THAT(lines[1], Catch::Matchers::StartsWith("error   storage_full: "));
  CHECK(lines[2] == "info    shown");
}

TEST_CASE("stderr_observer: lines of several threads stay whole, even if they are larger than a pipe") {
  static constexpr std::size_t length = 100'000;
  const auto lines = stderr_lines_of([] {
    const auto write_lines = [](char letter) {
      for (int i = 0; i < 5; ++i) stderr_observer()->log(LogLevel::warning, std::string(length, letter));
    };
    const std::jthread first(write_lines, 'a');
    const std::jthread second(write_lines, 'b');
    write_lines('c');
  });
  CHECK(lines.size() == 15);
  for (const std::string& line : lines) CHECK((line == "warning " + std::string(length, line.back())));
}

TEST_CASE("stderr_observer: the process survives a standard error that is closed or has no reader") {
  const bool is_closed = GENERATE(false, true);
  ForkedProcess writer([is_closed] {
    std::signal(SIGPIPE, SIG_DFL);
    std::array<int, 2> ends{};
    if (::pipe(ends.data()) != 0) ::_exit(1);
    ::dup2(ends[1], STDERR_FILENO);
    ::close(is_closed ? STDERR_FILENO : ends[0]);
    stderr_observer()->log(LogLevel::error, "lost");
  });
  CHECK(writer.succeeds());
}

}  // namespace peerq::test
