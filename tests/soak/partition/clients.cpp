#include "clients.hpp"

#include <utility>

#include "harness/history/recorder.hpp"
#include "waiting.hpp"

namespace peerq::partition {

Clients::Clients(Processes& processes, const Cluster& cluster, std::string directory)
    : processes_(processes),
      cluster_(cluster),
      directory_(std::move(directory)),
      first_host_(cluster.spare() + 1) {
  for (const Host host : all()) plans_[host] = plan_for(host == at_follower() ? follower : leader);
  plans_.at(first_host_ + 1).impatient = true;
}

void Clients::start() {
  for (const auto& [host, plan] : plans_) processes_.start(host, plan.name(), plan.command());
  wait_until("every client has an acknowledged send", [&] { return have_sent_since(0); });
  regain_majority();
}

void Clients::stop() {
  lose_majority(all());
  processes_.stop(all());
}

void Clients::send_bulk(Host server, std::size_t count, std::size_t bytes) {
  ClientPlan plan = plan_for(server);
  plan.bulk_count = count;
  plan.bulk_bytes = bytes;
  processes_.start(bulk_host(), plan.name(), plan.command());
  processes_.await_exit(bulk_host());
}

bool Clients::have_sent_since(std::int64_t time_us) const {
  for (const auto& [host, plan] : plans_) {
    for (std::size_t queue = 0; queue < steady_queues.size(); ++queue) {
      if (last_acknowledged_us(directory_, plan, queue) <= time_us) return false;
    }
  }
  return true;
}

void Clients::lose_majority(const Hosts& clients) {
  for (const Host host : clients) {
    for (std::size_t queue = 0; queue < steady_queues.size(); ++queue) end_period(host, queue);
  }
}

void Clients::lose_spread_shards() {
  for (const Host host : all()) {
    for (std::size_t queue = 0; queue < steady_queues.size(); ++queue) {
      if (steady_queues.at(queue).placement == QueuePlacement::spread) end_period(host, queue);
    }
  }
}

void Clients::end_period(Host client, std::size_t queue) {
  if (const auto since = reachable_since_us_.extract(plans_.at(client).producer_for(queue)))
    periods_.push_back({since.key(), since.mapped(), history::monotonic_us()});
}

void Clients::regain_majority() {
  for (const auto& [host, plan] : plans_) {
    for (std::size_t queue = 0; queue < steady_queues.size(); ++queue)
      reachable_since_us_.try_emplace(plan.producer_for(queue), history::monotonic_us());
  }
}

ClientPlan Clients::plan_for(Host first_server) {
  ClientPlan plan{.producer = ++producer_count_};
  const std::size_t server_count = cluster_.spare();
  for (std::size_t i = 0; i < server_count; ++i)
    plan.addresses.push_back(cluster_.address_of((first_server + i) % server_count));
  return plan;
}

}  // namespace peerq::partition
