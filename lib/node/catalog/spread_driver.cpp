#include "node/catalog/spread_driver.hpp"

#include <algorithm>
#include <chrono>
#include <functional>
#include <string>
#include <utility>

#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/partition.hpp"

namespace peerq::node {
namespace {

/// The duration of the stage `announcing`. It is twice the longest heartbeat interval, so that every
/// connected peer knows the new parts before an old part (a *parent*) stops taking their messages. Safety
/// does not depend on this time, because a sealed parent refuses the calls of a peer that does not know the
/// new parts.
constexpr auto announcement_time = std::chrono::seconds(1);
constexpr auto handover_call_timeout = std::chrono::seconds(5);
/// The bounds of the pause between two passes over the parents. It doubles while nothing changes, because a
/// parent empties only as consumers receive from it, which can take days.
constexpr Milliseconds round_pause_min{50};
constexpr Milliseconds round_pause_max{1'000};
/// How often the numbers of remaining messages and groups are updated in the catalog.
constexpr auto progress_interval = std::chrono::seconds(1);

SpreadStage stage_after(SpreadStage stage) {
  return static_cast<SpreadStage>(static_cast<unsigned>(stage) + 1);
}

/// Returns how many messages must still leave a parent. If the parent takes no new messages, the result
/// counts all its messages that are ready, in flight or moving. Otherwise it counts the messages that exceed
/// the parent's new share of the limits.
std::uint64_t surplus_of(const engine::QueueConfig& queue, std::size_t part,
                         const engine::HandoverReport& report) {
  if (queue.spreading.layouts.back().partitions_of(part) == 0) return report.active;
  const QueueOptions share = share_of_limits(queue, part);
  const auto excess = [](std::uint64_t value, std::optional<std::uint64_t> limit) {
    return value - std::min(value, limit.value_or(value));
  };
  const std::uint64_t bytes = excess(report.bytes, share.max_bytes);
  const std::uint64_t average =
      std::max<std::uint64_t>(report.bytes / std::max<std::uint64_t>(report.messages, 1), 1);
  return std::max(excess(report.messages, share.max_messages), (bytes + average - 1) / average);
}

}  // namespace

/// One pass over the parents of a queue. For each parent, the round reads the list of the groups that the
/// parent still has, one page at a time. It tells the parent's successors that they must not deliver these
/// groups yet.
class SpreadDriver::Round : public std::enable_shared_from_this<Round> {
 public:
  Round(SpreadDriver& driver, JobPointer job, engine::QueueConfig own)
      : queue(std::move(own)),
        started_at(driver.context_.now),
        calls_all_parts(job->pages.empty()),
        driver_(driver),
        job_(std::move(job)) {}

  void visit_next_parent() {
    while (next_part_ < queue.shards.size()) {
      parent_ = next_part_++;
      if (spreading().hands_over(parent_, spreading().generation()))
        return read(limits::page_max, {}, &Round::pass_on_page);
      if (calls_all_parts && parent_ < spreading().layouts[spreading().generation() - 1].parts())
        return probe_unchanged_part();
    }
    driver_.round_ended(job_, *this);
  }

  const engine::QueueConfig queue;
  const SteadyTime started_at;
  /// Whether this round calls every part. Otherwise it calls only the parents, and the successors for which
  /// something has changed.
  const bool calls_all_parts;
  engine::PartSet failed = 0;
  bool has_changed = false;
  bool have_ids_expired = true;
  std::uint64_t messages = 0;
  std::uint64_t groups = 0;
  /// For each session, its *mark*: the highest sequence number for which a parent may have a stored reply. A
  /// call whose number is not above the mark may be a retry, so routers still send it through the parents.
  /// The marks are collected only in the stage `forwarding`, once the parents' deduplication ids have
  /// expired.
  std::map<SessionId, std::uint64_t> marks;

 private:
  const engine::Spreading& spreading() const noexcept { return queue.spreading; }

  /// Sends the request to a part. Calls `then` with the request if it succeeds, and with null otherwise. A
  /// part that has failed gets no further call in this round, and does not hold up the other parts.
  void call(const RequestPointer& request, std::size_t part, UniqueFunction<void(const Request*)> then) {
    request->queue = engine::part_id(queue, part);
    request->shard = queue.shards[part];
    request->generation = spreading().last_handover(part, spreading().generation());
    request->deadline = driver_.context_.now + handover_call_timeout;
    ++open_calls_;
    driver_.catalog_.call(
        request, [self = shared_from_this(), part, then = std::move(then)](const Request& ended) mutable {
          --self->open_calls_;
          if (ended.error != errc::ok) self->failed |= engine::part_bit(part);
          // Abort the round if the node is closing, or if a backup has paused the moves between shards. A
          // backup copies the shards at slightly different times. If a group were released meanwhile, the
          // backup could contain a successor that already delivers the group, and a parent that still has
          // older messages of it.
          const Lifecycle& life = self->driver_.context_.life;
          if (life.are_moves_paused || !life.is_running()) self->failed = ~engine::PartSet{0};
          then(self->has_failed(part) ? nullptr : &ended);
        });
    request->is_background = false;  // so that the call fails at once if the shard is down
  }
  bool has_failed(std::size_t part) const noexcept { return (failed & engine::part_bit(part)) != 0; }

