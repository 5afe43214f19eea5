#include "api/acting_user.hpp"

#include <span>
#include <vector>

namespace peerq::detail {

namespace {

/// If the request is forwarded, the leader accepts only leases that are sealed for its user.
std::vector<std::uint64_t> seals_for_user(PrincipalId user, const port::ReceiptSealer& sealer, QueueId queue,
                                          std::span<const engine::SettleItem> items,
                                          std::span<const std::uint32_t> epochs) {
  std::vector<std::uint64_t> seals;
  seals.reserve(items.size());
  for (std::size_t i = 0; i < items.size(); ++i) {
    seals.push_back(
        sealer.seal_of({.queue = queue, .lease = items[i].lease, .epoch = epochs[i], .principal = user}));
  }
  return seals;
}

}  // namespace

void act_as(PrincipalId user, const port::ReceiptSealer& sealer, node::Request& request) {
  if (request.kind == node::Kind::notification) return;
  request.origin.principal = user;
  if (auto* receive = request.as<node::ReceiveRequest>()) {
    receive->attempt_id = node::scoped_attempt_id(user, receive->attempt_id);
  } else if (auto* settle = request.as<node::SettleRequest>()) {
    settle->seals = seals_for_user(user, sealer, settle->queue, settle->items, settle->epochs);
  } else if (auto* transact = request.as<node::TransactRequest>()) {
    for (auto& part : transact->parts)
      part.seals = seals_for_user(user, sealer, part.queue, part.erases, part.epochs);
  }
}

Error not_a_member() { return {errc::no_quorum, "this peer is not a member of the cluster"}; }

}  // namespace peerq::detail
