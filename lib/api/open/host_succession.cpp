#include "api/open/host_succession.hpp"

#include <algorithm>
#include <thread>
#include <utility>

#include "adapters/storage/directory_lock.hpp"
#include "api/monitoring/monitor.hpp"
#include "api/node_state.hpp"
#include "api/open/direct_calls.hpp"
#include "api/open/directory_server.hpp"
#include "call/reply_queues.hpp"
#include "node/loop/local_node.hpp"

namespace peerq::detail {

namespace {

/// Twice the longest pause between two attempts of a client that has no host.
constexpr auto candidate_head_start = std::chrono::milliseconds(500);
/// After this time the opener goes on, and the handover only delays its calls.
constexpr std::chrono::milliseconds host_handover_wait_max{5'000};
constexpr auto host_handover_poll = std::chrono::milliseconds(2);

/// An error counts as contents, here and below.
bool queue_has_contents(Node& node, const std::string& name) {
  const auto queue = node.open_queue(name);
  if (!queue) return true;
  const auto now = queue->statistics();
  if (!now || now->ready + now->delayed + now->in_flight + now->parked + now->held + now->moving != 0)
    return true;
  const auto schedules = queue->schedules();
  return !schedules || !schedules->empty();
}

/// A memory queue that its shard has not restored yet is empty, so the catalog need not be listed.
bool has_contents_in_memory(Node& node) {
  const NodeState& state = *Access::state(node);
  if (state.ended()) return true;
  const auto statuses = state.monitor()->local_node().root()->board()->all();
  const node::QueuePlaces& places = statuses[catalog_shard.value]->catalog->queues;
  bool found = statuses[catalog_shard.value]->role.is_stopped();
  statuses[memory_shard.value]->queues.visit_keys([&](QueueId id) {
    if (found) return;
    const node::QueuePlace* const place = places.find(id);
    if (place == nullptr || place->is_topic || node::is_reply_queue(place->name)) return;
    found = queue_has_contents(node, place->name);
  });
  return found || places.has_failed();
}

/// The first check spares the clients a disconnection. Only the second sees every acknowledged send.
bool suspend_unless_contents_in_memory(Node& node, DirectCalls& own_calls) {
  if (has_contents_in_memory(node)) return false;
  DirectoryServer& server = *Access::state(node)->directory_server();
  server.suspend();
  const bool may_get_contents = own_calls.suspend();
  if (!may_get_contents && !has_contents_in_memory(node)) return true;
  server.resume();
  return false;
}

bool has_host_candidate(const std::string& directory) {
  return storage::DirectoryLock::has_mark(directory, storage::HostMark::candidate);
}

}  // namespace

HostSuccession::HostSuccession(std::string directory, bool yields)
    : directory_(std::move(directory)), yields_(yields) {}

void HostSuccession::note_other_host() {
  defers_until_.reset();
  if (yields_ || has_failed_ || mark_ != nullptr) return;
  mark_ = storage::DirectoryLock::mark(directory_, storage::HostMark::candidate);
}

void HostSuccession::note_hosting() {
  withdraw();
  defers_until_.reset();
  has_failed_ = false;
  if (yields_) mark_ = storage::DirectoryLock::mark(directory_, storage::HostMark::offer);
}

void HostSuccession::note_failure() noexcept {
  withdraw();
  has_failed_ = true;
}

void HostSuccession::withdraw() noexcept {
  mark_.reset();
  is_postponed_ = false;
}

bool HostSuccession::should_defer() {
  if (!yields_ || !has_host_candidate(directory_)) return false;
  if (!defers_until_) defers_until_ = Clock::now() + candidate_head_start;
  return Clock::now() < *defers_until_;
}

bool HostSuccession::begin_handover(Node& node, DirectCalls& own_calls, bool has_ordinary_login) {
  if (!yields_ || !(has_ordinary_login || is_postponed_)) return false;
  if (!has_host_candidate(directory_)) {
    if (is_postponed_) note_hosting();
    return false;
  }
  if (suspend_unless_contents_in_memory(node, own_calls)) return true;
  mark_.reset();
  is_postponed_ = true;
  return false;
}

void await_handover(const std::string& directory, std::chrono::milliseconds time_max,
                    const std::stop_token& stop) {
  const auto deadline = HostSuccession::Clock::now() + std::min(time_max, host_handover_wait_max);
  while (storage::DirectoryLock::has_mark(directory, storage::HostMark::offer) &&
         has_host_candidate(directory) && HostSuccession::Clock::now() < deadline && !stop.stop_requested())
    std::this_thread::sleep_for(host_handover_poll);
}

}  // namespace peerq::detail
