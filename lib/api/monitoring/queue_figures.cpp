// Reads the figures of all queues, a page of the catalog at a time.

#include "peerq/queue_figures.hpp"

#include <algorithm>
#include <chrono>
#include <future>
#include <set>
#include <utility>

#include "api/calls.hpp"
#include "api/monitoring/monitor.hpp"
#include "os/cancellation.hpp"

namespace peerq {
namespace detail {
namespace {

/// How many queues the catalog lists in one step. Requests are served in between.
constexpr std::size_t figures_per_page = 128;
constexpr std::chrono::seconds local_figures_timeout{10};
constexpr std::chrono::seconds remote_figures_timeout{2};

QueueFigures without_counts(const engine::QueueConfig& queue) {
  return {.name = queue.name,
          .dead_letter_queue = queue.options.dead_letter_queue,
          .type = queue.options.type,
          .durability = queue.options.durability,
          .is_spread = !queue.shards.empty(),
          .paused = queue.paused};
}

void add_counts(QueueFigures& sum, const QueueStatistics& part) {
  sum.ready += part.ready;
  sum.delayed += part.delayed;
  sum.in_flight += part.in_flight;
  sum.parked += part.parked;
  sum.parked_groups += part.parked_groups;
  sum.added += part.sent + part.arrived;
  sum.received += part.received;
  sum.deleted += part.deleted;
  sum.oldest_age = std::max(sum.oldest_age, part.oldest_age.value_or(Milliseconds(0)));
  sum.at_in_flight_cap = sum.at_in_flight_cap || part.at_in_flight_cap;
  sum.window_closed = sum.window_closed || part.window_closed;
  sum.at_rate_limit = sum.at_rate_limit || part.at_rate_limit;
}

/// Sums up the parts of each queue, and asks other peers for those that this one lacks.
class FiguresCollector {
 public:
  explicit FiguresCollector(std::shared_ptr<NodeState> state)
      : state_(std::move(state)),
        node_(state_->monitor()->local_node()),
        reader_(node_, [this] { return state_->core().clock().steady() + local_figures_timeout; }) {}

  Result<std::vector<QueueFigures>> collect(const std::stop_token& stop) {
    std::vector<QueueFigures> out;
    for (std::string after; !stop.stop_requested();) {
      auto listed = reader_.probe_of(catalog_shard).list_queues(after, figures_per_page);
      if (!listed) return std::move(listed).error();
      if (listed->empty()) return out;
      after = listed->back().name;
      Page page;
      for (const engine::QueueConfig& queue : *listed) {
        if (!queue.topic.is_topic && is_monitored(queue.name))
          page.push_back({&queue, without_counts(queue)});
      }
      read_local_parts(page);
      ask_for_the_rest(page);
      for (Entry& entry : page) out.push_back(std::move(entry.figures));
    }
    return errc::cancelled;
  }

 private:
  struct Entry {
    const engine::QueueConfig* config = nullptr;
    QueueFigures figures;
    /// The shards whose parts are not counted in `figures`.
    std::vector<ShardId> missing = {};
  };
  using Page = std::vector<Entry>;
  /// A shard, and the home peer of its queue or 0.
  using Place = std::pair<ShardId, std::uint64_t>;

  static std::uint64_t home_of(const engine::QueueConfig& queue) {
    return queue.options.durability == Durability::sync ? 0 : queue.options.home;
  }

  bool is_home_elsewhere(const engine::QueueConfig& queue) const {
    return node_.is_clustered() && home_of(queue) != 0 && home_of(queue) != node_.self().value;
  }

