// From pending requests to entries: what arrived while the last commit was under way becomes the next entry.

#include <algorithm>
#include <set>
#include <string_view>

#include "node/commands.hpp"
#include "node/core.hpp"

namespace peerq::node {

namespace {

/// Riding waiters in one entry.
constexpr std::size_t riders_max = 1'000;

/// Calls `visit` with each queue that the request sends to, and the messages.
template <class Visit>
void visit_sends(const Request& request, Visit visit) {
  if (request.kind == Kind::send) {
    visit(request.queue, static_cast<const SendRequest&>(request).items);
  } else if (request.kind == Kind::transact) {
    for (const auto& part : static_cast<const TransactRequest&>(request).parts) {
      if (!part.sends.items.empty()) visit(part.queue, part.sends.items);
    }
  }
}

/// What of a send can be handed out in the same entry.
Supply deliverable_in(const std::vector<engine::SendItem>& items, const engine::QueueConfig* config) {
  if (config == nullptr || config->paused || config->options.delay.count() > 0) return {};
  Supply out;
  std::set<std::string_view> groups;
  for (const auto& item : items) {
    if (item.due.ms != 0) continue;
    ++out.messages;
    if (config->options.type == QueueType::fifo) groups.insert(as_text(item.group_id));
  }
  out.groups = groups.size();
  return out;
}

std::uint64_t less(std::uint64_t count, std::uint64_t by) { return count - std::min(count, by); }

}  // namespace

/// Cuts and applies what is possible now; true when something was done, so that it is worth another look.
bool Core::pump(Shard& shard) {
  bool moved = false;
  advance_lines(shard);
  while (may_cut(shard)) {
    if (!cut(shard)) break;
    moved = true;
    if (shard.keep == Keep::memory) apply_committed(shard);
  }
  return apply_committed(shard) || moved;
}

bool Core::may_cut(const Shard& shard) const {
  if (!shard.serves || shard.is_stopped() || shard.rests || abandoned_) return false;
  if (shard.pending.empty() && !shard.tick_now && shard.hot.empty()) return false;
  if (shard.keep == Keep::memory) return true;
  if (retry_write_at_ != SteadyTime::never() || shard.machine->over_budget()) return false;
  if (shard.under_way_bytes > limits::unapplied_shard_bytes_max) return false;
  if (unapplied_bytes_ > limits::unapplied_node_bytes_max) return false;
  if (shard.keep == Keep::interval) return !is_opening(shard) && awaits_log_ != &shard;
  if (shard.group != nullptr && !may_propose(shard)) return false;
  return writer_.idle() || shard.pending.bytes() >= limits::entry_size_aim;
}

bool Core::cut(Shard& shard) {
  EntryUnderWay entry;
  auto& header = entry.header;
  header.stamps = shard.stamper->stamp();
  header.proposer = parts_.store->identity().peer;
  header.expiry_halted = clock_suspect_;
  header.storage_full = shard.keep != Keep::memory && !accepts_sends();
  header.reclaim_rests = reclaim_rests(shard);
  entry.stamped_at = shard.stamper->steady_at(header.stamps.lease);
  entry.stamped_lease = header.stamps.lease;
  shard.commands.clear();
  add_pending(shard, entry);
  if (shard.queues != nullptr) add_riders(shard, entry);
  if (shard.commands.empty()) {
    if (!std::exchange(shard.tick_now, false)) return false;
    shard.commands.push_back({{}, engine::Tick{}});
    entry.requests.push_back(nullptr);
  }
  shard.tick_now = false;
  shard.stamped_at = now_;
  header.version = engine::version_needed(shard.commands);
  if (shard.group != nullptr) header.version = std::min(header.version, shard.entry_version);
  // What is never written is applied as it is.
  if (shard.keep != Keep::memory) entry.bytes = parts_.codec->encode_entry(header, shard.commands);
  port::ReplicatorUpdate update;
  auto index = shard.replicator->propose(now_, port::EntryType::command, entry.bytes, update);
  PEERQ_ASSERT(index.has_value());  // `may_cut` has asked
  entry.index = *index;
  entry.term = shard.replicator->term();
  add_under_way(shard, std::move(entry));
  carry_out(shard, std::move(update));
  return true;
}

void Core::add_under_way(Shard& shard, EntryUnderWay&& entry) {
  shard.under_way_bytes += entry.bytes.size();
  if (shard.keep != Keep::memory) unapplied_bytes_ += entry.bytes.size();
  shard.under_way.push_back(std::move(entry));
}

void Core::add_pending(Shard& shard, EntryUnderWay& entry) {
  std::size_t bytes = 0;
  while (!shard.pending.empty() &&
         (bytes == 0 || bytes + shard.pending.first().pending_bytes <= limits::entry_size_aim)) {
    auto request = shard.pending.take_first();
    bytes += request->pending_bytes;
    request->stage = Stage::proposed;
    if (shard.id == catalog_shard)
      request->guard.skipped = !may_propose_change(*request, parts_.store->catalog(), shard, entry);
    request->answered = request->answered || shard.send_fence.is_overtaken(*request);
    shard.commands.push_back({origin_of(*request), command_of(*request)});
    entry.requests.push_back(std::move(request));
  }
}

/// Receivers that wait ride behind the sends that feed them: one commit from send to delivery.
void Core::add_riders(Shard& shard, EntryUnderWay& entry) {
  if (shard.waiters.empty()) return shard.hot.clear();
  shard.arriving.clear();
  for (const auto& request : entry.requests) {
    visit_sends(*request, [&shard](QueueId queue, const std::vector<engine::SendItem>& items) {
      if (!shard.waiters.waiting(queue)) return;
      shard.hot.insert(queue);
      shard.arriving.emplace_back(queue, deliverable_in(items, shard.queues->config(queue)));
    });
  }
  if (shard.hot.empty()) return;
  const auto before = [](const auto& one, const auto& other) { return one.first < other.first; };
  std::sort(shard.arriving.begin(), shard.arriving.end(), before);
  std::vector<QueueId> hot(shard.hot.begin(), shard.hot.end());
  std::sort(hot.begin(), hot.end());
  auto sent = shard.arriving.begin();
  for (const QueueId queue : hot) {
    Supply more;
    while (sent != shard.arriving.end() && sent->first < queue) ++sent;
    for (; sent != shard.arriving.end() && sent->first == queue; ++sent) {
      more.messages += sent->second.messages;
      more.groups += sent->second.groups;
    }
    const std::size_t receivers = std::min(shard.waiters.count(queue), riders_max);
    ride(shard, entry, queue, supply_of(shard, queue, more, receivers));
  }
}

Supply Core::promised_of(const Shard& shard, QueueId queue) {
  const auto promised = shard.promised.find(queue);
  return promised == shard.promised.end() ? Supply{} : promised->second;
}

bool Core::gives_groups(Shard& shard, QueueId queue) {
  const engine::QueueConfig* config = shard.queues->config(queue);
  return config != nullptr && config->options.type == QueueType::fifo;
}

/// What so many receivers may get beyond what others were promised, with what is sent to the queue. Only a
/// FIFO queue's groups are counted: of a deep one that gives to one receiver, not all are to be woken (S22).
Supply Core::supply_of(Shard& shard, QueueId queue, Supply sent, std::size_t receivers) {
  const Supply promised = promised_of(shard, queue);
  Supply out{less(shard.queues->deliverable(queue) + sent.messages, promised.messages), receivers};
  if (out.messages == 0 || !gives_groups(shard, queue)) return out;
  const std::uint64_t open = shard.queues->open_groups(queue, receivers + promised.groups);
  out.groups = less(open + sent.groups, promised.groups);
  return out;
}

void Core::ride(Shard& shard, EntryUnderWay& entry, QueueId queue, Supply left) {
  shard.hot.erase(queue);
  const bool groups = gives_groups(shard, queue);
  for (std::size_t riders = 0; left.messages > 0 && left.groups > 0; ++riders) {
    ReceiveRequest* first = shard.waiters.first(queue);
    if (first == nullptr) return;
    if (riders == riders_max) {
      shard.hot.insert(queue);
      return;
    }
    auto waiter = shard.waiters.remove(*first);
    waiter->stage = Stage::proposed;
    // What is taken out at once leaves its group open.
    waiter->promised = {std::min<std::uint64_t>(waiter->max_messages, left.messages),
                        groups && !waiter->erase ? 1U : 0U};
    waiter->promised_on = queue;
    Supply& promised = shard.promised[queue];
    promised.messages += waiter->promised.messages;
    promised.groups += waiter->promised.groups;
    left.messages -= waiter->promised.messages;
    left.groups -= waiter->promised.groups;
    shard.commands.push_back({waiter->origin, command_of(*waiter)});
    shard.attempts.add(waiter);
    entry.requests.push_back(std::move(waiter));
  }
}

void Core::carry_out(Shard& shard, port::ReplicatorUpdate&& update) {
  bool changes = false;
  for (const port::LogWrite& write : update.writes) {
    take_up(shard, write);
    for (const auto& record : write.records) shard.log_bytes += record.body.size();
    changes = changes || !write.records.empty() || write.hard;
  }
  if (!update.writes.empty()) {
    const bool urgent = changes && shard.keep == Keep::durable;
    const bool may_wait = changes && !urgent;
    if (may_wait && shard.write_by == SteadyTime::never()) shard.write_by = now_ + sync_intervals_.shortest();
    writer_.enqueue(std::move(update.writes), urgent);
  }
  if (update.trim) writer_.trim(std::move(*update.trim));
  shard.committed = std::max(shard.committed, update.committed);
  if (shard.group != nullptr) speak(shard, update);
}

/// The log goes on with these records: what another peer made is applied as our own is.
void Core::take_up(Shard& shard, const port::LogWrite& write) {
  if (write.cut_from) cut_off(shard, *write.cut_from);
  if (write.cut_from && !write.snapshot) shard.horizon.truncate(*write.cut_from);
  for (const port::LogRecord& record : write.records) {
    const bool is_there = !shard.under_way.empty() && record.index <= shard.under_way.back().index;
    if (is_there) continue;  // `cut` put it there
    EntryUnderWay entry = entry_of(record);
    find_again(shard, entry);
    add_under_way(shard, std::move(entry));
  }
}

}  // namespace peerq::node
