#pragma once
// What the tests of `UserHandle` and of batches of receipts share.

#include <catch2/catch_test_macros.hpp>
#include <string>
#include <utility>
#include <vector>

#include "integration/support/awaited.hpp"
#include "integration/support/queues.hpp"
#include "peerq/node_access.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

/// Adds a user with an access key of the same name, and waits until `access` knows them.
inline UserIdentity enrol_user(QueueService& owner, const NodeAccess& access, const std::string& name,
                               const std::string& pattern, Rights rights) {
  owner.add_user(name).value();
  owner.grant(name, pattern, rights).value();
  owner.add_access_key(name, {.id = name, .secret = "a-long-enough-secret"}).value();
  REQUIRE(eventually([&] { return access.find_access_key(name).has_value(); }));
  return access.find_access_key(name).value().user;
}

using ItemCodes = std::vector<errc>;

/// Returns the code of each item, or the error of the whole batch.
template <class T, class Start>
Result<ItemCodes> await_item_codes(Start start) {
  const Awaited<std::vector<Result<T>>> answer;
  start(answer);
  const auto results = answer.get();
  if (!results) return results.error();
  ItemCodes codes;
  for (const auto& item : *results) codes.push_back(item ? errc::ok : item.error().code);
  return codes;
}

inline Result<ItemCodes> erase_by_receipts(const Queue& queue, const std::vector<std::string>& receipts) {
  return await_item_codes<Deleted>(
      [&](auto answer) { queue.erase_receipts_async(receipts, std::move(answer)); });
}

inline Result<ItemCodes> extend_by_receipts(const Queue& queue, const std::vector<Extension>& extensions) {
  return await_item_codes<Extended>(
      [&](auto answer) { queue.extend_receipts_async(extensions, std::move(answer)); });
}

}  // namespace peerq::test
