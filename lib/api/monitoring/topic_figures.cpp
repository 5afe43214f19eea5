// Reads the counters of the topics that this peer stores.

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "api/deadline.hpp"
#include "api/monitoring/monitor.hpp"
#include "api/node_state.hpp"
#include "os/cancellation.hpp"
#include "peerq/node_access.hpp"
#include "peerq/queue_figures.hpp"

namespace peerq {
namespace {

using detail::QueueReader;
using detail::QueueReading;

/// The topics whose figures the viewer may see, by name.
std::map<std::string_view, QueueId> monitored_topics(const node::CatalogView& catalog, PrincipalId viewer) {
  std::map<std::string_view, QueueId> topics;
  catalog.topics.visit_keys([&](QueueId id) {
    const node::QueuePlace& place = *catalog.queues.find(id);
    const Rights rights = catalog.permissions->rights(viewer, place.name);
    if (rights.has(Right::monitor) || rights.has(Right::look)) topics.emplace(place.name, id);
  });
  return topics;
}

/// The reader appends each part that it finds to `out`. `topic` and `out` must outlive the read.
void add_topic_parts(QueueReader& reader, QueueId id, const node::QueuePlace& topic,
                     std::vector<TopicFigures>& out) {
  const auto append = [&topic, &out](const std::optional<QueueReading>& reading) {
    if (!reading) return;
    const QueueStatistics& counters = reading->metrics.statistics;
    out.push_back({.name = topic.name,
                   .partition = reading->metrics.partition,
                   .subscribers = reading->subscribers,
                   .statistics = {.published = counters.sent, .unmatched = counters.dropped}});
  };
  if (topic.spread == nullptr) return reader.add(topic.shard, id, append);
  for (std::size_t part = 0; part < topic.parts(); ++part)
    reader.add(topic.spread->shards[part], engine::part_id(*topic.spread, part), append);
}

}  // namespace

Result<TopicReport> read_topic_figures(const NodeAccess& access, const UserIdentity& user,
                                       std::size_t max_topics) {
  const os::CancellationDisabled no_cancellation;
  const UserHandle owner = access.as({});
  detail::NodeState& state = *detail::Access::state(owner);
  if (state.is_stranded()) return errc::forked;
  if (state.ended()) return errc::closed;
  const node::LocalNode& local = state.monitor()->local_node();
  const SteadyTime deadline = detail::deadline_after(state.core().clock().steady(), state.call_timeout());
  if (auto loaded = detail::ShardProbe{local.root(), catalog_shard, deadline}.load_queues(); !loaded)
    return std::move(loaded).error();
  const auto catalog = local.catalog();
  QueueReader reader(local, [deadline] { return deadline; });
  TopicReport report;
  std::size_t seen = 0;
  for (const auto& [name, id] : monitored_topics(*catalog, PrincipalId(user.id))) {
    if (++seen > max_topics) {
      ++report.omitted;
    } else {
      add_topic_parts(reader, id, *catalog->queues.find(id), report.parts);
    }
  }
  if (auto read = reader.read(); !read) return std::move(read).error();
  if (state.has_failed()) return state.failure();
  std::ranges::sort(report.parts, {},
                    [](const TopicFigures& one) { return std::tie(one.name, one.partition); });
  return report;
}

}  // namespace peerq
