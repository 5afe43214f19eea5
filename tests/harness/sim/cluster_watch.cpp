#include "harness/sim/cluster_watch.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <string_view>
#include <utility>

#include "harness/history/checkers.hpp"
#include "harness/history/recovered.hpp"
#include "testkit/machine_of.hpp"

namespace peerq::test {

using testkit::machine_of;

namespace {

std::map<std::uint64_t, history::WrittenRecord> records_of(port::Log& log, ShardId shard,
                                                           const port::ShardLogState& state) {
  std::map<std::uint64_t, history::WrittenRecord> out;
  const auto read = log.read(shard, state.first, state.last, [&](const port::LogRecord& record) {
    const std::string_view body = as_text(record.body.bytes());
    out[record.index.value] = {record.term.value, std::hash<std::string_view>()(body)};
    return Result<void>();
  });
  return read ? out : std::map<std::uint64_t, history::WrittenRecord>();
}

/// The log that a starting process finds; all of it is durable.
history::WriteJournal journal_of(port::Log& log, ShardId shard) {
  const auto state = log.state(shard).value();
  return {.records = records_of(log, shard, state),
          .synced_index = state.last.value,
          .synced_term = state.hard.term.value,
          .synced_vote = state.hard.vote.value};
}

history::Recovered recovered_of(port::Store& store, ShardId shard) {
  const auto state = store.log().state(shard).value();
  history::Recovered out;
  out.first_index = state.first.value;
  out.last_index = state.last.value;
  out.records = records_of(store.log(), shard, state);
  out.term = state.hard.term.value;
  out.vote = state.hard.vote.value;
  out.applied_index = machine_of(store, shard).applied().value;
  return out;
}

}  // namespace

void ClusterWatch::begin() {
  world_.cluster().overhear(
      [this](std::size_t from, const port::PeerEnvelope& word) { consensus_.hear(from, word); });
  world_.scheduler().look_after_steps([this] { consensus_.look(); });
  look_again();
}

void ClusterWatch::look_again() {
  world_.scheduler().after(50ms, [this] {
    look();
    look_again();
  });
}

// Many times a second.

void ClusterWatch::look() {
  SimRig& cluster = world_.cluster();
  std::uint64_t dead_letters = 0;
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) {
    dead_letters += cluster.observer(peer).count(NodeEvent::message_dead_lettered);
    if (port::Store* const store = cluster.store(peer)) compare(peer, *store);
  }
  log_.gather();
  note_leader();
  follow_tails();
  if (std::exchange(dead_letters_, dead_letters) != dead_letters) note_places();
}

void ClusterWatch::compare(std::size_t peer, port::Store& store) {
  for (const ShardId shard : replicated_shards) {
    const port::StateMachine& machine = machine_of(store, shard);
    if (machine.damage().code != errc::ok) continue;
    const std::pair key(shard, machine.applied());
    const auto [known, is_new] = digests_.emplace(key, std::pair(machine.digest(), peer));
    if (is_new || known->second.first == machine.digest()) continue;
    known->second.first = machine.digest();  // report only once
    world_.violation(fmt::format("I12: peers {} and {} have different states of shard {} at entry {}",
                                 known->second.second, peer, shard.value, machine.applied().value));
  }
}

void ClusterWatch::note_leader() {
  SimRig& cluster = world_.cluster();
  bool is_led = false;
  for (std::size_t peer = 0; peer < cluster.size(); ++peer)
    is_led = is_led || (cluster.serves(peer) && !cluster.is_paused(peer));
  if (!is_led && !without_leader_since_us_) without_leader_since_us_ = world_.now_us();
  if (!is_led || !without_leader_since_us_) return;
  without_leader_.push_back({*without_leader_since_us_, world_.now_us()});
  without_leader_since_us_.reset();
}

// Processes.

void ClusterWatch::start(std::size_t peer) {
  SimRig& cluster = world_.cluster();
  port::Log& log = cluster.disk(peer).log();
  consensus_.note_start(peer);
  const std::array found{journal_of(log, replicated_shards[0]), journal_of(log, replicated_shards[1])};
  if (auto started = cluster.start(peer); !started)
    return world_.violation(fmt::format("peer {} does not start: {}", peer, started.error().text()));
  if (started_.insert(peer).second) return;  // first start: nothing to recover
  for (std::size_t i = 0; i < found.size(); ++i) {
    const auto recovered = recovered_of(*cluster.store(peer), replicated_shards[i]);
    for (const auto& violation : history::check_recovered(found[i], recovered).violations)
      world_.violation(fmt::format("I11: peer {}, shard {}: {}", peer, i, violation.what));
  }
}

