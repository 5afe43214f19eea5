#include "node/shard/batcher.hpp"

#include <algorithm>
#include <variant>

#include "call/inline.hpp"
#include "node/shard/parked_cancels.hpp"
#include "node/shard/retry_backoff.hpp"

namespace peerq::node {
namespace {

/// The maximum number of entries that a leader has in flight. A higher limit would only spread the same
/// requests over more and smaller entries.
constexpr std::size_t entries_in_flight_max = 4;
/// Once this many requests or bytes are pending, the shard builds the entry without waiting for more callers
/// (`CommitDelay`). The remaining callers can prepare their requests while the disk writes that entry.
constexpr std::size_t delayed_requests_max = 64;
constexpr std::size_t delayed_bytes_max = entries_in_flight_max * limits::entry_size_aim;
/// A publish gives each subscriber a copy of the message, but these copies are neither logged nor replicated.
/// Their bytes are therefore divided by this number when they count towards the size of an entry.
constexpr std::size_t copy_bytes_divisor = 16;
/// In so short a queue, a group that loses its turn at another level is only a few deliveries behind (S29).
/// That is not worth an entry version that ends the way back to the last release.
constexpr std::uint64_t short_queue_max = 10;

bool is_unpaced(const Request& request) noexcept {
  return request.kind == Kind::settle && request.get<SettleRequest>().is_unpaced;
}

bool is_nack(const Request& request) noexcept {
  return request.kind == Kind::settle && request.get<SettleRequest>().verb == engine::Verb::nack;
}

/// Lets `emplace_back` construct a request's command in place, because a command is costly to move.
struct CommandOfRequest {
  const Request& request;