  void probe_unchanged_part() {
    if (has_failed(parent_)) return visit_next_parent();
    call(make_query(ReadStats{}), parent_, [this](const Request*) { visit_next_parent(); });
  }

  void read(std::uint32_t max, std::string_view after, void (Round::*then)(const engine::HandoverReport&)) {
    if (has_failed(parent_)) return visit_next_parent();
    const auto query = make_query(ReadHandover{std::string(after), max});
    call(query, parent_, [this, then](const Request* ended) {
      const auto* report = ended != nullptr ? &ended->get<QueryOf<ReadHandover>>().result : nullptr;
      // A parent that was recovered from an older replica may not be sealed yet, and then reports an older
      // generation. That counts as a failure.
      if (report != nullptr && report->generation == spreading().generation()) return (this->*then)(*report);
      failed |= engine::part_bit(parent_);
      visit_next_parent();
    });
  }

  void pass_on_page(const engine::HandoverReport& report) {
    const engine::GroupRange& range = report.groups;
    if (range.after.empty()) {
      messages += surplus_of(queue, parent_, report);
      const WallTime until = job_->ids_until.try_emplace(parent_, report.ids_until).first->second;
      have_ids_expired = have_ids_expired && until <= report.now;
    }
    groups += range.names.size();
    last_group_ = range.last;
    std::string bytes;
    engine::encode_row(range, bytes);
    const std::size_t hash = std::hash<std::string>()(bytes) + parent_;
    job_->pages.resize(std::max(job_->pages.size(), page_ + 1));
    if (std::exchange(job_->pages[page_++], hash) == hash) return page_ended();
    has_changed = true;
    const engine::PartSet children =
        spreading().successors_of(parent_, spreading().generation()) & ~engine::part_bit(parent_);
    for (std::size_t child = 0; child < queue.shards.size(); ++child) {
      if ((children & ~failed & engine::part_bit(child)) == 0) continue;
      engine::AwaitGroups command{engine::part_id(queue, child), range};
      std::erase_if(command.range.names, [&](const std::string& name) {
        return spreading().layouts.back().owner_of(engine::partition_hash(as_bytes(name))) != child ||
               PEERQ_PLANTED(group_does_not_wait);
      });
      send_groups(child, command);
    }
    if (open_calls_ == 0) page_ended();
  }

  void send_groups(std::size_t child, const engine::AwaitGroups& command) {
    call(make_routed_command(command), child, [this, child](const Request* ended) {
      if (ended != nullptr && ended->reply.must_repeat())
        send_groups(child, *command_if<engine::AwaitGroups>(*ended));
      if (open_calls_ == 0) page_ended();
    });
  }

  void page_ended() {
    if (!last_group_.empty()) return read(limits::page_max, last_group_, &Round::pass_on_page);
    if (have_ids_expired && spreading().progress.stage == SpreadStage::forwarding)
      return read(0, "0", &Round::take_marks);
    visit_next_parent();
  }

  void take_marks(const engine::HandoverReport& report) {
    for (const auto& [session, number] : report.marks) marks[session] = std::max(marks[session], number);
    if (!report.groups.last.empty()) return read(0, report.groups.last, &Round::take_marks);
    visit_next_parent();
  }