bool ClusterWatch::has_open_entries(std::size_t peer) const {
  port::Store* const store = world_.cluster().store(peer);
  if (store == nullptr) return false;
  const auto state = store->log().state(data_shard);
  return state && state->last > store->queues(data_shard).applied();
}

void ClusterWatch::note_death(std::size_t peer) {
  SimRig& cluster = world_.cluster();
  if (!cluster.serves(peer)) return;
  if (has_open_entries(peer)) world_.meet(Sometimes::leader_killed_with_entries_under_way);
  for (std::size_t other = 0; other < cluster.size(); ++other) {
    if (other != peer && has_open_entries(other)) return world_.meet(Sometimes::old_entries_at_election);
  }
}

void ClusterWatch::note_return(std::size_t peer) {
  const auto own = world_.cluster().disk(peer).log().state(data_shard);
  if (!own || tails_.contains(peer)) return;
  const auto term = log_.term_of(own->last);
  if (!term || *term == own->last_term) return;
  world_.meet(Sometimes::stale_tail_rejoined);
  tails_[peer] = {own->last, states_of(peer)};
}

std::uint64_t ClusterWatch::states_of(std::size_t peer) const {
  return world_.cluster().times(peer, NodeEvent::state_received);
}

/// A stale tail is replaced by a snapshot or by the leader's entries.
void ClusterWatch::follow_tails() {
  std::erase_if(tails_, [this](const auto& entry) {
    const auto& [peer, tail] = entry;
    port::Store* const store = world_.cluster().store(peer);
    if (store == nullptr || store->queues(data_shard).applied() < tail.last) return false;
    if (states_of(peer) > tail.states) world_.meet(Sometimes::state_over_stale_tail);
    return true;
  });
}

// Messages.

/// Records the location of every message that may be dead-lettered, from one state of the leader.
void ClusterWatch::note_places() {
  SimRig& cluster = world_.cluster();
  port::Store* store = nullptr;
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) {
    if (cluster.serves(peer) && cluster.store(peer) != nullptr) store = cluster.store(peer);
  }
  if (store == nullptr || store->queues(data_shard).applied() <= places_at_) return;
  port::QueueMachine& machine = store->queues(data_shard);
  std::vector<history::Operation> found;
  for (const char* name : {"work", "dead"}) {
    engine::PageRequest request;
    request.queue = world_.id_of(name);
    request.max_messages = limits::page_max;
    request.with_payload = false;
    for (bool is_last = false; !is_last;) {
      const auto page = machine.page(request, machine.stamps());
      if (!page) return world_.violation("messages cannot be listed: " + page.error().text());
      for (const auto& message : page->messages) {
        history::Operation& place = found.emplace_back();
        place.kind = history::Kind::state;
        place.outcome = history::Outcome::ok;
        place.queue = name;
        place.message = to_string(message.id);
        place.dump = dumps_ + 1;
      }
      is_last = !page->next;
      request.after = page->next.value_or(Sequence());
    }
  }
  ++dumps_;
  places_at_ = machine.applied();
  places_.operations.insert(places_.operations.end(), found.begin(), found.end());
}

void ClusterWatch::check_places() {
  world_.report(history::Invariant::i8, history::check_one_place(places_, {}));
}

/// Notes leases that expired while there was no leader and whose messages were redelivered.
void ClusterWatch::note_leases() {
  for (const auto& [message, operations] : history::by_message(world_.history())) {
    for (const auto* grant : operations) {
      if (!history::is_grant(*grant) || !grant->end_us) continue;
      const std::int64_t ends_us = *grant->end_us + grant->lease_ms * 1'000;
      const bool is_among = std::any_of(without_leader_.begin(), without_leader_.end(), [&](Interval one) {
        return one.from_us <= ends_us && ends_us < one.to_us;
      });
      const bool comes_again =
          is_among && std::any_of(operations.begin(), operations.end(), [&](const auto* other) {
            return history::is_grant(*other) && other->attempt == grant->attempt + 1 &&
                   other->start_us > *grant->end_us;
          });
      if (comes_again) world_.meet(Sometimes::lease_ended_without_leader);
    }
  }
}

}  // namespace peerq::test