  void read_local_parts(Page& page) {
    for (Entry& entry : page) {
      const engine::QueueConfig& queue = *entry.config;
      entry.missing = queue.shards;
      if (queue.shards.empty()) entry.missing = {engine::shard_of(queue.options.durability)};
      if (is_home_elsewhere(queue)) continue;
      for (std::size_t part = 0; part < entry.missing.size(); ++part) {
        const ShardId shard = entry.missing[part];
        const QueueId id = queue.shards.empty() ? queue.id : engine::part_id(queue, part);
        reader_.add(shard, id, [&entry, shard](const std::optional<QueueReading>& reading) {
          if (reading) add_reading(entry, shard, *reading);
        });
      }
    }
    while (!reader_.read()) continue;  // a timeout leaves only the queues of that shard incomplete
  }

  static void add_reading(Entry& entry, ShardId shard, const QueueReading& reading) {
    add_counts(entry.figures, reading.metrics.statistics);
    std::erase(entry.missing, shard);
    if (reading.metrics.is_leader && !entry.figures.is_spread)
      entry.figures.waiting_receives = reading.waiting_receives;
  }

  /// Asks for all queues of the page at once. A place that has not answered costs only one timeout.
  void ask_for_the_rest(Page& page) {
    std::vector<std::pair<Entry*, std::future<Result<QueueStatistics>>>> pending;
    for (Entry& entry : page) {
      entry.figures.is_incomplete = !entry.missing.empty();
      const auto may_answer = [&](ShardId shard) {
        if (reader_.has_timed_out(shard) && !is_home_elsewhere(*entry.config)) return false;
        return !silent_.contains({shard, home_of(*entry.config)});
      };
      if (std::ranges::any_of(entry.missing, may_answer)) pending.emplace_back(&entry, ask(*entry.config));
    }
    for (auto& [entry, answer] : pending) {
      const Result<QueueStatistics> statistics = answer.get();
      if (statistics.error() == errc::queue_deleted || statistics.error() == errc::queue_not_found) {
        entry->figures.is_incomplete = false;  // it is just being created or deleted
        continue;
      }
      for (const ShardId shard : entry->missing) {
        if (!statistics || std::ranges::contains(statistics->missing_shards, shard.value))
          silent_.insert({shard, home_of(*entry->config)});
      }
      if (!statistics) continue;
      entry->figures = without_counts(*entry->config);
      add_counts(entry->figures, *statistics);
      entry->figures.is_incomplete = !statistics->missing_shards.empty();
    }
  }

  /// Submits to the core directly, so that the question does not count as a request of the owner.
  std::future<Result<QueueStatistics>> ask(const engine::QueueConfig& config) const {
    const Queue queue = handle_of(state_, config);
    auto request = make_query(*Access::handle(queue), node::ReadStats{});
    request->allows_partial = true;
    request->deadline = state_->core().clock().steady() + remote_figures_timeout;
    request->inline_done = true;
    std::promise<Result<QueueStatistics>> promise;
    auto future = promise.get_future();
    request->on_done = [answer = std::move(promise),
                        now = state_->core().clock().wall()](node::Request& finished) mutable {
      if (finished.error != errc::ok) return answer.set_value(finished.error);
      auto& asked = finished.get<node::QueryOf<node::ReadStats>>();
      QueueStatistics statistics = statistics_of(asked.result, now);
      statistics.missing_shards = std::move(asked.missing_shards);
      answer.set_value(std::move(statistics));
    };
    state_->core().submit(std::move(request));
    return future;
  }

  const std::shared_ptr<NodeState> state_;
  const node::LocalNode& node_;
  QueueReader reader_;
  std::set<Place> silent_;
};

}  // namespace
}  // namespace detail

Result<std::vector<QueueFigures>> read_queue_figures(const NodeAccess& node, const std::stop_token& stop) {
  const os::CancellationDisabled no_cancellation;
  const UserHandle owner = node.as({});
  const auto& state = detail::Access::state(owner);
  if (state->is_stranded()) return errc::forked;
  if (state->ended()) return errc::closed;
  auto figures = detail::FiguresCollector(state).collect(stop);
  if (state->has_failed()) return state->failure();
  return figures;
}

}  // namespace peerq
