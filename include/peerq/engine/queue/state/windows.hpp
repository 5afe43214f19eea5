#pragma once
// Delivery windows (S78).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstdint>
#include <optional>

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/entry_context.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/queue/state/queue_cache.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/queue/state/timers.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Opens and closes queues at the times that the proposer has resolved. The engine knows no time zones and
/// only compares wall times.
template <Tables T>
class Windows {
 public:
  Windows(T& tables, EntryContext& entry, QueueCache<T>& queues, Timers<T>& timers) noexcept
      : tables_(tables), entry_(entry), queues_(queues), timers_(timers) {}

  /// Replaces the resolved windows. A command for another configuration version is ignored.
  void set(const SetWindow& command, Reply& reply) {
    QueueContext* queue = queues_.use(command.queue, reply);
    if (queue == nullptr || command.version != queue->config.version) return;
    if (queue->config.options.windows.empty()) return;
    if (!std::is_sorted(command.turns_ms.begin(), command.turns_ms.end())) {
      return fail(reply, errc::invalid_argument, "the turns of a window are in order");
    }
    erase(*queue);
    WindowRow window{command.version, command.open, {}};
    for (const std::int64_t turn : command.turns_ms) {
      if (turn <= entry_.wall().ms) {
        window.open = !window.open;
      } else {
        window.turns.push_back(WallTime{turn});
      }
    }
    tables_.template insert<WindowRow>(QueueKey{queue->id}, window);
    if (!window.turns.empty()) {
      timers_.insert_wall_timer({window.turns.front(), queue->id, Sequence{0}, WallDue::window});
    }
    queue->window_closed = !window.open;
    queue->announce();
  }

  void erase(QueueContext& queue) {
    const auto window = tables_.template find<WindowRow>(QueueKey{queue.id});
    if (!window) return;
    if (!window->turns.empty()) {
      tables_.template erase<WallDueRow>({window->turns.front(), queue.id, Sequence{0}, WallDue::window});
    }
    tables_.template erase<WindowRow>(QueueKey{queue.id});
  }

  /// Handles the timer at which the window opens or closes.
  void toggle(QueueContext& queue, const WallDueRow::Key& due) {
    auto window = tables_.template find<WindowRow>(QueueKey{queue.id});
    if (!window || window->turns.empty() || window->turns.front() != due.at) {
      throw_corrupt("a turn does not match its window", {queue.id, {}});
    }
    tables_.template erase<WallDueRow>(due);
    window->open = !window->open;
    window->turns.erase(window->turns.begin());
    tables_.template update<WindowRow>(QueueKey{queue.id}, *window);
    if (!window->turns.empty()) {
      timers_.insert_wall_timer({window->turns.front(), queue.id, Sequence{0}, WallDue::window});
    }
    queue.window_closed = !queue.config.options.windows.empty() && !window->open;
    if (window->turns.size() < limits::window_turns_low) entry_.effects->calendars.push_back(queue.id);
    queue.announce();
  }

 private:
  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Timers<T>& timers_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
