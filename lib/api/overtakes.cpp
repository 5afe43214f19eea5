#include "api/overtakes.hpp"

#include <algorithm>

namespace peerq::detail {

namespace {

std::size_t levels_reached_by(const node::Outgoing& sends) noexcept {
  std::size_t levels = 0;
  for (const engine::SendItem& item : sends.items) levels = std::max(levels, std::size_t{item.priority} + 1);
  return std::min<std::size_t>(levels, limits::priority_count);
}

}  // namespace

Overtakes& Overtakes::of_process() noexcept {
  static Overtakes overtakes;
  return overtakes;
}

Overtakes::Change Overtakes::change_of(const node::Request& request) noexcept {
  if (const auto* send = request.as<node::SendRequest>())
    return {send->is_publish ? QueueId() : request.queue, levels_reached_by(*send)};
  Change change;
  if (const auto* transact = request.as<node::TransactRequest>()) {
    for (const auto& part : transact->parts) {
      if (part.sends.items.empty()) continue;
      change.queue = change.levels == 0 && !part.is_topic ? part.queue : QueueId();
      change.levels = std::max(change.levels, levels_reached_by(part.sends));
    }
  }
  if (request.kind != node::Kind::command) return change;
  if (node::holds<engine::PauseQueue, engine::UpdateQueue, engine::DeleteQueue>(request))
    return {QueueId(), level_count};
  if (request.scope == node::Scope::queue && request.queue != QueueId()) return {request.queue, level_count};
  return change;
}

void Overtakes::note(Change change) noexcept {
  if (change.levels == 0) return;
  const Mark now = last_mark_.load();
  auto& row = rows_[row_of(change.queue)];
  if (row[change.levels - 1].load() >= now) return;
  for (std::size_t level = 0; level < change.levels; ++level) {
    Mark seen = row[level].load();
    while (seen < now && !row[level].compare_exchange_weak(seen, now)) {
    }
  }
}

}  // namespace peerq::detail
