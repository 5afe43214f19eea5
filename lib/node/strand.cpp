// The token, the steps under it, and what the log writer brings back.

#include "node/core.hpp"

#include <thread>
#include <utility>

#include "node/health.hpp"
#include "node/homes.hpp"
#include "node/retries.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {

namespace {

/// Steps that one holder makes before it passes the token on, so that a caller is not held for others' work.
constexpr int steps_max = 8;
/// Commits that a blocking caller makes in a row while its own request is not finished.
constexpr int caller_commits_max = 4;
constexpr auto write_retry = std::chrono::milliseconds(100);

}  // namespace

/// Carries what one thread at a time does to the core lane. If the lane was stopped, it comes to its end
/// where this is destroyed.
template <auto go_on>
class Core::LaneTask {
 public:
  explicit LaneTask(std::shared_ptr<Core> core) noexcept : core_(std::move(core)) {}
  LaneTask(LaneTask&&) noexcept = default;
  LaneTask& operator=(LaneTask&&) = delete;
  ~LaneTask() {
    if (core_ != nullptr) (core_.get()->*go_on)(Runner::stopped);
  }
  void operator()() {
    const auto core = std::move(core_);
    (core.get()->*go_on)(Runner::core_lane);
  }

 private:
  std::shared_ptr<Core> core_;
};

Core::Core(CoreParts parts) : Service(parts), parts_(std::move(parts)), writer_(parts_.store->log()) {
  static constexpr std::array<const char*, shard_count> names{"catalog", "data", "interval", "memory"};
  static constexpr std::array keeps{Keep::durable, Keep::durable, Keep::interval, Keep::memory};
  for (std::uint32_t i = 0; i < shard_count; ++i) {
    Shard& shard = shards_[i];
    shard.id = ShardId(i);
    shard.keep = keeps[i];
    shard.name = names[i];
    take_group(shard);
    shard.decoder = parts_.codec->make_decoder();
    shard.entry_version = parts_.entry_versions.common;
    find_machine(shard);
  }
  if (shard(data_shard).group == nullptr) return;
  homes_ = std::make_unique<Homes>(*this);
  health_ = std::make_unique<Health>(*this);
}

Core::~Core() = default;

void Core::find_machine(Shard& shard) {
  if (shard.id == catalog_shard) {
    shard.machine = &parts_.store->catalog();
    return;
  }
  shard.queues = &parts_.store->queues(shard.id);
  shard.machine = shard.queues;
}

void Core::take_group(Shard& shard) {
  shard.replicator = std::move(parts_.replicators[shard.id.value]);
  shard.group = parts_.groups[shard.id.value].consensus;
}

void Core::submit(std::shared_ptr<Request> request) {
  mailbox_.push(std::move(request));
  run(Runner::submitter, nullptr);
}

void Core::call(const std::shared_ptr<Request>& request) {
  request->holds_caller = true;
  mailbox_.push(request);
  run(Runner::caller, request.get());
  // Not finished: the executor was stopped, and whoever looks next ends everything with `closed`.
  await_end(*parts_.executor, *request, [&] { run(Runner::caller, request.get()); });
}

void Core::await_word(std::atomic<std::uint32_t>& word) {
  while (word.load(std::memory_order_acquire) == 0) {
    parts_.executor->wait(word, 0, SteadyTime::never());
    // As in `call`: when the executor was stopped, whoever looks next ends everything.
    if (word.load(std::memory_order_acquire) == 0) run(Runner::caller, nullptr);
  }
}

void Core::cancel(std::shared_ptr<Request> target) {
  auto request = std::make_shared<CancelRequest>();
  request->target = std::move(target);
  submit(std::move(request));
}

void Core::confirm_clock() {
  confirm_clock_.store(true, std::memory_order_relaxed);
  run(Runner::submitter, nullptr);
}

void Core::report_damage(ShardId shard, Error damage) {
  auto request = std::make_shared<DamageRequest>();
  request->shard = shard;
  request->damage = std::move(damage);
  submit(std::move(request));
}

void Core::run(Runner runner, const Request* own) {
  bool write = enter(runner);
  for (int commits = 0; write; ++commits) {
    const bool own_open = own != nullptr && !own->finished() && commits < caller_commits_max;
    if (runner != Runner::writer_lane && !own_open) {
      post_writer();
      return;
    }
    write = commit_and_enter(runner);
  }
}

void Core::run_held(Runner runner) {
  if (hold(runner)) post_writer();
}

bool Core::commit_and_enter(Runner runner) {
  writer_.commit();
  return enter(runner);
}

void Core::post_writer() {
  parts_.executor->post(port::Lane::writer, [self = shared_from_this()] {
    while (self->commit_and_enter(Runner::writer_lane)) {
    }
  });
}

bool Core::enter(Runner runner) {
  if (work_.fetch_add(1, std::memory_order_acq_rel) != 0) return false;
  const bool outsider = runner == Runner::caller || runner == Runner::submitter;
  if (outsider && !parts_.executor->callers_may_run()) {
    pass_token();
    return false;
  }
  return hold(runner);
}

