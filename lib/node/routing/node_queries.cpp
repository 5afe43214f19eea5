#include "node/routing/node_queries.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "node/cluster/shard_reporter.hpp"

namespace peerq::routing {
namespace {

using node::result_in;

/// How long to wait for a shard's status report. The query goes to the shard's preferred leader first. The
/// time is long enough to try the other replicas too.
constexpr auto report_timeout = std::chrono::seconds(1);

/// Merges the report of a shard's leader into `view`. The list of replicas stays as in this peer's shard map,
/// because the leader's copy of the map may be older or newer.
void add_report(port::ShardView& view, port::ShardView report) {
  for (port::ReplicaView& replica : view.replicas) {
    const auto reported =
        std::ranges::find(report.replicas, replica.place.id, [](const auto& one) { return one.place.id; });
    if (reported == report.replicas.end()) continue;
    reported->place = replica.place;
    replica = *reported;
  }
  report.is_reconciled = report.is_reconciled && report.version == view.version;
  report.id = view.id;
  report.version = view.version;
  report.preferred_leader = view.preferred_leader;
  report.queues = view.queues;
  report.replicas = std::move(view.replicas);
  view = std::move(report);
}

void ask_shards(Router& router, const RequestPointer& query) {
  const auto catalog = router.catalog();
  const auto& map = catalog->shards;
  node::ClusterReport& report = result_in<node::ReadCluster>(query);
  for (const auto& [queue, status] : catalog->spreading) report.spreading.push_back(status);
  port::ShardsView& view = report.shards.emplace();
  view.options = map->options;
  const SteadyTime now = router.now();
  Requests parts;
  for (const engine::ShardPlace& place : map->shards) {
    view.shards.push_back(node::view_of(place));
    const auto& part =
        parts.emplace_back(make_part<node::QueryOf<node::ReadShard>>(query, {}, place.id, node::ReadShard{}));
    part->origin = {};
    part->deadline = std::min(now + report_timeout, now + (query->deadline - now) / 2);
  }
  router.fan_out(query, std::move(parts), [&router, query, &view](const Requests& ended) {
    for (std::size_t i = 0; i < ended.size(); ++i) {
      if (ended[i]->error == errc::ok)
        add_report(view.shards[i], std::move(result_in<node::ReadShard>(ended[i])));
    }
    router.end(query);
  });
}

/// Queries the root before the spread shards, because the root checks the caller's rights. A shard that does
/// not answer soon is shown without a leader.
void ask_stores(Router& router, const RequestPointer& query, const node::ReadCluster& asked) {
  Requests root{make_part<node::QueryOf<node::ReadCluster>>(query, {}, data_shard, asked)};
  router.fan_out(query, std::move(root), [&router, query](const Requests& ended) {
    if (ended.front()->error != errc::ok) return router.end(query, ended.front()->error);
    result_in<node::ReadCluster>(query) = std::move(result_in<node::ReadCluster>(ended.front()));
    ask_shards(router, query);
  });
}

/// Adds up the usage of this peer's stores.
void ask_stores(Router& router, const RequestPointer& query, const node::ReadUsage& asked) {
  using Part = node::QueryOf<node::ReadUsage>;
  Requests parts{make_part<Part>(query, {}, data_shard, asked)};
  for (const node::RunningReplica& replica : router.node().replicas()) {
    parts.push_back(make_part<Part>(query, {}, replica.name.shard, asked));
    // The query is about this peer, so it must not be forwarded even if the replica has just been stopped.
    // Marking it as already forwarded prevents that.
    parts.back()->is_forwarded = true;
  }
  router.fan_out(query, std::move(parts), [&router, query](const Requests& ended) {
    if (ended.front()->error != errc::ok) return router.end(query, ended.front()->error);
    port::StoreUsage& total = result_in<node::ReadUsage>(query);
    total = {};
    for (const RequestPointer& part : ended) {
      if (part->error != errc::ok) continue;
      const port::StoreUsage& usage = result_in<node::ReadUsage>(part);
      total.log_bytes += usage.log_bytes;
      total.state_bytes += usage.state_bytes;
      total.accepts_sends = total.accepts_sends && usage.accepts_sends;
      total.send_room = std::min(total.send_room, usage.send_room);
    }
    router.end(query);
  });
}

}  // namespace

void answer_for_peer(Router& router, const RequestPointer& query) {
  node::visit_query(query->get<node::QueryRequest>(), [&]<class Query>(node::QueryOf<Query>& typed) {
    if constexpr (Query::traits.scope == node::Scope::node && !Query::traits.is_for_monitor)
      ask_stores(router, query, typed.query);
  });
}

}  // namespace peerq::routing
