// The reuse of replies from one entry to the next.

#include "peerq/engine/commands/reply.hpp"

#include <catch2/catch_test_macros.hpp>

namespace peerq::test {
namespace {

engine::Reply reply_with_every_field() {
  engine::Reply reply;
  reply.code = errc::queue_full;
  reply.detail = "detail";
  reply.items.resize(1);
  reply.grants.resize(1);
  reply.skipped = true;
  reply.is_refused_by_subscriber = true;
  reply.count = 1;
  reply.config = engine::QueueConfig();
  reply.to_configure.resize(1);
  return reply;
}

/// The binding stops compiling when `Reply` gets a field, which `clear` and `take` must then handle.
int count_set_fields(const engine::Reply& reply) {
  const auto& [code, text, items, grants, skipped, by_subscriber, count, config, to_configure] = reply;
  return (code != errc::ok) + !text.empty() + !items.empty() + !grants.empty() + skipped + by_subscriber +
         (count != 0) + config.has_value() + !to_configure.empty();
}

TEST_CASE("taking a reply replaces every field, and clearing it resets every field") {
  engine::Reply from = reply_with_every_field();
  engine::Reply to;
  to.take(from);
  CHECK(count_set_fields(to) == 9);
  CHECK(from.grants.empty());

  from = reply_with_every_field();
  from.clear();
  CHECK(count_set_fields(from) == 0);
  to.take(from);
  CHECK(count_set_fields(to) == 0);
}

TEST_CASE("effects keep the buffer of a small batch for the next entry, but not that of a large one") {
  engine::Effects effects;
  effects.reset(1);
  effects.replies[0].items.resize(1);
  effects.replies[0].grants.resize(100);
  effects.reset(1);
  CHECK(effects.replies[0].items.capacity() > 0);
  CHECK(effects.replies[0].grants.capacity() == 0);
}

}  // namespace
}  // namespace peerq::test
