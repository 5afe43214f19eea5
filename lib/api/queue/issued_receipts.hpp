#pragma once
// Finds the live delivery that a receipt was taken from, so that a consumer learns of its handler's attempt
// to settle by receipt even if the attempt fails.

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

namespace peerq::detail {

struct DeliveryState;

/// **Thread** any.
class IssuedReceipts {
 public:
  void add(const std::string& receipt, const std::shared_ptr<DeliveryState>& delivery) {
    const std::lock_guard lock(mutex_);
    if (deliveries_.size() >= prune_at_) {
      std::erase_if(deliveries_, [](const auto& entry) { return entry.second.expired(); });
      prune_at_ = 2 * deliveries_.size() + prune_at_min;
    }
    deliveries_.insert_or_assign(receipt, delivery);
  }

  /// Null if the receipt comes from elsewhere or its delivery is gone.
  std::shared_ptr<DeliveryState> find(std::string_view receipt) const {
    const std::lock_guard lock(mutex_);
    const auto found = deliveries_.find(receipt);
    return found == deliveries_.end() ? nullptr : found->second.lock();
  }

 private:
  static constexpr std::size_t prune_at_min = 16;

  mutable std::mutex mutex_;
  std::map<std::string, std::weak_ptr<DeliveryState>, std::less<>> deliveries_;
  std::size_t prune_at_ = prune_at_min;
};

}  // namespace peerq::detail
