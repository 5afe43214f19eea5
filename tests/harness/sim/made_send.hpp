#pragma once
// Builds a send request as the API does, for tests that submit it directly.

#include <memory>
#include <string_view>

#include "api/queue/outgoing.hpp"
#include "call/request.hpp"
#include "peerq/queue.hpp"

namespace peerq::test {

inline std::shared_ptr<node::SendRequest> made_send(const Queue& queue, std::string_view body) {
  const detail::QueueHandle& handle = *detail::Access::handle(queue);
  auto send = std::make_shared<node::SendRequest>();
  detail::reserve(*send, 1);
  detail::address(*send, handle);
  detail::add_message(handle, body, {}, *send);
  return send;
}

}  // namespace peerq::test
