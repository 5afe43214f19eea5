#include "harness/sim/spread/local_pipeliner.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>

#include "harness/history/body.hpp"

namespace peerq::test {

namespace {

constexpr std::uint64_t sends_per_burst = 80;
constexpr Microseconds first_gap_in_burst{100};
constexpr Microseconds last_gap_in_burst{20'000};

}  // namespace

void LocalPipeliner::begin_burst(std::size_t peer) {
  if (!world_.cluster().runs(peer)) return;
  bursts_.push_back({.number = bursts_.size(),
                     .peer = peer,
                     .process = detail::Access::state(world_.cluster().node(peer)),
                     .timeout = world_.scheduler().once_in(3) ? 2s : 10s,
                     .has_deduplication_ids = world_.scheduler().once_in(2)});
  ++open_;
  send_next(bursts_.back(), first_gap_in_burst);
}

void LocalPipeliner::send_next(Burst& burst, Microseconds gap) {
  SimRig& cluster = world_.cluster();
  const std::size_t call = burst.outcomes.size();
  if (call == sends_per_burst || world_.is_ending() || !cluster.runs(burst.peer) ||
      burst.process.lock() != detail::Access::state(cluster.node(burst.peer))) {
    --open_;
    return;
  }
  burst.outcomes.push_back(history::Outcome::info);
  const history::BodyTag body{number_, burst.number * sends_per_burst + call};
  SendOptions options{.group_id = fmt::format("burst {}", burst.number)};
  if (burst.has_deduplication_ids) options.deduplication_id = std::to_string(body.number);
  ++open_;
  world_.queue(cluster.node(burst.peer), ClusterPipeliner::target, burst.timeout)
      .send_async(history::make_body(body), options, [this, &burst, call](const Result<Sent>& sent) {
        --open_;
        if (sent) {
          burst.outcomes[call] = history::Outcome::ok;
          return;
        }
        if (sent.error().happened() == Happened::no) burst.outcomes[call] = history::Outcome::fail;
        if (!is_of_failover(sent.error()) && world_.violations().empty())
          world_.violation(fmt::format("burst {}, send {}: {}", burst.number, call, sent.error().text()));
      });
  world_.scheduler().after(
      gap, [this, &burst, gap] { send_next(burst, std::min(gap + gap / 3, last_gap_in_burst)); });
}

void LocalPipeliner::check(std::size_t peer) {
  const auto queue = world_.queue(peer, ClusterPipeliner::target, 10s);
  std::vector<std::vector<std::size_t>> stored(bursts_.size());
  for (std::optional<std::uint64_t> after = 0; queue && after && !bursts_.empty();) {
    const auto page = queue->list({.after = *after, .max_messages = limits::page_max});
    if (!page) return world_.violation("S61: cannot list the messages: " + page.error().text());
    for (const auto& message : page->messages) {
      const auto tag = history::read_body(as_bytes(message.body));
      if (tag && tag->producer == number_)
        stored.at(tag->number / sends_per_burst).push_back(tag->number % sends_per_burst);
    }
    after = page->next;
  }
  for (const Burst& burst : bursts_) {
    if (const std::string fault = check_call_order(burst.outcomes, stored[burst.number]); !fault.empty())
      world_.violation(fmt::format("{} (burst {} in peer {})", fault, burst.number, burst.peer + 1));
  }
}

}  // namespace peerq::test