void Core::pass_token() {
  parts_.executor->post(port::Lane::core, LaneTask<&Core::run_held>(shared_from_this()));
}

bool Core::hold(Runner runner) {
  Done done;
  std::uint32_t seen = work_.load(std::memory_order_acquire);
  for (int steps = 1;; ++steps) {
    step(runner == Runner::stopped);
    for (auto& request : done_) done.push_back(std::move(request));
    done_.clear();
    for (auto& request : astray_) outbox_.push(std::move(request));
    astray_.clear();
    const bool write = std::exchange(writer_appointed_, false);
    if (work_.compare_exchange_strong(seen, 0, std::memory_order_acq_rel)) {
      complete(*parts_.executor, done);
      send_elsewhere();
      return write;
    }
    if (runner != Runner::stopped && (write || steps >= steps_max)) {
      pass_token();
      complete(*parts_.executor, done);
      send_elsewhere();
      return write;
    }
  }
}

/// Whoever finds nobody at it hands over for all.
void Core::send_elsewhere() {
  if (outbox_.empty() || handing_over_.fetch_add(1, std::memory_order_acq_rel) != 0) return;
  hand_over_all(Runner::submitter);
}

/// But not for ever, as with steps.
void Core::hand_over_all(Runner runner) {
  std::uint32_t seen = handing_over_.load(std::memory_order_acquire);
  for (int rounds = 1;; ++rounds) {
    const auto elsewhere = elsewhere_.lock();
    for (auto request = outbox_.take(); request != nullptr;) {
      auto after = Mailbox::follow(*request);
      hand_over(elsewhere.get(), std::move(request));
      request = std::move(after);
    }
    if (handing_over_.compare_exchange_strong(seen, 0, std::memory_order_acq_rel)) return;
    if (runner == Runner::stopped || rounds < steps_max) continue;
    return parts_.executor->post(port::Lane::core, LaneTask<&Core::hand_over_all>(shared_from_this()));
  }
}

void Core::step(bool stopped) {
  const SteadyTime last_step = std::exchange(now_, parts_.clock->steady());
  if (stopped && !shut_) shut_down();
  if (shut_) return refuse_everything();
  note_pause(last_step);
  if (timer_fired_.exchange(false, std::memory_order_relaxed)) armed_at_ = SteadyTime::never();
  take_written();
  take_checkpoint();
  take_stripped();
  release_sends();
  drain_mailbox();
  expire_deadlines();
  run_calls();
  wake_groups();
  tend_transfers();
  consider_ticks();
  resolve_calendars();
  carry_moves();
  for (bool again = true; again;) {
    again = false;
    for (auto& shard : shards_) {
      again = pump(shard) || again;
      consider_serving(shard);
    }
    if (again) resolve_calendars(), carry_moves();
  }
  for (auto& shard : shards_) {
    has_stopped(shard);
    if (std::exchange(shard.rests, false)) work_.fetch_add(1, std::memory_order_relaxed);  // another step
  }
  // They go with the next step.
  for (const OrderGate* gate : gates()) {
    if (can_go_on(*gate)) work_.fetch_add(1, std::memory_order_relaxed);
  }
  consider_checkpoints();
  consider_leftovers();
  if (health_ != nullptr) {
    refresh_freshness();
    health_->poll();
  }
  if (closing_.load(std::memory_order_relaxed)) advance_closing();
  say_words();
  start_writer();
  arm_timer();
  trim_queues();
}

void Core::drain_mailbox() {
  for (auto request = mailbox_.take(); request != nullptr;) {
    auto after = Mailbox::follow(*request);
    admit(request);
    request = std::move(after);
  }
}

void Core::finish(const std::shared_ptr<Request>& request, Error error) {
  if (request == nullptr || request->stage == Stage::finished) return;
  if (request->may_have_happened) error = told_of_both_tries(*request, std::move(error));
  if (request->kind == Kind::send) {
    auto& send = static_cast<SendRequest&>(*request);
    // One that is under way stays counted until its entry is applied.
    if (request->stage == Stage::pending) left_entry(shard(request->shard), send);
    error = send.parts.join(send.items, send.reply, std::move(error));
  }
  if (request->kind == Kind::settle) {
    auto& settle = static_cast<SettleRequest&>(*request);
    error = settle.parts.join(settle.items, settle.reply, std::move(error));
  }
  request->stage = Stage::finished;
  request->error = std::move(error);
  if (request->way != nullptr && request->error.code == errc::no_quorum) request->way->is_cut = true;
  if (request->kind == Kind::configure && request->error.code != errc::ok)
    creator_failed(static_cast<const ConfigureRequest&>(*request).parent, request->error);
  if (request->kind == Kind::set_window) window_ended(static_cast<const CalendarRequest&>(*request));
  if (request->kind == Kind::move && request->error.code != errc::ok) {
    retry_moves(static_cast<const MoveRequest&>(*request));
  }
  if (request->kind == Kind::moved) move_ended(shard(request->shard));
  done_.push_back(request);
}

