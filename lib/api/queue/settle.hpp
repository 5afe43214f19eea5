#pragma once
// Builds one kind of request for all the ways to settle a lease.

#include <memory>
#include <span>
#include <string_view>

#include "api/node_state.hpp"

namespace peerq::detail {

struct SettleAction {
  engine::Verb verb = engine::Verb::erase;
  /// See engine::SettleItem::value_ms.
  std::int64_t value_ms = -1;
  std::string_view reason;
};

std::shared_ptr<node::SettleRequest> settle_request(const QueueHandle& queue, const SettleAction& action);
/// `seal` is the MAC that a server issued for the receipt, or 0.
void add_lease(node::SettleRequest& request, const SettleAction& action, engine::LeaseRef lease,
               std::uint32_t epoch, std::uint64_t seal);
Result<engine::ItemReply> settled(DeliveryState& delivery, const SettleAction& action,
                                  const node::Request& request);
Result<engine::ItemReply> settle_delivery(const Delivery& delivery, const SettleAction& action);
/// **Errors** invalid_receipt, permission_denied.
Result<std::shared_ptr<node::SettleRequest>> receipt_request(const QueueHandle& queue,
                                                             std::string_view receipt,
                                                             const SettleAction& action);
Result<engine::ItemReply> settle_receipt(const QueueHandle& queue, std::string_view receipt,
                                         const SettleAction& action);
Result<std::shared_ptr<node::SettleRequest>> batch_request(const QueueHandle& queue,
                                                           std::span<const Delivery> deliveries,
                                                           const SettleAction& action);

}  // namespace peerq::detail
