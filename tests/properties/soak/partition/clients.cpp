#include "clients.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "harness/history/recorder.hpp"
#include "harness/partition/waiting.hpp"

namespace peerq::partition {

Clients::Clients(const Network& network, Processes& processes, Cluster& cluster, std::string directory,
                 Load load)
    : network_(network),
      processes_(processes),
      cluster_(cluster),
      directory_(std::move(directory)),
      load_(load),
      first_host_(cluster.shape().host_count()) {}

std::vector<Stream> Clients::streams() const {
  std::vector<Stream> streams;
  for (const auto& [host, plan] : plans_) {
    for (Stream& stream : plan.streams()) streams.push_back(std::move(stream));
  }
  return streams;
}

void Clients::prepare() { queue_shards_ = prepare_workload(cluster_.owner_of(leader), directory_, load_); }

void Clients::start(const FirstServers& servers) {
  for (const Host host : all()) {
    ClientPlan& plan = plans_[host] = plan_for(servers.at(host - first_host_));
    plan.impatient = !load_.blocks && host == first_host_ + 1;
    processes_.start(host, plan.name(), plan.command());
  }
  wait_until("every client has an acknowledged send", [&] { return have_sent_since(0); });
  regain_majority();
}

void Clients::stop() {
  lose_majority();
  processes_.stop(all());
}

void Clients::send_bulk(Host server, std::size_t count, std::size_t bytes) {
  ClientPlan plan = plan_for(server);
  plan.bulk_count = count;
  plan.bulk_bytes = bytes;
  run_to_end(plan);
}

void Clients::send_once(Host server) {
  ClientPlan plan = plan_for(server);
  plan.sends_once = true;
  run_to_end(plan);
}

void Clients::run_to_end(const ClientPlan& plan) {
  const Host host = first_host_ + host_count - 1;
  processes_.start(host, plan.name(), plan.command());
  processes_.await_exit(host);
}

bool Clients::have_sent_since(std::int64_t time_us) const {
  return std::ranges::all_of(
      streams(), [&](const Stream& stream) { return last_acknowledged_us(directory_, stream) > time_us; });
}

void Clients::lose_majority() {
  for (const Stream& stream : streams()) end_period(stream.producer);
}

void Clients::excuse_unreachable(const ShardLayout& layout, Duration time) {
  const auto end = std::chrono::steady_clock::now() + time;
  while (std::chrono::steady_clock::now() < end) {
    for (const auto& [host, plan] : plans_) {
      const Reachability reachability(network_, layout, cluster_.running(), host);
      for (const Stream& stream : plan.streams()) {
        if (can_send(stream, reachability)) continue;
        end_period(stream.producer);
        excused_.insert(stream.producer);
      }
    }
    pause_for(Duration(25));
  }
}

bool Clients::can_send(const Stream& stream, const Reachability& reachability) const {
  if (stream.queue->placement == QueuePlacement::shared) return reachability.reaches_root();
  const std::vector<std::uint32_t>& shards = queue_shards_.at(stream.queue->name);
  if (!stream.group.empty()) return reachability.reaches_spread(shards[stream.part_among(shards.size())]);
  return std::ranges::any_of(shards, [&](std::uint32_t shard) { return reachability.reaches_spread(shard); });
}

void Clients::end_period(std::uint32_t producer) {
  if (const auto since = reachable_since_us_.extract(producer))
    periods_.push_back({producer, since.mapped(), history::monotonic_us()});
}

void Clients::regain_majority() {
  for (const Stream& stream : streams())
    reachable_since_us_.try_emplace(stream.producer, history::monotonic_us());
}

ClientPlan Clients::plan_for(Host first_server) {
  ClientPlan plan{.number = ++client_count_, .load = load_};
  for (const auto& [queue, shards] : queue_shards_) plan.parts = std::max(plan.parts, shards.size());
  const std::size_t server_count = cluster_.shape().servers;
  for (std::size_t i = 0; i < server_count; ++i)
    plan.addresses.push_back(cluster_.address_of((first_server + i) % server_count));
  return plan;
}

}  // namespace peerq::partition
