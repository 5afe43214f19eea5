#include "api/open/direct_calls.hpp"

#include <utility>

#include "remote/client/client.hpp"

namespace peerq::detail {

void DirectCalls::set_client(std::weak_ptr<remote::Client> client) {
  const std::lock_guard lock(mutex_);
  client_ = std::move(client);
}

void DirectCalls::allow(remote::HostedNode node) {
  const std::lock_guard lock(mutex_);
  node_ = std::move(node);
}

bool DirectCalls::suspend() {
  std::unique_lock lock(mutex_);
  const auto client = client_.lock();
  lock.unlock();
  return client != nullptr && client->end_direct_calls();
}

void DirectCalls::end() {
  std::unique_lock lock(mutex_);
  const remote::HostedNode released = std::exchange(node_, {});
  lock.unlock();
  suspend();
}

remote::HostedNode DirectCalls::node() const {
  const std::lock_guard lock(mutex_);
  return node_;
}

bool DirectCalls::is_completing_here() const {
  std::unique_lock lock(mutex_);
  const auto client = client_.lock();
  lock.unlock();
  return client != nullptr && remote::OwnNode::completes_here(*client);
}

}  // namespace peerq::detail
