#include "shard/intake/pending.hpp"

#include <catch2/catch_test_macros.hpp>
#include <vector>

namespace peerq::node {
namespace {

TEST_CASE("pending requests keep their order and byte count when some are removed") {
  Pending pending;
  std::vector<std::shared_ptr<Request>> requests;
  for (std::size_t i = 0; i < 6; ++i) {
    requests.push_back(make_command(engine::Purge{}));
    pending.push(requests.back(), i + 1);
  }
  CHECK(pending.bytes().value() == 21);
  pending.remove(*requests[2]);
  pending.remove(*requests[0]);
  CHECK(pending.next(true) == requests[1].get());
  CHECK(pending.take_next() == requests[1]);
  CHECK(pending.take_next() == requests[3]);
  pending.push(requests[0], 10);
  pending.remove(*requests[5]);
  CHECK(pending.take_next() == requests[4]);
  CHECK(pending.bytes().value() == 10);
  CHECK(pending.take_next() == requests[0]);
  CHECK(pending.empty());
  CHECK(pending.bytes().value() == 0);
}

TEST_CASE("pending requests can be added and removed after the list is cleared") {
  Pending pending;
  for (int i = 0; i < 3; ++i) pending.push(make_command(engine::Purge{}), 5);
  pending.clear();
  CHECK(pending.empty());
  CHECK(pending.bytes().value() == 0);
  const auto next = make_command(engine::Purge{});
  pending.push(next, 7);
  pending.remove(*next);
  CHECK(pending.empty());
}

}  // namespace
}  // namespace peerq::node
