// Delivery: the accessors of a received message, and the release of messages that nobody has read.

#include "peerq/delivery.hpp"

#include <algorithm>
#include <map>
#include <new>

#include "api/node_state.hpp"
#include "api/queue/settle.hpp"
#include "os/cancellation.hpp"

namespace peerq {

namespace {

const detail::DeliveryState& read_state(const Delivery& delivery) noexcept {
  detail::DeliveryState& state = *detail::Access::state(delivery);
  state.is_read.store(true, std::memory_order_relaxed);
  return state;
}

/// The deliveries of one receive. They are released together or not at all, because releasing a message of
/// a FIFO group also returns the later ones, which the program may be working on (S44).
class UnreadDeliveries {
 public:
  explicit UnreadDeliveries(std::vector<Delivery> deliveries) : deliveries_(std::move(deliveries)) {}
  UnreadDeliveries(const UnreadDeliveries&) = delete;
  UnreadDeliveries& operator=(const UnreadDeliveries&) = delete;
  ~UnreadDeliveries() {
    const os::CancellationDisabled no_cancellation;
    const detail::NodeState& node = *queue_of(deliveries_.front())->node;
    if (node.is_stranded() || std::ranges::any_of(deliveries_, is_used)) return;
    node.contain([this] { release(); });
  }

 private:
  static const detail::HandlePointer& queue_of(const Delivery& delivery) {
    return detail::Access::state(delivery)->queue;
  }

  static bool is_used(const Delivery& delivery) {
    const detail::DeliveryState& state = *detail::Access::state(delivery);
    return state.is_read || state.own_settlement != detail::OwnSettlement::none;
  }

  /// Makes one request for each queue. If that fails, the messages return when their leases end.
  void release() {
    std::map<QueueId, std::vector<Delivery>> by_queue;
    for (const Delivery& delivery : deliveries_) by_queue[queue_of(delivery)->id].push_back(delivery);
    for (const auto& [id, deliveries] : by_queue)
      detail::release_unseen(detail::Access::queue(queue_of(deliveries.front())), deliveries, {});
  }

  std::vector<Delivery> deliveries_;
};

}  // namespace

void detail::release_if_unread(std::vector<Delivery>& deliveries) noexcept {
  // The messages of `receive_and_delete` have no lease.
  if (deliveries.empty() || Access::state(deliveries.front())->deadline() == SteadyTime()) return;
  try {
    const auto unread = std::make_shared<UnreadDeliveries>(deliveries);
    for (Delivery& delivery : deliveries)
      delivery = Access::delivery({unread, Access::state(delivery).get()});
  } catch (const std::bad_alloc&) {
    // The messages return when their leases end.
  }
}

std::string_view Delivery::body() const noexcept { return as_text(read_state(*this).body); }
Bytes Delivery::bytes() const noexcept { return read_state(*this).body; }

const Attributes& Delivery::attributes() const& {
  static const Attributes none;
  return read_state(*this).parts ? state_->parts->attribute_map() : none;
}

std::string Delivery::reply_to() const {
  return read_state(*this).parts ? std::string(state_->parts->reply_to) : std::string();
}

std::string Delivery::correlation_id() const {
  return read_state(*this).parts ? std::string(as_text(state_->parts->correlation_id)) : std::string();
}

std::string_view Delivery::subject() const noexcept {
  return read_state(*this).parts ? port::subject_in(*state_->parts) : std::string_view();
}

MessageId Delivery::id() const noexcept { return read_state(*this).id; }
std::uint32_t Delivery::attempt() const noexcept { return read_state(*this).lease.attempt; }
std::uint32_t Delivery::receive_count() const noexcept { return read_state(*this).receive_count; }

std::chrono::system_clock::time_point Delivery::sent_at() const noexcept {
  return detail::to_time_point(read_state(*this).first_sent);
}

std::string Delivery::receipt() const {
  state_->note(detail::OwnSettlement::receipt);
  auto& node = *state_->queue->node;
  std::string receipt = node.sealer().seal({.queue = state_->queue->id,
                                            .lease = state_->lease,
                                            .epoch = state_->epoch,
                                            .principal = node.core().principal(),
                                            .seal = state_->seal});
  if (!node.is_stranded()) node.receipts().add(receipt, state_);  // a fork must not take the parent's locks
  return receipt;
}

std::string_view Delivery::group_id() const noexcept { return read_state(*this).group_id; }

int Delivery::priority() const noexcept { return read_state(*this).priority; }

const std::string& Delivery::queue_name() const noexcept { return read_state(*this).queue->name; }

std::chrono::milliseconds Delivery::lease_left() const noexcept {
  const SteadyTime deadline = read_state(*this).deadline();
  const SteadyTime now = state_->queue->node->core().clock().steady();
  return deadline <= now ? Milliseconds(0) : std::chrono::duration_cast<Milliseconds>(deadline - now);
}

const Failure& Delivery::failure() const noexcept {
  static const Failure none;
  return read_state(*this).failure != nullptr ? *state_->failure : none;
}

}  // namespace peerq
