// Names, printing and hashing of public values.

#include <catch2/catch_test_macros.hpp>
#include <sstream>
#include <unordered_set>

#include "peerq/delivery.hpp"
#include "peerq/fmt.hpp"
#include "peerq/observer.hpp"
#include "peerq/version.hpp"

namespace peerq {
namespace {

static_assert(name_of(LogLevel::warning) == "warning");
static_assert(name_of(NodeEvent::shard_rebuilt) == "shard_rebuilt");
static_assert(name_of(FailureCause::time_to_live) == "time_to_live");
static_assert(name_of(static_cast<NodeEvent>(200)) == "unknown");

TEST_CASE("the library and the macros give the same version", "[base]") {
  CHECK(std::string(version()) ==
        fmt::format("{}.{}.{}", PEERQ_VERSION_MAJOR, PEERQ_VERSION_MINOR, PEERQ_VERSION_PATCH));
}

TEST_CASE("errors and message ids print to streams and with fmt", "[base]") {
  const Error error(errc::queue_full, "{orders}");
  const MessageId id{QueueId(1), Sequence{0x2a}};
  const std::string expected = error.text() + " queue_full 0000000000000001000000000000002a";
  std::ostringstream out;
  out << error << ' ' << error.code << ' ' << id;
  CHECK(out.str() == expected);
  CHECK(fmt::format("{} {} {}", error, error.code, id) == expected);
  CHECK(fmt::format("{:>8}", errc::closed) == "  closed");
}

TEST_CASE("errors and message ids are keys of unordered containers", "[base]") {
  const std::unordered_set<Error> errors{
      {errc::timeout, "a"}, {errc::timeout, "b"}, {errc::closed, "a"}, {errc::timeout, "a"}};
  CHECK(errors.size() == 3);
  std::unordered_set<std::size_t> hashes;
  for (std::uint64_t i = 0; i < 100; ++i) hashes.insert(std::hash<MessageId>()({QueueId(i / 10), {i % 10}}));
  CHECK(hashes.size() == 100);
}

}  // namespace
}  // namespace peerq
