// Several peers: what this one's groups hear and say, and since when it serves a shard (docs/raft.md).
//
// Whoever leads a shard serves it, as soon as it has applied what was there before. What it cannot serve any
// more goes elsewhere as it came; what it had proposed waits until it is known what became of it.

#include <algorithm>
#include <utility>

#include "node/core.hpp"

namespace peerq::node {

namespace {

/// Beats in an election timeout, so that a link on which peers need a longer one has fewer of them. But who
/// follows hears by them what is committed.
constexpr int beats_per_timeout = 6;
constexpr auto beat_interval_max = std::chrono::milliseconds(500);
/// After so many election timeouts without a leader also who has lost a shard asks for votes.
constexpr int leaderless_timeouts = 5;
/// Entries that a leader has under way: more would only make them smaller.
constexpr std::size_t entries_max = 4;
/// A peer that is far behind gets its records in pieces of this size.
constexpr std::size_t records_bytes_max = 1024 * 1024;

std::chrono::nanoseconds beat_interval(std::chrono::milliseconds election_timeout) {
  return std::min(election_timeout / beats_per_timeout, beat_interval_max);
}

bool is_internal(Kind kind) noexcept {
  switch (kind) {
    case Kind::move:
    case Kind::moves_read:
    case Kind::moved:
    case Kind::set_window:
    case Kind::extend_schedule:
    case Kind::configure:
    case Kind::configured:
    case Kind::epoch: return true;
    default: return false;
  }
}

bool is_of_catalog(Kind kind) noexcept {
  switch (kind) {
    case Kind::create_queue:
    case Kind::update_queue:
    case Kind::pause_queue:
    case Kind::delete_queue:
    case Kind::find_queue:
    case Kind::list_queues:
    case Kind::put_user:
    case Kind::remove_user:
    case Kind::grant_rights:
    case Kind::revoke_rights:
    case Kind::change_members:
    case Kind::list_users: return true;
    default: return false;
  }
}

/// Whether a part of it has happened.
bool is_begun(const Request& request) {
  if (request.kind == Kind::send) return static_cast<const SendRequest&>(request).parts.any();
  return request.kind == Kind::settle && static_cast<const SettleRequest&>(request).parts.any();
}

}  // namespace

// What is asked of this peer.

/// Queues are made in both shards at once. What a user may do is in the catalog too: who leads the data alone
/// for a moment may have an old copy, and would refuse what was granted.
bool Core::is_served_here(const Request& request) {
  if (request.kind == Kind::usage || request.kind == Kind::copier) return true;
  if (request.stale_ok && is_answered_by_state(request.kind)) return true;
  const bool asks_catalog = request.origin.principal != PrincipalId() && request.shard == data_shard;
  if (asks_catalog || is_of_catalog(request.kind))
    return shard(catalog_shard).serves && shard(data_shard).serves;
  return shard(request.shard).serves;
}

void Core::turn_away(const std::shared_ptr<Request>& request) {
  if (request == nullptr || request->stage == Stage::finished) return;
  if (request->cancelled) return finish(request, Error(errc::cancelled));
  if (request->kind == Kind::copier)
    return finish(request,
                  Error(errc::not_supported, "this peer is not the leader; make the backup on the leader"));
  if (elsewhere_.expired() || request->is_forwarded || is_internal(request->kind) || is_begun(*request))
    return finish(request, Error(errc::no_quorum));
  request->renew();
  if (has_to_wait(*request)) return hold_back(request);
  request->stage = Stage::elsewhere;
  astray_.push_back(request);
}

/// Nowhere: the node ends.
void Core::hand_over(Elsewhere* elsewhere, std::shared_ptr<Request> request) {
  if (request->kind == Kind::leader) {
    if (elsewhere == nullptr) return submit(std::move(request));
    elsewhere->served_anew(std::static_pointer_cast<LeaderRequest>(std::move(request)));
  } else if (request->kind == Kind::cancel) {
    if (elsewhere != nullptr) elsewhere->cancel(std::static_pointer_cast<CancelRequest>(std::move(request)));
  } else if (elsewhere != nullptr) {
    elsewhere->take(std::move(request));
  } else {
    request->error = request->may_have_happened ? errc::outcome_unknown : errc::closed;
    Done done{std::move(request)};
    complete(*parts_.executor, done);
  }
}

// What the groups hear and say.

/// Who leads the data may have been heard of before anybody knew where that peer is.
void Core::connect_peers() {
  Shard& catalog = shard(catalog_shard);
  const port::Membership settled = catalog.group->settled_members();
  const auto is_self = [this](const port::Server& one) { return one.id == parts_.store->identity().peer; };
  // Entry 1 names the initial members, before there was any user.
  if (std::any_of(settled.servers.begin(), settled.servers.end(), is_self))
    catalog.horizon.became_member(settled.index == LogIndex(1) ? LogIndex() : settled.index);
  parts_.network->connect(settled, catalog.group->members());
  told_here_.reset();
}

void Core::begin_group(Shard& shard) {
  if (shard.id == catalog_shard) connect_peers();
  shard.saved.index = shard.machine->applied();  // nothing of the log is applied yet
  shard.led_at = now_;
  carry_out(shard, std::move(parts_.groups[shard.id.value].begun));
}

void Core::wake_groups() {
  settle_handovers();
  const bool beats = now_ >= beat_at_;
  beat_at_ = SteadyTime::never();
  for (auto& shard : shards_) {
    if (!takes_part(shard)) continue;
    port::ReplicatorUpdate update;
    if (shard.group->wake_at() <= now_) shard.group->wake(now_, update);
    if (shard.group->leading() && beats) shard.group->beat(now_, update);
    carry_out(shard, std::move(update));
    if (shard.group->leading() && beats) say_standing(shard);
  }
  if (!beats) return;
  if (!can_lead()) return give_way_if_damaged();
  align_groups();
  pursue_members();
}

/// All shards beat in the same instant, so that what they say to a peer travels together.
void Core::arm_beat() {
  const auto leads = [this](const Shard& shard) { return takes_part(shard) && shard.group->leading(); };
  if (closed_.load(std::memory_order_relaxed)) return;
  if (beat_at_ != SteadyTime::never() || std::none_of(shards_.begin(), shards_.end(), leads)) return;
  const std::int64_t interval = beat_interval(parts_.handover_time).count();
  beat_at_ = SteadyTime{(now_.ns / interval + 1) * interval};
}

/// Who has lost a shard asks for votes only when nobody else is elected: of this one it may have the newest
/// entries. It hands over as soon as another one has them. So does who votes on one log only.
bool Core::stands(const Shard& shard) const {
  const bool can_serve = can_lead() && std::all_of(shards_.begin(), shards_.end(), [this](const Shard& one) {
                           return one.group == nullptr || votes_on(one);
                         });
  return can_serve || is_leaderless(shard);
}

bool Core::is_leaderless(const Shard& shard) const {
  return shard.group->leader() == PeerId(0) &&
         now_ - shard.led_at >= leaderless_timeouts * parts_.handover_time;
}

void Core::speak(Shard& shard, port::ReplicatorUpdate& update) {
  if (shard.is_stopped()) return;
  if (shard.group->leader() != PeerId(0)) shard.led_at = now_;
  for (auto& message : update.messages) {
    if (std::holds_alternative<port::RequestVote>(message.body) && !stands(shard)) continue;
    const PeerId peer = message.peer;
    const auto* vote = std::get_if<port::VoteResult>(&message.body);
    const bool elects = vote != nullptr && vote->granted && !vote->is_trial;
    words_[peer].push_back({shard.id, std::move(message)});
    // Whoever wins knows the calendars of a majority by this before it stamps its first entry.
    if (elects) words_[peer].push_back({shard.id, own_standing(shard)});
  }
  for (const auto& wanted : update.wanted) read_records(shard, wanted);
  shard.transfer.behind.insert(update.behind.begin(), update.behind.end());
}

/// Under the token, so that what is said to a peer keeps its order.
void Core::say_words() {
  for (auto& [peer, words] : words_) parts_.network->send(peer, std::move(words));
  words_.clear();
}

void Core::heard(PeerId from, std::vector<port::PeerWord>&& words) {
  auto request = std::make_shared<WordsRequest>();
  request->from = from;
  request->words = std::move(words);
  submit(std::move(request));
}

/// An empty list of messages means that a part of a frame has arrived.
void Core::admit_words(WordsRequest& request) {
  heard_at_[request.from] = now_;
  // This step may have spent a long time applying entries. An election timer must not count that as silence.
  const SteadyTime now = parts_.clock->steady();
  const auto receive = [&](Shard& shard, port::PeerMessage&& message) {
    port::ReplicatorUpdate update;
    auto received = shard.group->receive(now, std::move(message), update);
    carry_out(shard, std::move(update));
    if (received) return;
    parts_.observer->log(LogLevel::error, shard.name + " shard: rejected a message from peer " +
                                              std::to_string(request.from.value) + ": " +
                                              received.error().text());
  };
  for (auto& shard : shards_) {
    if (!request.words.empty() || !takes_part(shard)) continue;
    auto heartbeat = shard.leader_contact.on_partial_frame(request.from, shard.group->term(), now,
                                                           beat_interval(parts_.handover_time));
    if (heartbeat) receive(shard, std::move(*heartbeat));
  }
  for (auto& word : request.words) {
    if (word.shard.value >= shard_count) continue;
    Shard& shard = this->shard(word.shard);
    if (!takes_part(shard)) {
      hear_damaged(shard, request.from, word);
      continue;
    }
    if (const auto* standing = std::get_if<port::Standing>(&word.what)) {
      for (auto& any : shards_) any.leader_contact.on_report(request.from);
      take_standing(shard, request.from, *standing);
      continue;
    }
    auto* message = std::get_if<port::PeerMessage>(&word.what);
    if (message == nullptr) {
      take_state_word(shard, request.from, word);
      continue;
    }
    if (auto* append = std::get_if<port::AppendEntries>(&message->body)) {
      if (has_no_room_for(shard, *message)) append->records.clear();
      if (message->term >= shard.group->term())
        shard.leader_contact.on_append(request.from, message->term, now);
    }
    if (std::holds_alternative<port::TakeOver>(message->body) && !stands(shard))
      continue;  // it was not known
    message->peer = request.from;
    receive(shard, std::move(*message));
  }
}

/// A follower whose disk does not keep up drops the entries and takes the message as a heartbeat; the leader
/// sends them again later. It must accept them if its own entries only wait to be committed.
bool Core::has_no_room_for(const Shard& shard, const port::PeerMessage& message) const {
  const auto* append = std::get_if<port::AppendEntries>(&message.body);
  if (append == nullptr || append->records.empty()) return false;
  if (shard.under_way_bytes <= limits::unapplied_shard_bytes_max) return false;
  return writer_.has_work() || !writer_.idle() || shard.under_way.front().index <= shard.committed;
}

/// Who closes listens no more, but first hands over what it leads.
bool Core::takes_part(const Shard& shard) const {
  return shard.group != nullptr && !shard.is_stopped() && !abandoned_ && !has_left_;
}

void Core::read_records(const Shard& shard, const port::RecordsWanted& wanted) {
  ++reading_;
  auto request = std::make_shared<RecordsRequest>();
  request->shard = shard.id;
  request->wanted = wanted;
  parts_.executor->post(port::Lane::helper, [self = shared_from_this(), request] {
    std::size_t bytes = 0;
    const auto take = [&](const port::LogRecord& record) -> Result<void> {
      if (bytes > records_bytes_max) return errc::cancelled;  // enough for now
      bytes += record.body.size();
      request->records.push_back(record);
      return {};
    };
    const auto& asked = request->wanted;
    port::Log& log = self->parts_.store->log();
    const auto read = log.read(request->shard, asked.first, asked.last, take);
    if (!read && read.error().code == errc::corrupt) {
      // What was trimmed meanwhile is not there either.
      const auto state = log.state(request->shard);
      if (state && state->first <= asked.first) request->damage = read.error();
    }
    self->submit(request);
  });
}

/// Who leads and cannot read what another peer needs would keep that one behind for ever. In its term it cuts
/// off nothing, so all that it was asked for has to be there.
void Core::provide_records(RecordsRequest& request) {
  --reading_;
  Shard& shard = this->shard(request.shard);
  if (!takes_part(shard)) return;
  const bool still_leads = shard.group->leading() && shard.group->term() == request.wanted.term;
  if (still_leads && request.damage.code != errc::ok) return stop_shard(shard, std::move(request.damage));
  port::ReplicatorUpdate update;
  shard.group->provide(now_, request.wanted, std::move(request.records), update);
  carry_out(shard, std::move(update));
}

// Who serves.

bool Core::may_propose(const Shard& shard) {
  return shard.group->takes_entries() && shard.under_way.size() < entries_max;
}

void Core::consider_serving(Shard& shard) {
  if (shard.group == nullptr) return;
  if (shard.group->stopped().code != errc::ok) stop_shard(shard, shard.group->stopped());
  const bool leads = can_lead() && shard.group->leading();
  if (shard.serves && !leads) stop_serving(shard);
  const bool is_ready = leads && shard.under_way.empty() && shard.machine->applied() == shard.group->last();
  if (!shard.serves && is_ready) begin_serving(shard);
  if (shard.id == data_shard) note_who_serves();
}

/// Whoever leads is asked; this peer only when it serves all. Of a shard that has stopped here nothing is
/// heard any more, but one peer leads both.
void Core::note_who_serves() {
  const Shard& data = shard(data_shard);
  const bool serves = data.serves && shard(catalog_shard).serves;
  const PeerId self = parts_.store->identity().peer;
  const Shard& heard = data.is_stopped() ? shard(catalog_shard) : data;
  const PeerId leader = heard.is_stopped() ? PeerId() : heard.group->leader();
  const PeerId serving = serves ? self : leader == self ? PeerId() : leader;
  serves_queues_.store(serves, std::memory_order_relaxed);
  const bool is_new = std::exchange(serving_peer_, serving) != serving;
  const bool is_told = std::exchange(told_here_, data.serves) == data.serves;
  if ((!is_new && is_told) || elsewhere_.expired()) return;
  auto word = std::make_shared<LeaderRequest>();
  word->peer = serving;
  word->is_here = data.serves;
  if (data.serves) returning_ = word;
  astray_.push_back(std::move(word));
}

/// Whoever leads has a step at each beat. After a pause others may have elected somebody: what is answered
/// by the state alone then waits for an entry, which is committed only if this peer still leads.
void Core::note_pause(SteadyTime last_step) {
  if (now_ - last_step < parts_.handover_time / 2) return;
  for (auto& shard : shards_) {
    if (shard.group != nullptr) shard.sure_from = next(shard.group->last());
  }
}

/// Whether this peer leads as far as this request is concerned. One that was in an entry has its answer
/// there.
bool Core::is_sure(const Shard& shard, const Request& request) {
  return shard.group == nullptr || request.stale_ok || request.stage == Stage::proposed ||
         shard.machine->applied() >= shard.sure_from;
}

/// All of the log is applied: its newest stamps are the state's (S2).
void Core::begin_serving(Shard& shard) {
  shard.serves = true;
  shard.stamper.emplace(*parts_.clock, shard.machine->stamps());
  compare_clocks(shard);
  shard.stamped_at = now_;
  shard.due_known = false;
  // Whoever led before learns by this what became of its last entries, also when nobody asks for anything.
  shard.tick_now = true;
  parts_.observer->event(NodeEvent::leading, shard.name, 1);
  if (shard.id != data_shard && shard.id != catalog_shard) return;
  if (!this->shard(catalog_shard).serves || !this->shard(data_shard).serves) return;
  resume_duties();
  refresh_members();
}

/// Whoever waits here waits on at the next leader (S22, S81).
void Core::stop_serving(Shard& shard) {
  shard.serves = false;
  if (shard.id == data_shard) is_undecided_ = !elsewhere_.expired() && has_undecided();
  parts_.observer->event(NodeEvent::following, shard.name, 1);
  for (const auto& request : shard.pending) turn_away(request);
  shard.pending.clear();
  for (const QueueId queue : shard.waiters.queues()) {
    for (const auto& waiter : shard.waiters.take_all(queue)) turn_away(waiter);
  }
  for (const auto& [key, waiter] : std::exchange(shard.outcome_waiters, {})) turn_away(waiter);
  for (auto& [queue, line] : std::exchange(shard.lines, {})) {
    for (const auto& [place, send] : line.waiting) turn_away(send);
  }
  shard.waits.clear();
  shard.send_fence.clear();
  shard.blocked = shard.blocked_bytes = 0;
  shard.rooms.clear();
  shard.hot.clear();
  shard.promised.clear();
  shard.moves = {};
  shard.calendars.clear();
  shard.calendars_put_off.clear();
  shard.schedules.clear();
  shard.schedules_put_off.clear();
  shard.tick_now = false;
}

// What this peer had proposed when another one began to lead.

EntryUnderWay Core::entry_of(const port::LogRecord& record) {
  EntryUnderWay entry;
  entry.index = record.index;
  entry.term = record.term;
  entry.type = record.type;
  entry.bytes = record.body;
  return entry;
}

/// The new leader's log does not have these entries. A later one's still may.
void Core::cut_off(Shard& shard, LogIndex from) {
  while (!shard.under_way.empty() && shard.under_way.back().index >= from) {
    EntryUnderWay entry = std::move(shard.under_way.back());
    shard.under_way.pop_back();
    shard.under_way_bytes -= entry.bytes.size();
    if (shard.keep != Keep::memory) unapplied_bytes_ -= entry.bytes.size();
    if (entry.requests.empty()) continue;
    entry.bytes = {};
    const std::pair key(entry.term, entry.index);
    shard.lost.emplace(key, std::move(entry));
  }
}

/// Index and term say which entry it is: it was not lost after all.
void Core::find_again(Shard& shard, EntryUnderWay& entry) {
  auto found = shard.lost.extract({entry.term, entry.index});
  if (found.empty()) return;
  EntryUnderWay& lost = found.mapped();
  entry.stamped_at = lost.stamped_at;
  entry.stamped_lease = lost.stamped_lease;
  entry.requests = std::move(lost.requests);
}

/// An entry is committed, so no log will ever go on with those of former terms that it does not follow.
void Core::settle_lost(Shard& shard, const EntryUnderWay& committed) {
  while (!shard.lost.empty() && shard.lost.begin()->first.first < committed.term) {
    for (const auto& request : shard.lost.begin()->second.requests) turn_away(request);
    shard.lost.erase(shard.lost.begin());
  }
}

}  // namespace peerq::node
