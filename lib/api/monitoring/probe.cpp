#include "api/monitoring/probe.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <iterator>
#include <type_traits>
#include <utility>

#include "api/node_state.hpp"
#include "call/guard/exception_guard.hpp"
#include "node/shard/shard_runner.hpp"
#include "peerq/port/replica_stores.hpp"

namespace peerq::detail {
namespace {

constexpr std::size_t queues_read_per_step = 64;
constexpr auto ended_check_interval = std::chrono::milliseconds(50);

/// A node that ends releases its visitors only after it has joined its threads, one of which may be waiting.
bool may_never_visit(const node::StoreRunner& runner) {
  const auto& guard = runner.environment().guard;
  return (guard != nullptr && guard->has_failed()) || runner.is_closing();
}

/// Runs `read` on the shard's strand and waits for its result. `read` may outlive the call.
template <class Read, class Value = std::invoke_result_t<Read, node::ShardRunner&>>
Result<Value> read_on_strand(const ShardProbe& probe, Read read) {
  struct Slot {
    std::optional<Value> value;
    std::atomic<std::uint32_t> is_done{0};
  };
  const node::Environment& environment = probe.runner->environment();
  const auto slot = std::make_shared<Slot>();
  // The slot is done when the function releases it: after it has run, or when a closed node destroys it.
  const auto finish = [slot, executor = std::weak_ptr(environment.executor)](Slot*) {
    slot->is_done.store(1, std::memory_order_release);
    if (const auto alive = executor.lock()) alive->wake(slot->is_done);
  };
  probe.runner->visit(probe.shard, [open = std::shared_ptr<Slot>(slot.get(), finish),
                                    read = std::move(read)](node::ShardRunner& runner) mutable {
    open->value = read(runner);
    open.reset();
  });
  while (slot->is_done.load(std::memory_order_acquire) == 0) {
    const SteadyTime now = environment.clock->steady();
    if (now >= probe.deadline) return errc::timeout;
    if (may_never_visit(*probe.runner)) return errc::closed;
    environment.executor->wait(slot->is_done, 0, std::min(probe.deadline, now + ended_check_interval));
  }
  if (!slot->value) return errc::closed;
  return std::move(*slot->value);
}

/// The members of a spread shard are replicas.
PeerId peer_of_member(const node::ShardRunner& runner, PeerId member) {
  if (!runner.services.context.is_spread()) return member;
  const engine::ShardPlace* const place = runner.view.place();
  const auto* const replica = place != nullptr ? place->find(port::replica_id(member)) : nullptr;
  return replica != nullptr ? replica->peer : PeerId();
}

/// A spread shard has no standbys: it needs each of its replicas until that has moved.
bool is_gone_standby(const node::ShardRunner& runner, PeerId member) {
  return !runner.services.context.is_spread() &&
         runner.view[catalog_shard].takeovers.gone_standbys.contains(member);
}

void add_raft_figures(const node::ShardRunner& runner, ShardMetrics& out) {
  const node::Context& context = runner.services.context;
  const node::Replica& replica = runner.replica;
  const port::Consensus& group = *replica.group;
  const node::ShardStatus& status = runner.view[replica.id];
  const PeerId leader = node::live_leader(status, context.self, context.now, context.election_timeout);
  out.leader = peer_of_member(runner, leader).value;
  out.is_leader = leader == context.self;
  out.term = group.term().value;
  out.elections = status.elections;
  LogIndex last = group.last();
  if (const node::PeerReport* const report = replica.raft.peers.report_of(leader);
      !out.is_leader && report != nullptr)
    last = std::max(last, report->status.last);
  out.lag = last.value - std::min(last.value, out.applied);
  if (!replica.is_raft_leader()) return;
  for (const port::Server& member : group.members()) {
    if (member.id == context.self || is_gone_standby(runner, member.id)) continue;
    out.follower_lag = std::max(out.follower_lag, last.value - std::min(last, group.match(member.id)).value);
  }
}

std::vector<LinkMetrics> links_of(const node::ShardRunner& catalog) {
  const node::Context& context = catalog.services.context;
  std::vector<LinkMetrics> links;
  for (const port::Server& member : catalog.replica.group->members()) {
    if (member.id != context.self)
      links.push_back({member.id.value, context.network->unsent_bytes(member.id).has_value()});
  }
  return links;
}

ShardReading reading_of(const node::ShardRunner& runner) {
  const node::Context& context = runner.services.context;
  const node::Replica& replica = runner.replica;
  ShardReading out;
  out.shard.name = replica.name;
  out.shard.is_stopped = replica.is_stopped();
  out.shard.applied = replica.machine->applied().value;
  if (replica.id == data_shard) out.usage = context.store->usage();
  out.disk = context.disk_health->condition(context.now);
  if (replica.group != nullptr) {
    add_raft_figures(runner, out.shard);
    if (replica.id == catalog_shard) out.links = links_of(runner);
  } else if (!replica.is_stopped()) {
    out.shard.leader = peer_of_member(runner, context.self).value;
    out.shard.is_leader = true;
    out.shard.lag = replica.log.entries().size();
  }
  return out;
}

Result<std::vector<std::optional<QueueReading>>> read_in_one_step(const ShardProbe& probe,
                                                                  std::vector<QueueId> ids) {
  return read_on_strand(probe, [ids = std::move(ids)](node::ShardRunner& runner) {
    std::vector<std::optional<QueueReading>> out(ids.size());
    node::Replica& replica = runner.replica;
    if (replica.is_stopped()) return out;
    const Stamps now = replica.stamper->peek();
    for (std::size_t i = 0; i < ids.size(); ++i) {
      const auto facts = replica.queues->facts(ids[i], now);
      if (!facts) continue;
      out[i] =
          QueueReading{.metrics = {.partition = engine::part_of(ids[i]),
                                   .is_leader = replica.serves,
                                   .statistics = statistics_of(*facts, now.wall)},
                       .waiting_receives = static_cast<std::uint32_t>(runner.receivers.waiting_on(ids[i]))};
      if (const engine::QueueConfig* const config = replica.queues->config(ids[i]))
        out[i]->subscribers = config->topic.subscribers.size();
    }
    return out;
  });
}

}  // namespace

Result<ShardReading> ShardProbe::read_shard() const { return read_on_strand(*this, &reading_of); }

Result<void> ShardProbe::load_queues() const {
  const auto advance = [](node::ShardRunner& own) {
    own.scans.advance(node::Scan::queues);
    return true;
  };
  for (;;) {
    const auto status = runner->board()->get(shard);
    if (status->has_all_queues || status->role.is_stopped()) return {};
    if (may_never_visit(*runner)) return errc::closed;
    if (runner->environment().clock->steady() >= deadline) return errc::timeout;
    if (auto advanced = read_on_strand(*this, advance); !advanced) return std::move(advanced).error();
  }
}

Result<void> ShardProbe::restore_queues() const {
  const auto advance = [](node::ShardRunner& catalog) {
    const bool was_running = catalog.scans.is_running(node::Scan::configurations);
    catalog.scans.advance(node::Scan::configurations);
    return was_running;
  };
  const ShardProbe memory{runner, memory_shard, deadline};
  for (;;) {
    const auto was_running = read_on_strand(*this, advance);
    if (!was_running) return was_running.error();
    if (!*was_running) return {};
    if (runner->environment().clock->steady() >= deadline) return errc::timeout;
    // The memory shard takes this slice before the next one is read.
    if (auto read = memory.read_shard(); !read) return std::move(read).error();
  }
}

Result<std::vector<engine::QueueConfig>> ShardProbe::list_queues(std::string after, std::size_t max) const {
  using Listed = std::pair<Error, std::vector<engine::QueueConfig>>;
  auto listed = read_on_strand(*this, [after = std::move(after), max](node::ShardRunner& catalog) -> Listed {
    if (catalog.replica.is_stopped()) return {catalog.replica.stopped, {}};
    auto queues = catalog.services.context.catalog().list("", after, max);
    return {catalog.replica.machine->damage(), std::move(queues)};
  });
  if (!listed) return std::move(listed).error();
  if (listed->first != errc::ok) return std::move(listed->first);
  return std::move(listed->second);
}

Result<std::vector<engine::QueueConfig>> ShardProbe::find_queues(std::vector<std::string> names) const {
  std::vector<engine::QueueConfig> queues;
  while (!names.empty()) {
    const auto first =
        names.end() - static_cast<std::ptrdiff_t>(std::min(names.size(), queues_read_per_step));
    auto found = read_on_strand(*this, [slice = std::vector(first, names.end())](node::ShardRunner& catalog) {
      std::vector<engine::QueueConfig> out;
      if (catalog.replica.is_stopped()) return out;
      for (const std::string& name : slice) {
        if (auto queue = catalog.services.context.catalog().find(name)) out.push_back(std::move(*queue));
      }
      return out;
    });
    if (!found) return found;
    std::ranges::move(*found, std::back_inserter(queues));
    names.erase(first, names.end());
  }
  return queues;
}

ShardProbe QueueReader::probe_of(ShardId shard) {
  if (engine::is_spread(shard)) return {node_.find(shard).runner, data_shard, deadline_()};
  return {node_.root(), shard, deadline_()};
}

Result<void> QueueReader::read() {
  while (!pending_.empty()) {
    auto [shard, reads] = std::move(*pending_.begin());
    pending_.erase(shard);
    const ShardProbe probe = probe_of(shard);
    if (probe.runner == nullptr) continue;
    for (std::size_t first = 0; first < reads.size(); first += queues_read_per_step) {
      const std::size_t end = std::min(first + queues_read_per_step, reads.size());
      std::vector<QueueId> ids;
      for (std::size_t i = first; i < end; ++i) ids.push_back(reads[i].id);
      auto readings = read_in_one_step(probe, std::move(ids));
      if (readings.error() == errc::closed) break;
      if (!readings) {
        timed_out_.insert(shard);
        return std::move(readings).error();
      }
      for (std::size_t i = first; i < end; ++i) reads[i].on_reading((*readings)[i - first]);
    }
  }
  return {};
}

}  // namespace peerq::detail
