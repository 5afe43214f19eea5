#include "peerq/sqs_rules.hpp"

#include "api/node_state.hpp"

namespace peerq {

Queue with_sqs_rules(const Queue& queue) {
  const auto copy_of = [](const detail::QueueHandle& other) {
    auto handle = std::make_shared<detail::QueueHandle>(other);
    handle->sqs_rules = true;
    return handle;
  };
  auto handle = copy_of(*detail::Access::handle(queue));
  if (handle->plain_handle != nullptr) handle->plain_handle = copy_of(*handle->plain_handle);
  return detail::Access::queue(std::move(handle));
}

}  // namespace peerq
