#include "bridge/transfer.hpp"

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <set>
#include <string_view>
#include <utility>

#include "adapters/runtime/system_clock.hpp"
#include "api/queue/settle.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::detail::bridging {
namespace {

/// How soon an idle bridge notices that its connection has ended.
constexpr Milliseconds destination_poll_interval{250};
/// A slow link ends the gathering of a full batch after this time.
constexpr Milliseconds gathering_time_max{10'000};

/// The size as a receive counts it.
BatchSize leased_size(const LeasedBatch& batch) {
  BatchSize size{.messages = batch.size()};
  for (const HeldPtr& held : batch) size.bytes += Access::state(held->delivery)->message.size();
  return size;
}

}  // namespace

void note_results(BatchSizer& sizer, const BatchSize& size, SteadyTime began, const Confirmations& results) {
  const auto took = runtime::steady_now() - began;
  const auto is_retried = [](const Confirmation& result) { return result.fate == Fate::retry; };
  const auto retried = std::ranges::find_if(results, is_retried);
  if (retried == results.end()) return sizer.note_success(size, took);
  // Messages that match no subscriber were not sent, and a smaller batch would be slower to pass them.
  const bool is_whole = std::ranges::all_of(results, is_retried) && retried->error != errc::queue_not_found;
  sizer.note_failure(size, took, retried->error.code, is_whole);
}

Transfer::Transfer(TransferContext& context, const Source& source)
    : context_(context), source_(source), extra_size_(std::exchange(context.stuck, {})) {}

template <class Handle>
auto Transfer::on_pump(Handle handle) {
  return [mailbox = context_.mailbox, handler = std::move(handle)](auto result) mutable {
    mailbox->post([run = std::move(handler), value = std::move(result)]() mutable { run(std::move(value)); });
  };
}

TransferResult Transfer::run() {
  Mailbox& mailbox = *context_.mailbox;
  const SteadyTime began = runtime::steady_now();
  if (auto kept = std::exchange(context_.kept, std::nullopt)) {
    context_.board.note_holding(true);
    adopted_ = kept->id();
    first_lease_at_ = began;
    gather(source_.adopt(std::move(*kept)));
  }
  for (;;) {
    if (sending_ + settling_ == 0) must_settle_first_ = false;
    context_.board.note_holding(sending_ + settling_ > 0 || !gathered_.empty());
    if (!is_ending()) {
      const Error error = context_.destination.check_connection();
      if (error == errc::ok) {
        receive_more();
      } else {
        fail(error, Cure::preparation);
        context_.destination.recover_from(error);
      }
    }
    if (is_ending()) {
      receives_.request_stop();
      send_gathered();
      if (is_settled()) break;
    }
    // A function that has outlasted the stop still gets its verdicts submitted.
    const bool is_overdue = mailbox.is_overdue();
    mailbox.run(is_overdue ? Milliseconds(0) : destination_poll_interval);
    if (is_overdue) break;
  }
  result_.is_settled = is_settled();
  result_.waited = std::min(first_lease_at_, runtime::steady_now()) - began;
  return result_;
}

/// Later errors are mostly consequences of the first, or of the stop.
void Transfer::fail(const Error& error, Cure cure) {
  receives_.request_stop();
  if (!is_ending()) context_.board.note_failure(error, cure);
  has_failed_ = true;
}

BatchSize Transfer::next_size() const {
  BatchSize size = context_.sizer.size();
  const BatchSize gathered = leased_size(gathered_);
  PEERQ_ASSERT(gathered.messages < size.messages && gathered.bytes < size.bytes);
  size.messages -= gathered.messages;
  size.bytes -= gathered.bytes;
  if (source_.is_remote()) {
    size.messages = std::min(size.messages, context_.downloads.size().messages);
    size.bytes = std::min(size.bytes, context_.downloads.size().bytes);
  }
  const DestinationLimits most = context_.destination.current_limits();
  size.messages = std::min(size.messages, most.messages);
  size.messages += extra_size_.messages;
  size.bytes = std::min(size.bytes, most.bytes);
  // Only the first message of a receive may exceed its limit, and that is a stuck one.
  if (extra_size_.messages > 0) size.bytes += extra_size_.bytes + source_.options().max_message_size;
  return size;
}

/// A receive does not wait for the delete before it, so that the two can share a commit and a round trip.
bool Transfer::may_receive() const {
  const std::uint32_t batches = context_.sizer.batches();
  if (must_settle_first_ || receiving_ + sending_ >= batches || settling_ > batches) return false;
  if (!source_.is_remote() || receiving_ == 0) return true;
  return has_backlog_ && receiving_ < context_.downloads.batches();
}

/// Only one receive waits at a remote source. A second would get the messages whose leases end on their way.
void Transfer::receive_more() {
  while (may_receive()) {
    const bool waits = !source_.is_remote() || (receiving_ == 0 && gathered_.empty());
    ++receiving_;
    source_.receive(next_size(), source_.lease_time(context_.downloads), waits, receives_.get_token(),
                    on_pump([this](Result<Arrival> received) { on_received(std::move(received)); }));
  }
}

void Transfer::note_download(const Arrival& arrival) {
  has_backlog_ = arrival.batch.size() >= context_.downloads.size().messages;
  if (arrival.batch.empty()) return;
  context_.downloads.note_success(leased_size(arrival.batch), arrival.transit);
  // A message whose lease has ended can be deleted only until it is leased again (S32).
  if (arrival.batch.front()->delivery.lease_left() < arrival.transit) must_settle_first_ = true;
}

void Transfer::on_received(Result<Arrival> received) {
  --receiving_;
  if (!received) return fail(received.error());
  if (source_.is_remote()) note_download(*received);
  LeasedBatch& batch = received->batch;
  if (batch.empty()) return send_gathered();
  first_lease_at_ =
      std::min(first_lease_at_, SteadyTime{runtime::steady_now().ns - received->transit.count()});
  context_.board.note_holding(true);
  if (!context_.answered.empty()) settle_answered(batch);
  gather(std::move(batch));
}

void Transfer::gather(LeasedBatch batch) {
  const bool is_late = !gathered_.empty() && runtime::steady_now() - first_lease_at_ >= gathering_time_max;
  std::ranges::move(batch, std::back_inserter(gathered_));
  if (!is_gathering() || is_late || must_settle_first_) return send_gathered();
  const BatchSize size = leased_size(gathered_);
  const BatchSize& full = context_.sizer.size();
  if (size.messages >= full.messages || size.bytes >= full.bytes) send_gathered();
}

/// Releases the messages instead if the transfer is ending.
void Transfer::send_gathered() {
  LeasedBatch batch = std::exchange(gathered_, {});
  if (batch.empty()) return;
  if (!is_ending()) return send(std::move(batch));
  settle(batch, Confirmations(batch.size(), {.error = errc::cancelled, .was_sent = false}),
         runtime::steady_now());
}

/// Settles the messages for which the destination has answered already, and takes them out of the batch.
void Transfer::settle_answered(LeasedBatch& batch) {
  LeasedBatch answered;
  Confirmations results;
  for (HeldPtr& held : std::exchange(batch, {})) {
    if (auto answer = context_.answered.extract(held->delivery.id())) {
      results.push_back(std::move(answer.mapped()));
      answered.push_back(std::move(held));
    } else {
      batch.push_back(std::move(held));
    }
  }
  settle(answered, results, runtime::steady_now());
}

/// Takes out the messages whose time-to-live has ended during their lease, and releases them, so that the
/// source expires them by its own rules (S40). That ends the later leases of a FIFO group too (S44).
void Transfer::return_expired(LeasedBatch& batch) {
  const SteadyTime now = runtime::steady_now();
  LeasedBatch leaving;
  std::vector<Delivery> returned;
  std::vector<std::size_t> maybe_arrived;
  std::set<std::string_view> waiting_groups;
  for (HeldPtr& held : std::exchange(batch, {})) {
    const Delivery& delivery = held->delivery;
    if (Access::state(delivery)->expires_at > now && !waiting_groups.contains(delivery.group_id())) {
      batch.push_back(std::move(held));
      continue;
    }
    if (source_.options().type == QueueType::fifo) waiting_groups.insert(delivery.group_id());
    if (delivery.id() == adopted_) maybe_arrived.push_back(returned.size());
    returned.push_back(delivery);
    leaving.push_back(std::move(held));
  }
  if (returned.empty()) return;
  source_.forget(leaving);
  release(returned, maybe_arrived);
}

void Transfer::send(LeasedBatch batch) {
  return_expired(batch);
  if (batch.empty()) return;
  std::vector<BridgeMessage> messages;
  messages.reserve(batch.size());
  for (const HeldPtr& held : batch) messages.push_back(context_.attempts.message_of(held->delivery));
  const BatchSize size = leased_size(batch);
  sending_bytes_ += size.bytes;
  context_.board.note_upload(context_.sizer.longest_time(sending_bytes_));
  const SteadyTime began = runtime::steady_now();
  auto confirmed = [this, sent = std::move(batch), size, began](const Confirmations& results) {
    on_confirmed(sent, results, size, began);
  };
  ++sending_;
  context_.destination.send(std::move(messages), on_pump(std::move(confirmed)));
}

void Transfer::on_confirmed(const LeasedBatch& batch, const Confirmations& results, BatchSize size,
                            SteadyTime began) {
  --sending_;
  sending_bytes_ -= size.bytes;
  note_results(context_.sizer, size, began, results);
  const auto retried = std::ranges::find(results, Fate::retry, &Confirmation::fate);
  if (retried != results.end()) {
    result_.was_turned_down = true;
    fail(retried->error);
    context_.destination.recover_from(retried->error);
  }
  settle(batch, results, began);
}

void Transfer::settle(const LeasedBatch& batch, const Confirmations& results, SteadyTime began) {
  PEERQ_ASSERT(results.size() == batch.size());
  source_.forget(batch);
  const Milliseconds window = context_.destination.current_limits().window;
  std::vector<Delivery> stored;
  std::vector<Delivery> retried;
  std::vector<std::size_t> maybe_arrived;
  std::set<std::string_view> waiting_groups;
  std::uint64_t repeats = 0;
  for (std::size_t i = 0; i < batch.size(); ++i) {
    const Delivery& delivery = batch[i]->delivery;
    if (context_.attempts.note(delivery, results[i], began, window)) ++repeats;
    if (results[i].fate == Fate::retry || waiting_groups.contains(delivery.group_id())) {
      if (source_.options().type == QueueType::fifo) waiting_groups.insert(delivery.group_id());
      if (results[i].error == errc::queue_not_found) note_stuck(delivery);
      if (results[i].may_have_arrived(window)) maybe_arrived.push_back(retried.size());
      retried.push_back(delivery);
    } else if (results[i].fate == Fate::stored) {
      stored.push_back(delivery);
    } else {
      reject(delivery, results[i].error);
    }
  }
  if (repeats > 0) context_.board.note_possible_repeats(repeats);
  if (!stored.empty()) erase(stored);  // durable: the destination has confirmed each of them
  if (should_keep(batch, results)) {
    context_.kept = retried.front();
    retried.erase(retried.begin());
    std::erase(maybe_arrived, std::size_t{0});
    for (std::size_t& position : maybe_arrived) --position;
  }
  if (!retried.empty()) release(retried, maybe_arrived);
}

/// Whether to keep the first message. Batches that fail shrink, so a large one is soon alone. One that
/// matches no subscriber is released, because the messages behind it can leave.
bool Transfer::should_keep(const LeasedBatch& batch, const Confirmations& results) const {
  if (!source_.is_remote() || context_.kept || context_.mailbox->is_stopping() || batch.empty()) return false;
  const Delivery& first = batch.front()->delivery;
  if (batch.size() > 1 && first.id() != adopted_) return false;
  const Confirmation& result = results.front();
  return result.fate == Fate::retry && result.was_sent && result.error != errc::queue_not_found &&
         Access::state(first)->message.size() > probe_size.bytes;
}

void Transfer::note_stuck(const Delivery& delivery) {
  ++context_.stuck.messages;
  context_.stuck.bytes += Access::state(delivery)->message.size();
}

void Transfer::erase(const std::vector<Delivery>& deliveries) {
  const auto erased = [this](const Result<std::vector<Result<Deleted>>>& results) {
    --settling_;
    if (!results) return fail(at_source(results.error()));
    std::uint64_t count = 0;
    for (const Result<Deleted>& result : *results) {
      if (result) {
        ++count;
      } else {
        fail(at_source(result.error()));
      }
    }
    if (count == 0) return;
    result_.has_forwarded = true;
    context_.board.note_forwarded(count, !has_failed_);
  };
  ++settling_;
  source_.queue().erase_async(deliveries, on_pump(erased), RunOn::any_thread);
}

void Transfer::reject(const Delivery& delivery, const Error& reason) {
  const auto rejected = [this, delivery, reason](const Result<Deleted>& result) {
    --settling_;
    if (result) return context_.board.note_rejected(reason);
    fail(at_source(result.error()));
    note_stuck(delivery);
    const std::size_t only = 0;  // a message that will be refused again must not displace a newer one
    release({delivery}, {&only, 1});
  };
  ++settling_;
  reject_for_bridge(delivery, reason.detail, on_pump(rejected));
}

/// The destination may have the messages at the positions `maybe_arrived`, and would drop their repeats. So
/// they must not displace a newer message, and take their ids back only under `keep_last` (S110). If the call
/// fails, the messages return when their leases end.
void Transfer::release(const std::vector<Delivery>& deliveries, std::span<const std::size_t> maybe_arrived) {
  if (source_.options().deduplication_mode == DeduplicationMode::keep_last) maybe_arrived = {};
  const auto released = [this](const Result<std::vector<Result<Returned>>>&) { --settling_; };
  ++settling_;
  release_unseen(source_.queue(), deliveries, on_pump(released), maybe_arrived);
}

}  // namespace peerq::detail::bridging