  SpreadDriver& driver_;
  const JobPointer job_;
  std::size_t parent_ = 0;
  std::size_t next_part_ = 0;
  std::size_t page_ = 0;
  std::string last_group_;
  std::size_t open_calls_ = 0;
};

void SpreadDriver::poll() {
  const auto& spreading = catalog_.view.catalog().spreading;
  if (spreading.empty() && jobs_.empty()) return;
  if (!catalog_.view.serves_both() || !context_.life.is_running() || catalog_.replica.is_stopped())
    return jobs_.clear();
  std::erase_if(jobs_, [&spreading](const auto& one) { return !spreading.contains(one.first); });
  for (const auto& [id, status] : spreading) {
    JobPointer& job = jobs_[id];
    if (job == nullptr) job = std::make_shared<Job>();
    if (job->next_at > context_.now) continue;
    job->next_at = context_.now + round_pause_min;
    // Up to the stage `sealing`, wait until all parts have their latest configuration. In later stages, run
    // the rounds without waiting. A part that is down then keeps the stage from ending, but the other parts
    // can still release their groups.
    const bool awaits_parts = status.stage <= SpreadStage::sealing && configurator_.is_pending(id);
    if (context_.life.are_moves_paused || awaits_parts) continue;
    if (auto queue = context_.catalog().find(id)) step(job, std::move(*queue));
  }
}

SteadyTime SpreadDriver::next_deadline() const noexcept {
  SteadyTime at = SteadyTime::never();
  for (const auto& [id, job] : jobs_) at = std::min(at, job->next_at);
  return at;
}

void SpreadDriver::step(const JobPointer& job, engine::QueueConfig queue) {
  const SpreadStage stage = queue.spreading.progress.stage;
  if (job->generation != queue.spreading.generation())
    *job = {.generation = queue.spreading.generation(), .next_at = job->next_at};
  if (std::exchange(job->stage, stage) != stage) job->stage_seen_at = context_.now;
  if (stage >= SpreadStage::sealing) {
    job->next_at = SteadyTime::never();
    return std::make_shared<Round>(*this, job, std::move(queue))->visit_next_parent();
  }
  if (stage == SpreadStage::creating || context_.now >= job->stage_seen_at + announcement_time)
    propose(job, queue, {.stage = stage_after(stage)});
}

void SpreadDriver::round_ended(const JobPointer& job, const Round& round) {
  const engine::SpreadProgress& before = round.queue.spreading.progress;
  engine::SpreadProgress now{before.stage, round.messages, round.groups};
  const bool has_new_figures =
      now.messages_left != before.messages_left || now.groups_left != before.groups_left;
  // Start the next round soon if a parent's list of groups has changed. After a failed call, however, the
  // next round resends the whole list, which sets `has_changed` even if the list is the same. So while calls
  // fail, start soon only if the parents still have groups for which the successors wait.
  const bool is_urgent = round.has_changed && (round.failed == 0 || round.groups != 0);
  job->pause = std::clamp(is_urgent ? Milliseconds(0) : 2 * job->pause, round_pause_min, round_pause_max);
  // Pause for at least as long as the round took, so that rounds take at most half of the time.
  job->next_at =
      context_.now + std::max<std::chrono::nanoseconds>(job->pause, context_.now - round.started_at);
  // Make the next round resend all pages if a successor may lack one. That is possible after a failed call.
  // It is also possible during `sealing`, if the successor's shard was recovered from a replica that did not
  // have all pages yet.
  const bool is_complete = round.failed == 0 && !configurator_.is_pending(round.queue.id);
  if (!is_complete || before.stage == SpreadStage::sealing) job->pages.clear();
  if (!is_complete) return;
  const bool is_drained = now.messages_left == 0 && now.groups_left == 0;
  if (before.stage == SpreadStage::sealing ||
      (before.stage == SpreadStage::forwarding ? round.have_ids_expired : is_drained))
    now.stage = stage_after(before.stage);
  if (now.stage == SpreadStage::draining && before.stage != now.stage) {
    // Begin `draining` only after a round in which every part has answered. When that stage begins, each
    // router holds new sends back until its earlier sends have ended (`GenerationGate`). One earlier send
    // that waits for a part that is down would therefore hold up the sends to all other parts.
    if (!round.calls_all_parts) {
      job->pages.clear();
      job->next_at = context_.now + round_pause_min;
      return;
    }
    auto marks = round.marks;
    for (const auto& [session, number] : before.marks) {
      const bool may_be_open =
          catalog_.view.root_data().is_loading || catalog_.view.sessions().contains(session);
      if (may_be_open) marks[session] = std::max(marks[session], number);
    }
    for (const auto& [session, number] : marks) now.marks.push_back({session, number});
  }
  if (now.stage != before.stage || (has_new_figures && context_.now >= job->reported_at + progress_interval))
    propose(job, round.queue, std::move(now));
}

void SpreadDriver::propose(const JobPointer& job, const engine::QueueConfig& queue,
                           engine::SpreadProgress progress) {
  if (catalog_.replica.is_stopped() || !context_.life.is_running()) return;
  const bool begins_stage = progress.stage != queue.spreading.progress.stage;
  const std::size_t bytes = command_bytes + sizeof(engine::SessionMark) * progress.marks.size();
  const auto request = make_command(engine::AdvanceSpreading{
      queue.id, static_cast<std::uint8_t>(queue.spreading.generation()), std::move(progress)});
  const SteadyTime next_at = std::exchange(job->next_at, SteadyTime::never());
  job->reported_at = context_.now;
  request->on_outcome = [this, job, begins_stage, next_at](const CommandRequest& ended) {
    job->next_at = begins_stage ? context_.now + round_pause_min : next_at;
    if (ended.error != errc::ok) return;
    for (const engine::Configure& target : ended.reply.to_configure) configurator_.continue_with(target);
  };
  catalog_.intake.push(request, bytes);
}

}  // namespace peerq::node
