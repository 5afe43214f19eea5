#include "bridge/source.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "adapters/runtime/system_clock.hpp"
#include "api/calls.hpp"
#include "consumer/settlement.hpp"

namespace peerq::detail::bridging {
namespace {

/// The messages of a killed bridge return after this time, which is longer at a remote source.
constexpr Milliseconds bridge_lease{10'000};
constexpr Milliseconds offline_source_timeout{500};
constexpr Milliseconds bridge_long_poll = std::chrono::hours(1);

LeasedBatch keep_leases(std::vector<Delivery>& deliveries, LeaseKeeper& keeper) {
  LeasedBatch batch;
  batch.reserve(deliveries.size());
  std::map<const GroupLease*, std::shared_ptr<LeaseRenewal>> renewals;
  SteadyTime due = SteadyTime::never();
  for (Delivery& delivery : deliveries) {
    const HeldPtr& held = batch.emplace_back(std::make_shared<Held>(std::move(delivery)));
    if (held->group_lease() != nullptr) {
      auto& renewal = renewals[held->group_lease()];
      if (renewal == nullptr) renewal = std::make_shared<LeaseRenewal>();
      held->shared_renewal = renewal;
    }
    due = std::min(due, keeper.watch(held));
  }
  keeper.arm(due);
  return batch;
}

std::chrono::nanoseconds transit_of(const std::vector<Delivery>& deliveries, SteadyTime asked_at) {
  if (deliveries.empty()) return {};
  const DeliveryState& first = *Access::state(deliveries.front());
  const SteadyTime now = runtime::steady_now();
  const std::chrono::nanoseconds since_lease = now - first.deadline() + first.lease_length;
  return std::clamp(since_lease, std::chrono::nanoseconds(0), now - asked_at);
}

}  // namespace

Error at_source(const Error& error) {
  const std::string detail = error.detail.empty() ? std::string(text_of(error.code)) : error.detail;
  return {error.code, "at the source: " + detail};
}

// A lost lease needs no action. The message is sent again with the same id, and so are those before it in its
// group that have not been deleted.
Source::Source(Queue queue, QueueOptions options)
    : queue_(std::move(queue)),
      options_(std::move(options)),
      leases_(std::make_shared<LeaseKeeper>(queue_, true, [](const HeldPtr&) {})) {}

Result<Source> Source::open(const Queue& original) {
  const QueueHandle& handle = *Access::handle(original);
  // A client dials often while it has a call, so one without a connection gets only a short try.
  const bool is_offline = handle.node->is_remote() && handle.node->server_link().connection == 0;
  const auto config =
      find_queue(*handle.node, handle.name, is_offline ? offline_source_timeout : handle.timeout);
  if (!config) return at_source(config.error());
  // Any answer may have to wait behind the largest message.
  Milliseconds timeout = std::min(handle.timeout, limits::bridge_wait_max);
  if (handle.node->is_remote()) timeout += time_on_slowest_link(config->options.max_message_size);
  return Source(with_consumer_role(handle_of(handle.node, *config).within(timeout)), config->options);
}

/// A lease cannot be extended before its message has arrived. One that ends on the way costs only an attempt
/// (S32), so it covers the largest possible message only if attempts are limited.
Milliseconds Source::lease_time(const BatchSizer& link) const {
  Milliseconds lease = bridge_lease;
  if (is_remote()) {
    lease += 3 * link.expected_time();
    if (options_.max_receives != 0) lease += link.longest_time(options_.max_message_size);
  }
  return std::min({lease, options_.max_lease_time, limits::visibility_timeout_max});
}

void Source::receive(const BatchSize& size, Milliseconds lease, bool waits, std::stop_token stop,
                     UniqueFunction<void(Result<Arrival>)> answer) const {
  const ReceiveOptions options{
      .max_messages = static_cast<std::uint32_t>(std::min<std::uint64_t>(size.messages, limits::batch_max)),
      .max_bytes = std::min(size.bytes, limits::receive_bytes_max),
      .wait = waits ? bridge_long_poll : Milliseconds(0),
      .visibility_timeout = lease,
      .stop = std::move(stop)};
  // The leases are kept from here on, because the pump may be blocked.
  auto received = [keeper = std::weak_ptr(leases_), asked_at = runtime::steady_now(),
                   answer = std::move(answer)](Result<std::vector<Delivery>> deliveries) mutable {
    if (!deliveries) return answer(at_source(deliveries.error()));
    const std::chrono::nanoseconds transit = transit_of(*deliveries, asked_at);
    if (const auto leases = keeper.lock()) answer(Arrival{keep_leases(*deliveries, *leases), transit});
  };
  queue_.receive_async(options, std::move(received), RunOn::any_thread);
}

LeasedBatch Source::adopt(Delivery delivery) const {
  std::vector<Delivery> only{std::move(delivery)};
  return keep_leases(only, *leases_);
}

void Source::forget(const LeasedBatch& batch) const {
  for (const HeldPtr& held : batch) leases_->forget(held);
}

std::vector<MessageSummary> Source::peek(const BatchSize& size) const {
  const auto figures = queue_.statistics();
  if (!figures || figures->paused || figures->window_closed || figures->at_rate_limit || figures->held > 0)
    return {};
  const bool is_paced = options_.rate != RateLimit() || options_.group_rate != RateLimit() ||
                        options_.max_in_flight != 0 || options_.max_in_flight_per_group != 0;
  std::uint64_t most = is_paced ? 1 : size.messages;
  if (is_remote()) most = std::min(most, probe_size.messages);
  const auto sizes = queue_.peek({.max_messages = most, .with_body = false});
  // Only a lease tells the time that remains by the clock of a remote source, and makes a message expire.
  const auto needs_lease = [this](const MessageSummary& message) {
    return message.expires_at && (is_remote() || *message.expires_at <= std::chrono::system_clock::now());
  };
  if (!sizes || sizes->messages.empty() || std::ranges::any_of(sizes->messages, needs_lease)) return {};
  std::size_t count = 0;
  std::uint64_t bytes = 0;
  for (const MessageSummary& message : sizes->messages) {
    bytes += message.size;
    if (count > 0 && bytes > size.bytes) break;
    if (is_remote() && bytes > probe_size.bytes) break;
    ++count;
  }
  if (count == 0) return {};
  auto messages = queue_.peek(count);
  if (!messages || std::ranges::any_of(*messages, needs_lease)) return {};
  return std::move(*messages);
}

}  // namespace peerq::detail::bridging
