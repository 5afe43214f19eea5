// Damage on this peer: a shard that has stopped for it is rebuilt from the others (S55; docs/raft.md,
// damage).
//
// Its log may be damaged too, but the group still knows what that has promised. So this peer stays who it is,
// and is silent for the shard: it neither votes nor acknowledges, until it has a state that reaches beyond
// all that it ever stored. Then it goes on as after a restart. Nothing is replaced before it was copied to a
// place of its own.

#include <algorithm>
#include <atomic>
#include <chrono>
#include <string>
#include <utility>

#include "node/health.hpp"

namespace peerq::node {

namespace {

/// Between two words of a damaged peer to who leads.
constexpr auto ask_pause = std::chrono::milliseconds(500);
/// So long after the last of them it still has its turn.
constexpr auto turn_time = std::chrono::seconds(5);
constexpr auto aside_retry = std::chrono::minutes(1);

}  // namespace

struct Core::SetAside {
  std::atomic<bool> is_done{false};
  /// By whoever copies, before that.
  Result<std::string> place = std::string();
};

// Who is damaged.

/// Nobody can help with what a newer version has written, or when the group itself has stopped.
void Core::begin_rebuild(Shard& shard) {
  shard.transfer.sources.clear();
  shard.transfer.behind.clear();
  shard.transfer.arrival.reset();
  const bool can_be_helped = shard.stopped.code == errc::corrupt && shard.group != nullptr &&
                             shard.group->stopped().code == errc::ok;
  if (can_be_helped) shard.rebuild = Rebuild::begun;
}

void Core::give_up_rebuild(Shard& shard, const Error& error) {
  stop_shard(shard, error);
  shard.rebuild = Rebuild::none;
  shard.lost_through.reset();
  parts_.observer->log(LogLevel::error,
                       shard.name + " shard: the rebuild failed: " + error.text() + "; replace this peer");
}

/// Who closes leaves a state that the log names to the next life.
void Core::tend_rebuild(Shard& shard) {
  if (shard.rebuild == Rebuild::none) shard.transfer = {};
  if (shard.rebuild == Rebuild::asking && !closing_.load(std::memory_order_relaxed)) tend_arrival(shard);
}

/// One copy has what is damaged in all shards.
void Core::set_damage_aside() {
  take_set_aside();
  const auto waits = [](const Shard& shard) { return shard.rebuild == Rebuild::begun; };
  const bool is_over = is_failed() || closing_.load(std::memory_order_relaxed);
  if (is_over || aside_ != nullptr || std::none_of(shards_.begin(), shards_.end(), waits)) return;
  if (now_ < aside_at_) return tend_again_at(aside_at_);
  aside_ = std::make_shared<SetAside>();
  parts_.executor->post(port::Lane::helper, [self = shared_from_this(), aside = aside_] {
    aside->place = self->parts_.store->set_aside([&closing = self->closing_](auto, auto) {
      return closing.load(std::memory_order_relaxed) ? Result<void>(errc::closed) : Result<void>();
    });
    aside->is_done.store(true, std::memory_order_release);
    self->run(Runner::core_lane, nullptr);
  });
}

void Core::take_set_aside() {
  if (aside_ == nullptr || !aside_->is_done.load(std::memory_order_acquire)) return;
  const Result<std::string> place = std::move(std::exchange(aside_, nullptr)->place);
  if (!place) {
    aside_at_ = now_ + aside_retry;
    if (place.error().code == errc::closed) return;
    return parts_.observer->log(
        LogLevel::error,
        "cannot copy the corrupt files before the rebuild; retrying in a minute: " + place.error().text());
  }
  if (!place->empty())
    parts_.observer->log(LogLevel::warning, "the corrupt files were copied for inspection to " + *place);
  for (auto& shard : shards_) {
    if (shard.rebuild != Rebuild::begun) continue;
    shard.rebuild = Rebuild::asking;
    parts_.observer->log(LogLevel::info, shard.name + " shard: requesting a snapshot from the other peers");
  }
}

/// Who leads says unasked how it stands, and is told what is needed here. Of all else only states are
/// listened to: this peer does not know who leads, and whatever is in a state was decided on.
void Core::hear_damaged(Shard& shard, PeerId from, port::PeerWord& word) {
  if (const auto* report = std::get_if<port::Standing>(&word.what);
      report != nullptr && shard.group != nullptr)
    health_->answer_while_stopped(shard, from, *report);
  if (shard.rebuild != Rebuild::asking || abandoned_ || has_left_) return;
  if (auto* chunk = std::get_if<port::StateChunk>(&word.what)) return take_chunk(shard, from, *chunk);
  if (const auto* offer = std::get_if<port::StateOffer>(&word.what)) return take_offer(shard, from, *offer);
  if (!std::holds_alternative<port::Standing>(word.what) || now_ < shard.ask_at) return;
  shard.ask_at = now_ + ask_pause;
  const port::PeerWord ask{shard.id, port::StateWanted{port::new_stream, shard.promised_through().value}};
  words_[from].push_back(ask);
}

/// The log names the state, and the machine is over it: as after a restart.
bool Core::come_back(Shard& shard) {
  auto opened = parts_.open_group(parts_, shard.id);
  if (opened) opened = take_up_log(shard);
  if (!opened) {
    give_up_rebuild(shard, opened.error());
    return false;
  }
  take_group(shard);
  shard.stopped = {};
  shard.rebuild = Rebuild::none;
  shard.lost_through.reset();
  shard.comparison = {};
  shard.sure_from = {};
  shard.committed = shard.machine->applied();
  shard.durable = shard.group->last();
  begin_group(shard);
  parts_.observer->log(LogLevel::info, shard.name + " shard: rebuilt; continuing from entry " +
                                           std::to_string(shard.committed.value));
  parts_.observer->event(NodeEvent::shard_rebuilt, shard.name, 1);
  return true;
}

// Who leads.

/// One peer at a time has its turn, and the others go on asking. When there is no checkpoint that reaches far
/// enough yet, there is one soon: also where nobody asks for anything.
void Core::help_rebuild(Shard& shard, PeerId from, LogIndex has) {
  PeerStanding& standing = shard.standings[from];
  standing.said.may_lead = false;
  standing.said.wall = {};
  standing.said.view.reset();
  standing.at = now_;
  const bool is_others_turn = helped_ != from && now_ < helped_until_;
  if (is_others_turn || !shard.group->leading()) return;
  helped_ = from;
  helped_until_ = now_ + turn_time;
  const LogIndex beyond = std::max(has, shard.group->match(from));
  auto& sources = shard.transfer.sources;
  const auto source = sources.find(from);
  if (source != sources.end() && source->second.index > beyond) return;
  if (source != sources.end()) sources.erase(source);
  if (shard.saved.index > beyond) {
    shard.transfer.behind.insert(from);
  } else if (shard.machine->applied() > beyond) {
    shard.pressed = true;
  } else {
    shard.tick_now = true;
  }
}

}  // namespace peerq::node
