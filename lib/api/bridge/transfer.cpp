#include "api/bridge/transfer.hpp"

#include <algorithm>
#include <cstddef>
#include <set>
#include <string_view>
#include <utility>

#include "api/queue/outgoing.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/tool_support.hpp"
#include "runtime/system_clock.hpp"

namespace peerq::detail::bridging {
namespace {

/// How soon an idle bridge notices that its connection has ended.
constexpr Milliseconds destination_poll_interval{250};

}  // namespace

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
  for (;;) {
    context_.board.note_holding(sending_ + settling_ > 0);
    if (!is_ending()) {
      const Error error = context_.destination.poll(sending_ + settling_ == 0, mailbox.stop_token());
      if (error == errc::ok) {
        receive_more();
      } else {
        fail(error, Cure::preparation);
        context_.destination.recover_from(error);
      }
    }
    if (is_ending()) {
      receives_.request_stop();
      if (is_settled()) break;
    }
    // A function that has outlasted the stop still gets its verdicts submitted.
    const bool is_overdue = mailbox.is_overdue();
    mailbox.run(is_overdue ? Milliseconds(0) : destination_poll_interval);
    if (is_overdue) break;
  }
  result_.is_settled = is_settled();
  return result_;
}

/// Later errors are mostly consequences of the first, or of the stop.
void Transfer::fail(const Error& error, Cure cure) {
  receives_.request_stop();
  if (!is_ending()) context_.board.note_failure(error, cure);
  has_failed_ = true;
}

/// A receive does not wait for the delete before it, so that the two can share a commit.
void Transfer::receive_more() {
  const std::uint32_t batches = context_.sizer.batches();
  BatchSize size = context_.sizer.size();
  const DestinationLimits most = context_.destination.current_limits();
  size.messages = std::min(size.messages, most.messages);
  size.messages += extra_size_.messages;
  size.bytes = std::min(size.bytes, most.bytes);
  // Only the first message of a receive may exceed its limit, and that is a stuck one.
  if (extra_size_.messages > 0) size.bytes += extra_size_.bytes + source_.options().max_message_size;
  while (receiving_ + sending_ < batches && settling_ <= batches) {
    ++receiving_;
    source_.receive(size, receives_.get_token(),
                    on_pump([this](Result<LeasedBatch> received) { on_received(std::move(received)); }));
  }
}

void Transfer::on_received(Result<LeasedBatch> received) {
  --receiving_;
  if (!received) return fail(received.error());
  LeasedBatch& batch = *received;
  context_.board.note_holding(true);
  if (!context_.answered.empty()) settle_answered(batch);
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

void Transfer::send(LeasedBatch batch) {
  std::vector<BridgeMessage> messages;
  messages.reserve(batch.size());
  BatchSize size{.messages = batch.size()};
  for (const HeldPtr& held : batch) {
    messages.push_back(context_.attempts.message_of(held->delivery));
    size.bytes += size_of(messages.back().body, messages.back().attributes);
  }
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
  const auto retried = std::ranges::find(results, Fate::retry, &Confirmation::fate);
  const errc code = retried == results.end() ? errc::ok : retried->error.code;
  context_.sizer.note(size, runtime::steady_now() - began, code);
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
  if (!retried.empty()) release(retried, maybe_arrived);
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
  source_.queue().reject_async(delivery, reason.detail, on_pump(rejected), RunOn::any_thread);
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
