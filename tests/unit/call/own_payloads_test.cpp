// Which granted payloads are copied out of their log entry.
#include "call/own_payloads.hpp"

#include <catch2/catch_test_macros.hpp>
#include <string>

TEST_CASE("detaching a payload of up to 16 KiB releases its log entry") {
  using namespace peerq;
  const SharedBytes entry = SharedBytes::copy(as_bytes(std::string(60'000, 'e')));
  const auto owners_after = [&entry](std::size_t size, bool shares_entry) {
    engine::Payload payload{entry.slice(entry.bytes().first(size)), nullptr, shares_entry};
    node::detach_from_entry(payload);
    CHECK(equal(payload.bytes.bytes(), entry.bytes().first(size)));
    return entry.use_count();
  };
  CHECK(owners_after(16'384, true) == 1);
  CHECK(owners_after(16'385, true) == 2);
  CHECK(owners_after(100, false) == 2);
}
