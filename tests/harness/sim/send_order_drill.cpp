#include "harness/sim/send_order_drill.hpp"

#include <fmt/format.h>

#include <map>

#include "harness/history/body.hpp"
#include "harness/sim/cluster_pipeliner.hpp"

namespace peerq::test {

SendOrderDrill::SendOrderDrill(std::uint64_t seed, std::size_t peers)
    : cluster_(SimRig::stopped, {.seed = seed, .peers = peers, .full_stack = true}),
      world_(cluster_),
      watch_(world_, peers) {}

/// The last answers arrive while the peers and the client end.
SendOrderDrill::~SendOrderDrill() {
  world_.end_work();
  for (std::size_t peer = 0; peer < cluster_.size(); ++peer) cluster_.lose(peer);
  client_.reset();
}

std::vector<std::string> SendOrderDrill::run() {
  try {
    set_up();
    bool is_reached = false;
    // A leader checks its majority once per election timeout, so the head starts vary around that.
    for (Milliseconds head_start = 150ms; head_start <= 500ms; head_start += 50ms) {
      const std::size_t leader = await_leader();
      start_sends(leader);
      is_reached = depose(leader, head_start) || is_reached;
      await_answers();
    }
    if (!is_reached) world_.violation("the catalog never stepped down first while sends were uncommitted");
    check_queue();
  } catch (const BadResult& bad) {
    world_.violation(bad.what());
  }
  return world_.violations();
}

void SendOrderDrill::set_up() {
  for (std::size_t peer = 0; peer < cluster_.size(); ++peer) watch_.start(peer);
  Node& node = cluster_.node(await_leader());
  world_.add(node.create_queue(ClusterPipeliner::target, {.type = QueueType::fifo}).value());
  node.add_user(remote_users.front()).value();
  node.grant(remote_users.front(), "*", Right::send).value();
  watch_.begin();
}

/// Lets the cluster settle first. Throws `BadResult` if it has no leader.
std::size_t SendOrderDrill::await_leader() {
  cluster_.run_for(1s);
  return cluster_.await_leader();
}

/// Schedules sends for the next 3 s. The client knows only this peer, so it stays when the peer has no
/// leader.
void SendOrderDrill::start_sends(std::size_t peer) {
  client_.emplace(cluster_.connect(remote_users.front(), {peer}).value());
  for (Milliseconds delay = 0ms; delay < 3s; delay += 20ms) {
    cluster_.after(delay, [this] {
      if (world_.is_ending()) return;
      const std::size_t call = outcomes_.size();
      outcomes_.push_back(history::Outcome::info);
      world_.queue(*client_, ClusterPipeliner::target, 30s)
          .send_async(
              history::make_body({1, call}), {.group_id = "one"}, [this, call](const Result<Sent>& sent) {
                ++answers_;
                if (sent) {
                  outcomes_[call] = history::Outcome::ok;
                } else if (world_.violations().empty()) {
                  world_.violation(
                      fmt::format("S61: send {} is not resent in its place: {}", call, sent.error().text()));
                }
              });
    });
  }
}

/// Isolates the leader until another peer serves; its catalog stops getting answers `head_start` earlier.
/// Returns whether the data shard led for longer than the catalog, with uncommitted entries.
bool SendOrderDrill::depose(std::size_t leader, Milliseconds head_start) {
  testkit::SimScheduler& scheduler = cluster_.scheduler();
  scheduler.run_for(Milliseconds(100 + scheduler.below(300)));
  cluster_.drop_catalog_messages_to(leader);
  scheduler.run_for(head_start);
  cluster_.isolate(leader);
  std::map<ShardId, SteadyTime> led_until;
  cluster_.drop_messages([&](std::size_t from, std::size_t, const port::PeerEnvelope& envelope) {
    if (from == leader && raft_message<port::AppendEntries>(envelope) != nullptr)
      led_until[envelope.shard] = scheduler.now();
    return false;
  });
  scheduler.run_for(700ms);
  cluster_.drop_messages({});
  if (!cluster_.leader()) world_.violation("the majority elects no leader");
  const testkit::SimPeerProgress progress = cluster_.progress(leader, data_shard);
  watch_.note_return(leader);
  cluster_.heal();
  return progress.last > progress.applied && led_until[data_shard] > led_until[catalog_shard] + 100ms;
}

void SendOrderDrill::await_answers() {
  cluster_.run_for(3s);
  if (!cluster_.run_until([this] { return answers_ == outcomes_.size(); }))
    world_.violation("a pipelined send is never answered");
}

void SendOrderDrill::check_queue() {
  const Queue queue = world_.queue(cluster_.node(await_leader()), ClusterPipeliner::target, 10s);
  std::vector<std::size_t> stored;
  for (std::optional<std::uint64_t> after = 0; after;) {
    const auto page = queue.list({.after = *after, .max_messages = limits::page_max}).value();
    for (const auto& message : page.messages) {
      const auto tag = history::read_body(as_bytes(message.body));
      if (!tag) return world_.violation("I2: a body that nobody sent is stored");
      stored.push_back(tag->number);
    }
    after = page.next;
  }
  if (const std::string fault = check_call_order(outcomes_, stored); !fault.empty()) world_.violation(fault);
}

}  // namespace peerq::test
