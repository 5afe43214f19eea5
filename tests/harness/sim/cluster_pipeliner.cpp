#include "harness/sim/cluster_pipeliner.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "call/batches.hpp"
#include "harness/history/body.hpp"

namespace peerq::test {

std::string check_call_order(const std::vector<history::Outcome>& outcomes,
                             const std::vector<std::size_t>& stored) {
  for (std::size_t i = 0; i < stored.size(); ++i) {
    if (stored[i] >= outcomes.size())
      return fmt::format("I2: send {} is stored and was never made", stored[i]);
    if (i > 0 && stored[i] <= stored[i - 1])
      return fmt::format("S61: send {} is stored after send {}", stored[i], stored[i - 1]);
  }
  for (std::size_t call = 0; call < outcomes.size(); ++call) {
    const bool is_stored = std::binary_search(stored.begin(), stored.end(), call);
    if (outcomes[call] == history::Outcome::ok && !is_stored)
      return fmt::format("I1: send {} was acknowledged and is not stored", call);
    if (outcomes[call] == history::Outcome::fail && is_stored)
      return fmt::format("I15: send {} failed and is stored", call);
  }
  return {};
}

ClusterPipeliner::ClusterPipeliner(ClusterWorld& world, std::uint32_t number, const Client& client)
    : world_(world),
      number_(number),
      queue_(world.queue(client, target, limits::timeout_default)),
      random_(world.scheduler().seed() * 101 + number) {}

void ClusterPipeliner::send_for(Milliseconds duration) {
  until_ = std::max(until_, world_.scheduler().now() + duration);
  if (std::exchange(is_sending_, true)) return;
  // Shorter than an election, longer than one, and longer than most faults.
  constexpr std::array<Milliseconds, 4> timeouts{200ms, 2s, 10s, 10s};
  timeout_ = timeouts.at(random_() % timeouts.size());
  send_next();
}

void ClusterPipeliner::send_next() {
  const SteadyTime now = world_.scheduler().now();
  is_sending_ = now < until_ && !world_.is_ending();
  if (!is_sending_) return;
  const Milliseconds pause(1 + random_() % 80);
  const int count = pause > 60ms ? 3 : 1;
  node::SubmitBatch burst;  // The client coalesces its sends (S120).
  for (int i = 0; i < count; ++i) send_one(now);
  burst.end();
  world_.scheduler().after(pause, [this] { send_next(); });
}

void ClusterPipeliner::send_one(SteadyTime now) {
  const std::size_t call = outcomes_.size();
  outcomes_.push_back(history::Outcome::info);
  ++unanswered_;
  queue_.send_async(history::make_body({number_, call}),
                    {.group_id = std::to_string(number_), .timeout = timeout_},
                    [this, call, now](const Result<Sent>& sent) { answered(call, now, sent); });
}

void ClusterPipeliner::answered(std::size_t call, SteadyTime called, const Result<Sent>& sent) {
  --unanswered_;
  if (sent) {
    outcomes_[call] = history::Outcome::ok;
    newest_acknowledged_ = std::max(newest_acknowledged_, called);
    return;
  }
  if (sent.error().happened() == Happened::no) outcomes_[call] = history::Outcome::fail;
  if (!is_of_failover(sent.error()) && world_.violations().empty())
    world_.violation(fmt::format("pipeliner {}, send {}: {}", number_, call, sent.error().text()));
}

void ClusterPipeliner::check(std::size_t peer) {
  const auto queue = world_.queue(peer, target, 10s);
  std::vector<std::size_t> stored;
  for (std::optional<std::uint64_t> after = 0; queue && after;) {
    const auto page = queue->list({.after = *after, .max_messages = limits::page_max});
    if (!page) return world_.violation("S61: cannot list the messages: " + page.error().text());
    for (const auto& message : page->messages) {
      const auto tag = history::read_body(as_bytes(message.body));
      if (!tag) return world_.violation("I2: a body that nobody sent is in " + std::string(target));
      if (tag->producer == number_) stored.push_back(tag->number);
    }
    after = page->next;
  }
  if (const std::string fault = check_call_order(outcomes_, stored); !fault.empty())
    return world_.violation(fmt::format("{} (pipeliner {})", fault, number_));
  for (std::size_t call = 0; call < outcomes_.size(); ++call) {
    if (outcomes_[call] != history::Outcome::info) continue;
    const bool is_stored = std::binary_search(stored.begin(), stored.end(), call);
    world_.meet(is_stored ? Sometimes::unanswered_send_stored : Sometimes::unanswered_send_dropped);
  }
}

}  // namespace peerq::test
