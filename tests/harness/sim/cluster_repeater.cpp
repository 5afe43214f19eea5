#include "harness/sim/cluster_repeater.hpp"

#include <fmt/format.h>

#include "harness/history/body.hpp"

namespace peerq::test {

std::string ClusterRepeater::doing() const {
  return fmt::format("repeater {} sends {} under {}", number_, sends_.size(),
                     sends_.empty() ? "nothing" : sends_.back().id);
}

void ClusterRepeater::begin() {
  history::KeyedSend& send = sends_.emplace_back();
  send.id = fmt::format("id {}", world_.scheduler().below(4));
  send.start_us = world_.now_us();
  retry();
}

/// The number in the body identifies a send across its retries.
void ClusterRepeater::retry() {
  const auto to = queue(target);
  if (!to) return retry_soon();
  to->send_async(history::make_body({number_, sends_.size()}), {.deduplication_id = sends_.back().id},
                 [this](const Result<Sent>& sent) { answered(sent); });
}

void ClusterRepeater::answered(const Result<Sent>& sent) {
  if (!sent) {
    const Error& error = sent.error();
    if (!is_of_failover(error)) world_.violation(doing() + ": " + error.text());
    return retry_soon();
  }
  history::KeyedSend& send = sends_.back();
  send.end_us = world_.now_us();
  send.message = to_string(sent->id);
  const auto [known, is_new] = accepted_by_.emplace(send.message, world_.serving());
  if (!is_new && known->second != world_.serving()) world_.meet(Sometimes::duplicate_known_to_new_leader);
  rest();
}

void ClusterRepeater::check(std::size_t peer, const history::DeduplicationWindow& window) {
  const auto queue = world_.queue(peer, target, 10s);
  std::map<std::string, std::size_t> made;
  for (std::optional<std::uint64_t> after = 0; queue && after;) {
    const auto page = queue->list({.after = *after, .max_messages = limits::page_max});
    if (!page) return world_.violation(std::string("I7: cannot look: ") + page.error().text());
    for (const auto& message : page->messages) {
      const auto tag = history::read_body(as_bytes(message.body));
      if (!tag || tag->number == 0 || tag->number > sends_.size())
        return world_.violation("I2: a body that nobody sent is in " + std::string(target));
      made[to_string(message.id)] = static_cast<std::size_t>(tag->number) - 1;
    }
    after = page->next;
  }
  world_.report(history::Invariant::i7, history::check_deduplication(sends_, made, window));
}

}  // namespace peerq::test