  operator engine::Command() const {  // NOLINT(google-explicit-constructor)
    // A request must change nothing if its session already has a reply for it, or if the `ChangeGuard` has
    // skipped it. It then becomes a tick (an empty command). The tick carries the request's session and
    // request number, so that the engine can repeat a stored reply.
    if (request.answered || request.is_skipped) return {origin_of(request), engine::Tick{}};
    return {origin_of(request), request.command()};
  }
};

}  // namespace

bool Batcher::is_ready() const {
  if (!replica_.serves || replica_.is_stopped() || intake_.yields || services_.context.life.abandoned)
    return false;
  if (!intake_.pending.has_prompt() && intake_.next() == nullptr && !needs_entry()) return false;
  if (replica_.persistence == Persistence::memory) return true;
  if (services_.writer.is_retrying() || replica_.machine->over_budget()) return false;
  if (replica_.has_too_much_unapplied()) return false;
  // The last log space is reserved for a purge. Propose timer entries only to reclaim purged rows.
  if (services_.storage.awaits_purge() && intake_.pending.empty() && !replica_.machine->next_due().more)
    return false;
  if (replica_.persistence == Persistence::interval)
    return !replica_.is_opening() && !replica_.unsaved.holds_entries;
  const port::Consensus* group = replica_.group;
  if (group != nullptr && (!group->takes_entries() || replica_.log.entries().size() >= entries_in_flight_max))
    return false;
  const Context& context = services_.context;
  const std::uint64_t bytes = intake_.pending.bytes().value();
  // An entry that is already queued at the log writer starts the next commit anyway, so the pending requests
  // would gain nothing by waiting.
  const bool may_wait = intake_.pending.size() < delayed_requests_max && bytes < delayed_bytes_max &&
                        !services_.writer.has_queued_entry(replica_.id) && !context.life.is_closing();
  if (!may_wait && bytes >= limits::entry_size_aim) return true;
  return !(may_wait && intake_.delay.holds(context.now)) && services_.writer.takes_entry(replica_.id);
}

bool Batcher::propose() {
  const Context& context = services_.context;
  const bool is_written = replica_.persistence != Persistence::memory;
  InFlightEntry& entry = entry_;
  engine::EntryHeader& header = entry.header;
  // The current step read the clock after the pending requests had arrived, so the entry can reuse that
  // reading. A tick needs a new reading, because its timer may have fallen due after the step read the clock.
  header.stamps = ticker_.wants_tick ? replica_.stamper->stamp() : replica_.stamper->stamp_as_observed();
  // A shard's wall time can differ from the machine's wall clock (see stamper.hpp). The catalog reports its
  // stored times to callers without conversion, so its stamp is shifted to match the machine's clock. That is
  // safe, because the catalog has no timers.
  if (replica_.queues == nullptr)
    header.stamps.wall = header.stamps.wall + -replica_.stamper->stamped_offset().lasting();
  header.proposer = context.self;
  header.storage_full = is_written && !services_.storage.accepts_sends();
  header.reclaim_rests = replica_.reclaim_yields();
  entry.stamped_at = replica_.stamper->steady_at(header.stamps.lease);

  building_bytes.set(intake_.pending.bytes().value());
  take_pending(entry);
  // An unpaced extension must stay alone. The woken receivers then get the next entry.
  if (entry.requests.empty() || !is_unpaced(*entry.requests.front())) receivers_.piggyback(entry.requests);
  commands_.clear();
  for (const auto& request : entry.requests) commands_.emplace_back(CommandOfRequest{*request});
  if (replica_.must_log_lag()) {
    replica_.logged_lag = replica_.stamper->lag();
    commands_.insert(commands_.begin(), engine::Command{{}, engine::SetClockLag{replica_.logged_lag}});
    entry.requests.insert(entry.requests.begin(), nullptr);
  }
  if (commands_.empty()) {
    building_bytes.set(0);
    if (!ticker_.wants_tick) return false;
    commands_.push_back({{}, engine::Tick{}});
    entry.requests.push_back(nullptr);
  }
  ticker_.wants_tick = false;
  ticker_.stamped_at = context.now;
  timers_.convert(commands_, replica_.stamper->stamped_offset());
  if (replica_.queues != nullptr) replacements_.convert(commands_, header.stamps.wall);
  choose_version(entry);
  if (is_written) entry.bytes = context.codec->encode_entry(header, commands_);
  replica_.propose(std::move(entry));
  building_bytes.set(0);
  intake_.delay.note_proposed();
  return true;
}

PEERQ_INLINE std::uint16_t Batcher::prepare_receives() {
  if (replica_.queues == nullptr) return 0;
  port::QueueMachine& machine = *replica_.queues;
  const std::uint16_t newest = services_.context.entry_versions.newest;
  const auto may_honour = [&](const engine::Receive& receive) {
    constexpr engine::Feature feature = engine::features::window_receives;
    return !receive.erase && feature.version <= newest && machine.has_groups(receive.queue) &&
           replica_.may_log(feature);
  };
  const auto may_starve_level = [&](QueueId queue, std::uint64_t count) {
    return machine.deliverable(queue) > short_queue_max && machine.spans_levels(queue, count);
  };
  bool spans_levels = false;
  for (engine::Command& command : commands_) {
    if (auto* const receive = std::get_if<engine::Receive>(&command.body)) {
      receive->is_for_window = receive->is_for_window && may_honour(*receive);
      if (receive->is_for_window) continue;
      spans_levels = spans_levels || may_starve_level(receive->queue, receive->max_messages);
    } else if (const auto* const several = std::get_if<engine::ReceiveSeveral>(&command.body)) {
      for (const engine::WeightedQueue& one : several->queues)
        spans_levels = spans_levels || may_starve_level(one.queue, several->max_messages);
    }
  }
  constexpr std::uint16_t version = engine::features::turns_per_level.rules_version;
  return spans_levels && version <= newest ? version : 0;
}

PEERQ_INLINE void Batcher::choose_version(InFlightEntry& entry) {
  const engine::EntryVersions& versions = services_.context.entry_versions;
  engine::EntryHeader& header = entry.header;
  const LeaseTime now = header.stamps.lease;
  if (replica_.queues != nullptr)
    entry.parks_from = replica_.queues->earliest_parking(commands_, now).value_or(LeaseTime::never());
  // The machine does not show the leases of the entries that are not applied yet.
  bool may_park = entry.parks_from <= now;
  for (const InFlightEntry& earlier : replica_.log.entries())
    may_park = may_park || earlier.parks_from <= now;

  const std::uint16_t of_receives = prepare_receives();
  std::uint16_t wanted = std::max(engine::version_needed(commands_, versions), of_receives);
  if (may_park)
    wanted = std::max(wanted, std::min(engine::features::parking_causes.version, versions.newest));
  header.version = replica_.reach_entry_version(wanted);
  if (may_park && header.rules().records_failed_messages()) return;
  // The one exception to the floor: only the old rules extend a large FIFO group in a single entry.
  const Request* const only = entry.requests.size() == 1 ? entry.requests.front().get() : nullptr;
  if (only != nullptr && is_unpaced(*only)) header.version = engine::entry_version_base;
}

PEERQ_INLINE void Batcher::take_pending(InFlightEntry& entry) {
  std::size_t bytes = 0;
  while (!intake_.pending.empty()) {
    const Request* const next = intake_.next();
    if (next == nullptr) break;
    const std::size_t size = next->pending_bytes - next->copy_bytes + next->copy_bytes / copy_bytes_divisor;
    const bool is_alone = is_unpaced(*next);
    if (bytes != 0 && (is_alone || bytes + size > limits::entry_size_aim)) break;
    auto request = intake_.take_next();
    bytes += size;
    entry.copy_bytes += request->copy_bytes;
    request->move_to(Stage::proposed);
    if (guard_ != nullptr)
      request->is_skipped = !guard_->may_propose(*request, view_.catalog(), replica_.log, entry);
    if (request->kind == Kind::command)
      spare_unparked_messages(request->get<CommandRequest>(), replica_, entry);
    if (is_nack(*request) && replica_.queues != nullptr)
      name_retry_delays(request->get<SettleRequest>(), *replica_.queues, entry.header.stamps);
    request->answered = request->answered || fence.is_overtaken(*request);
    entry.requests.push_back(std::move(request));
    if (is_alone) break;
  }
}

}  // namespace peerq::node