void Core::start_writer() {
  if (!may_write() || (retry_write_at_ != SteadyTime::never() && now_ < retry_write_at_)) return;
  Shard& interval = shard(interval_shard);
  if (!writer_.urgent() && now_ < interval.write_by) return;
  interval.write_by = SteadyTime::never();
  writer_.start(now_);
  writer_appointed_ = true;
}

void Core::take_written() {
  auto outcome = writer_.take_outcome();
  if (!outcome) return;
  progress_.fetch_add(1, std::memory_order_release);
  parts_.executor->wake(progress_);
  if (!outcome->result) return write_failed(outcome->result.error(), std::move(outcome->writes));
  retry_write_at_ = SteadyTime::never();
  failed_writes_ = 0;
  parts_.observer->counter("log.commits", 1);
  parts_.observer->counter("log.bytes", LogWriter::bytes_of(outcome->writes));
  for (auto write = outcome->writes.begin() + outcome->trims; write != outcome->writes.end(); ++write) {
    Shard& shard = this->shard(write->shard);
    if (!write->records.empty()) shard.durable = std::max(shard.durable, write->records.back().index);
    if (write->snapshot) {  // of another peer's state
      shard.transfer.is_named = true;
      shard.durable = std::max(shard.durable, write->snapshot->index);
    }
    if (shard.is_stopped()) continue;  // what was to be said then would speak of what is damaged
    port::ReplicatorUpdate update;
    shard.replicator->persisted(now_, update);
    carry_out(shard, std::move(update));
  }
  // First applied, so that what the state is to take is known when the room is looked at.
  for (auto& shard : shards_) apply_committed(shard);
  refresh_usage();
}

void Core::write_failed(const Error& error, std::vector<port::LogWrite>&& writes) {
  if (error.code == errc::storage_full) {
    // Nothing happened: the batch is kept until there is room again.
    writer_.requeue(std::move(writes));
    retry_write_at_ = now_ + write_retry;
    failed_writes_ = closing_.load(std::memory_order_relaxed) ? failed_writes_ + 1 : 0;
    set_accepts_sends(false);
    return;
  }
  fail_node("log", error);
}

/// A write or sync failed: it is not tried again, because the kernel may take the pages for clean now.
void Core::fail_node(const std::string& file, const Error& error) {
  if (is_failed()) return;  // written once: others read it without the token
  failed_ = Error(errc::node_failed,
                  "the node has stopped because it could not write its " + file + ": " + error.detail);
  failed_outside_.store(true, std::memory_order_release);
  give_up_checkpoint();
  parts_.observer->log(LogLevel::error, failed_.text());
  parts_.observer->event(NodeEvent::node_failed, file, 1);
  for (auto& shard : shards_) stop_shard(shard, failed_);
}

void Core::refresh_usage() {
  const auto usage = parts_.store->usage();
  send_room_ = usage.send_room;
  set_accepts_sends(usage.accepts_sends);
}

/// Whether `bytes` have room beside all that is on its way to the disk.
bool Core::has_room(std::uint64_t bytes) const {
  if (bytes == 0) return accepts_sends();
  std::uint64_t room = LogWriter::room_of(bytes) + writer_.room_needed();
  for (const auto& shard : shards_) {
    if (shard.keep != Keep::memory) room += 2 * shard.pending.bytes();  // a little over half a page takes one
  }
  return accepts_sends() && room <= send_room_;
}

/// Whether `bytes` of new data may come in (S54); 0: something small.
Error Core::check_room(const Shard& shard, std::size_t bytes) {
  if (shard.keep == Keep::memory || has_room(bytes)) return {};
  // Others may have made room on the disk, and a checkpoint makes some inside the files.
  const bool is_stuck = retry_write_at_ != SteadyTime::never() || retry_checkpoint_at_ != SteadyTime::never();
  if (!is_stuck) refresh_usage();
  for (auto& other : shards_) other.pressed = true;
  if (has_room(bytes)) return {};
  // The trim after a checkpoint waits for the next write, and none may come while sends are refused.
  if (writer_.has_work()) writer_.hurry();
  const std::string limit = parts_.store->capacity_limit();
  return {errc::storage_full, limit.empty() ? limit : "there is no room for more data: " + limit};
}

/// Whether another send may wait, to be written or for room. Who calls and blocks always may: there are no
/// more of these than threads.
Error Core::check_waiting(const Request& send) const {
  std::uint64_t bytes = own_sends_.bytes() + forwarded_sends_.bytes() + early_.bytes();
  for (const auto& shard : shards_) bytes += shard.pending.bytes() + shard.blocked_bytes;
  if (send.holds_caller || bytes < parts_.max_waiting_bytes) return {};
  return {errc::limit_exceeded,
          "sends of " + engine::size_text(bytes) + " are already pending, and max_waiting_bytes is " +
              engine::size_text(parts_.max_waiting_bytes) + "; let some complete first"};
}

void Core::set_accepts_sends(bool accepts) {
  if (accepts_sends_.exchange(accepts, std::memory_order_relaxed) == accepts) return;
  parts_.observer->event(accepts ? NodeEvent::storage_freed : NodeEvent::storage_full, "", 1);
}

}  // namespace peerq::node
