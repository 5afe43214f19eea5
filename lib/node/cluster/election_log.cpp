#include "node/cluster/election_log.hpp"

#include <fmt/format.h>

#include <chrono>
#include <string>

namespace peerq::node {
namespace {

/// After this long without a leader, the winner's line is a warning, which an embedded node logs too. That
/// does not hold for a spread shard, whose leader is silent for seconds when it is idle.
constexpr auto long_election_pause = std::chrono::seconds(2);

}  // namespace

void ElectionLog::note_leader(PeerId leader, Term term) {
  if (term != term_) log(leader, term);
  term_ = term;
  leader_ = leader;
  heard_at_ = context_.now;
}

void ElectionLog::log(PeerId leader, Term term) const {
  const bool has_won = leader == context_.self;
  const bool is_main = !context_.is_spread() && replica_.id == data_shard;
  if (!has_won && !is_main) return;
  const auto name = [this](PeerId member) {
    return member == context_.self ? "this peer" : context_.name_of_member(member);
  };
  std::string line =
      fmt::format("{} shard: {} was elected leader in term {}", replica_.name, name(leader), term.value);
  if (leader_ == PeerId()) return context_.observer->log(LogLevel::info, line);
  const auto pause = std::chrono::floor<Milliseconds>(context_.now - heard_at_);
  line += fmt::format(", {} ms after {} was last known to lead", pause.count(), name(leader_));
  const bool is_warning = has_won && is_main && pause >= long_election_pause;
  context_.observer->log(is_warning ? LogLevel::warning : LogLevel::info, line);
}

}  // namespace peerq::node
