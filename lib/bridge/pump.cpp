#include "bridge/pump.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "adapters/runtime/system_clock.hpp"
#include "api/queue/settle.hpp"

namespace peerq::detail::bridging {
namespace {

constexpr Milliseconds first_backoff{25};
/// Pauses double up to this length. Longer ones are a fifth of the time for which the tries have failed.
constexpr Milliseconds doubled_backoff_max{5'000};
constexpr Milliseconds steady_wait_max = std::chrono::minutes(1);
constexpr Milliseconds pause_step{250};
/// A function that turns down this many batches in a row is taken to be offline.
constexpr std::uint64_t turndowns_until_offline = 3;

}  // namespace

Milliseconds pause_after(std::uint64_t failures, Milliseconds age, Milliseconds max_backoff) noexcept {
  const Milliseconds doubled = first_backoff * (1 << std::min<std::uint64_t>(failures, 24));
  return std::min({doubled, std::max(doubled_backoff_max, age / 5), max_backoff});
}

Pump::Pump(Queue source, const BridgeOptions& options, TransferContext context, const StatusLog& log)
    : original_(std::move(source)),
      is_for_function_(options.addresses.empty()),
      max_backoff_(options.max_backoff),
      steady_wait_(std::min(2 * options.timeout, steady_wait_max)),
      context_(std::move(context)),
      log_(log) {}

bool Pump::run() {
  while (!is_ending()) {
    const TransferResult result = try_once();
    if (!result.is_settled) return false;
    if (result.waited >= steady_wait_) failures_ = turndowns_ = 0;
    ++failures_;
    if (result.was_turned_down) ++turndowns_;
    if (result.has_forwarded) failures_ = turndowns_ = 0;
    if (failures_ <= 1) failing_since_ = runtime::steady_now();
    back_off();
  }
  release_kept();
  return true;
}

bool Pump::is_ending() const {
  return context_.mailbox->is_stopping() || Access::handle(original_)->node->ended();
}

Result<Source> Pump::open_ends() {
  const SteadyTime began = runtime::steady_now();
  auto source = Source::open(original_);
  if (!source) return source;
  if (source->is_remote()) context_.downloads.note_round_trip(runtime::steady_now() - began);
  context_.board.set_source(source->queue(), context_.downloads.round_trip(),
                            context_.downloads.longest_time(source->options().max_message_size));
  Error error = context_.destination.prepare(source->queue(), context_.mailbox->stop_token());
  warn_of_losses(source->options());
  if (error == errc::ok) {
    context_.sizer.note_round_trip(context_.destination.round_trip());
    return source;
  }
  context_.destination.recover_from(error);
  return error;
}

void Pump::warn_of_losses(const QueueOptions& source) {
  if (source.max_receives != 0 && !std::exchange(has_warned_of_attempts_, true)) {
    log_.write(LogLevel::warning,
               fmt::format("uses up an attempt of its messages whenever it is killed, and the queue's "
                           "`max_receives` is {}; set it to 0, so that crashes cannot dead-letter them",
                           source.max_receives));
  }
  if (context_.destination.current_limits().drops_oldest && !std::exchange(has_warned_of_drops_, true)) {
    log_.write(LogLevel::warning,
               "has a target with the overflow drop_oldest, which drops a backlog that does not fit; with "
               "reject, the backlog would wait at the source");
  }
}

TransferResult Pump::try_once() {
  const auto source = open_ends();
  if (is_ending()) return {};
  if (!source) {
    context_.board.note_failure(source.error(), Cure::preparation);
    release_kept();
    return {};
  }
  extend_kept({});  // It may have been cancelled or purged during the pause.
  const bool needs_leases = context_.kept || (source->is_remote() && context_.sizer.wants_full_batch());
  if (is_for_function_ && !needs_leases && turndowns_ >= turndowns_until_offline) {
    if (const Error error = offer_without_lease(*source); error != errc::ok) {
      if (!is_ending()) context_.board.note_failure(error, Cure::progress);
      return {};
    }
  }
  context_.board.note_ready();
  return Transfer(context_, *source).run();
}

/// Only a batch can show whether a function is back, but leasing and releasing one would write to the disk
/// throughout an outage. Returns the function's error if it has still taken nothing.
Error Pump::offer_without_lease(const Source& source) {
  std::vector<BridgeMessage> messages;
  const std::vector<MessageSummary> offered = source.peek(context_.sizer.size());
  BatchSize size;
  for (const MessageSummary& summary : offered) {
    ++size.messages;
    size.bytes += summary.size;
    messages.push_back(context_.attempts.message_of(summary));
  }
  if (messages.empty()) return {};
  const SteadyTime began = runtime::steady_now();
  Confirmations results;  // a function answers before `send` returns
  context_.destination.send(std::move(messages), [&](Confirmations answer) { results = std::move(answer); });
  note_results(context_.sizer, size, began, results);

  context_.answered.clear();
  std::set<std::string> waiting_groups;
  for (std::size_t i = 0; i < offered.size(); ++i) {
    const std::string& group = offered[i].group_id;
    if (results[i].fate != Fate::retry && !waiting_groups.contains(group)) {
      context_.answered.emplace(offered[i].id, results[i]);
      continue;
    }
    context_.attempts.note_offer(offered[i], began);
    if (source.options().type == QueueType::fifo) waiting_groups.insert(group);
  }
  if (context_.answered.empty()) return results.front().error;
  turndowns_ = 0;
  return {};
}

/// The pause varies, so that the devices that have lost one server do not all return together.
void Pump::back_off() {
  const SteadyTime now = runtime::steady_now();
  const Milliseconds pause =
      pause_after(failures_, std::chrono::ceil<Milliseconds>(now - failing_since_), max_backoff_);
  if (!is_ending()) extend_kept(pause);
  const std::chrono::nanoseconds longest = pause;
  const SteadyTime until = now + (longest - std::chrono::nanoseconds(now.ns) % (longest / 4));
  // The client of the source reconnects by itself, which ends the pause.
  const NodeState& source = *Access::handle(original_)->node;
  const bool awaits_source = source.is_remote() && source.server_link().connection == 0;
  while (!is_ending() && runtime::steady_now() < until) {
    if (awaits_source && source.server_link().connection != 0) return;
    context_.mailbox->run(std::min<std::chrono::nanoseconds>(until - runtime::steady_now(), pause_step));
  }
}

/// Makes the lease of the kept message outlast the pause, or gives the message up.
void Pump::extend_kept(Milliseconds pause) {
  if (!context_.kept) return;
  const Milliseconds lease = pause + Access::state(*context_.kept)->lease_length;
  const Result<Extended> extended = context_.kept->extend(lease);
  if (!extended || extended->granted < lease) release_kept();
}

/// The destination may have the message, so it returns unseen only under `keep_last` (S110). If the call
/// fails, it returns when its lease ends.
void Pump::release_kept() {
  const std::optional<Delivery> kept = std::exchange(context_.kept, std::nullopt);
  if (!kept) return;
  const HandlePointer& queue = Access::state(*kept)->queue;
  std::vector<std::size_t> seen;
  if (queue->deduplication_mode != DeduplicationMode::keep_last) seen.push_back(0);
  const auto is_answered = std::make_shared<bool>(false);
  const auto on_answer = [mailbox = context_.mailbox, is_answered](const auto&) {
    mailbox->post([is_answered] { *is_answered = true; });
  };
  release_unseen(Access::queue(queue), {&*kept, 1}, on_answer, seen);
  while (!*is_answered && !context_.mailbox->is_overdue()) context_.mailbox->run(pause_step);
}

}  // namespace peerq::detail::bridging
