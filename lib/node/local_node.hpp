#pragma once
// The core of a node: takes requests, makes entries, carries out what they cause.
//
// All members that are not said to be for any thread are touched only by the thread that holds the token
// (`work_`): whoever raises it from 0. The holder runs steps until nothing new arrived. User code and
// blocking calls never run under the token: finished requests are collected and completed after it is given
// up.
// Each group of private functions below is headed by the name of the file that defines it.

#include <array>
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "node/completion.hpp"
#include "node/core_parts.hpp"
#include "node/elsewhere.hpp"
#include "node/log_writer.hpp"
#include "node/mailbox.hpp"
#include "node/order_gate.hpp"
#include "node/request.hpp"
#include "node/service.hpp"
#include "node/session_use.hpp"
#include "node/shard.hpp"
#include "node/sync_intervals.hpp"
#include "peerq/base/result.hpp"
#include "peerq/port/calendar.hpp"
#include "peerq/port/clock.hpp"
#include "peerq/port/codec.hpp"
#include "peerq/port/consensus.hpp"
#include "peerq/port/digest.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/port/observer.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/permissions.hpp"
#include "peerq/port/replicator.hpp"
#include "peerq/port/store.hpp"

namespace peerq::node {

/// **Thread** public members from any thread.
class Core final : public Service, public port::PeerListener, public std::enable_shared_from_this<Core> {
 public:
  explicit Core(CoreParts parts);
  ~Core() override;

  /// Applies what the log holds beyond the tables, then finishes what the catalog has open. Before anything
  /// else. Blocks on the disk. **Errors** corrupt, version_mismatch, node_failed, storage_full.
  Result<void> recover();

  // Callers that block may run core and writer meanwhile.
  void submit(std::shared_ptr<Request> request) override;
  void call(const std::shared_ptr<Request>& request) override;
  void await_word(std::atomic<std::uint32_t>& word) override;
  void cancel(std::shared_ptr<Request> target) override;

  /// Also writes a last checkpoint.
  Result<void> close(SteadyTime deadline) override;
  /// Nothing more is written than what is under way.
  void abandon() override;
  bool quiet(SteadyTime deadline) override;
  /// Also lets go of the store.
  void shut() override;

  void confirm_clock() override;
  /// What was read from the shard is damaged: it serves nothing any more.
  void report_damage(ShardId shard, Error damage) override;

  /// A message for another shard, as the entry there has it; a view of the request.
  static engine::Arrive arrival_of(const MoveRequest& request);

  /// Who may do what now. Requests are checked by the core: whoever is not the owner is their
  /// `origin.principal`.
  std::shared_ptr<const port::Permissions> permissions() const override;

  /// Of a peer among others: who takes what this one does not serve. Before `recover`.
  void set_elsewhere(std::weak_ptr<Elsewhere> elsewhere) { elsewhere_ = std::move(elsewhere); }
  /// Whether this peer serves requests.
  bool serves_queues() const noexcept { return serves_queues_.load(std::memory_order_relaxed); }
  void heard(PeerId from, std::vector<port::PeerWord>&& words) override;

  bool accepts_sends() const noexcept { return accepts_sends_.load(std::memory_order_relaxed); }
  port::Store& store() const noexcept { return *parts_.store; }

 private:
  template <auto go_on>
  class LaneTask;
  template <class Fetch>
  class FetchTask;
  class Homes;
  class Health;
  enum class Runner : std::uint8_t { caller, submitter, core_lane, writer_lane, stopped };
  /// Who comes into question to lead: each has those before it too.
  enum class Heirs : std::uint8_t { with_room, wanted, any };

  // core.cpp
  void find_machine(Shard& shard);
  void take_group(Shard& shard);
  void run(Runner runner, const Request* own);
  void run_held(Runner runner);
  bool enter(Runner runner);
  bool hold(Runner runner);
  void pass_token();
  void post_writer();
  bool commit_and_enter(Runner runner);
  void send_elsewhere();
  void hand_over_all(Runner runner);
  void step(bool stopped);
  void drain_mailbox();
  void finish(const std::shared_ptr<Request>& request, Error error = {});
  void start_writer();
  /// Rows are reclaimed in portions of a small checkpoint; each gives way to at least one slice.
  bool reclaim_rests(const Shard& shard) const {
    return checkpointed_ != nullptr && shard.machine->small_checkpoint_due();
  }
  /// Not after the end: the store may go at any moment then.
  bool may_write() const {
    const bool is_over = abandoned_ || closed_.load(std::memory_order_relaxed);
    return writer_.idle() && writer_.has_work() && !is_failed() && !is_over;
  }
  void take_written();
  void write_failed(const Error& error, std::vector<port::LogWrite>&& writes);
  void fail_node(const std::string& file, const Error& error);
  void refresh_usage();
  void set_accepts_sends(bool accepts);
  bool has_room(std::uint64_t bytes) const;
  Error check_room(const Shard& shard, std::size_t bytes);
  Error check_waiting(const Request& send) const;
  bool is_failed() const noexcept { return failed_.code != errc::ok; }

  // admit.cpp
  void admit(const std::shared_ptr<Request>& request);
  void admit_to_node(const std::shared_ptr<Request>& request);
  void admit_send(const std::shared_ptr<Request>& request, Shard& shard);
  void identify_by_content(const Shard& shard, QueueId queue, Outgoing& send);
  void admit_schedule(const std::shared_ptr<Request>& request, Shard& shard);
  void admit_receive(const std::shared_ptr<Request>& request, Shard& shard);
  void admit_receive_several(const std::shared_ptr<Request>& request, Shard& shard);
  Error check_sizes(const Shard& shard, QueueId queue, const Outgoing& sent, bool all) const;
  void admit_settle(const std::shared_ptr<Request>& request, Shard& shard);
  static void outdate(const Shard& shard, QueueId queue, std::vector<engine::SettleItem>& items,
                      const std::vector<std::uint32_t>& epochs);
  void admit_catalog(const std::shared_ptr<Request>& request);
  void find_queue(const std::shared_ptr<Request>& request);
  void list_queues(CatalogRequest& request);
  void admit_cancel(const std::shared_ptr<Request>& request);
  void answer_query(const std::shared_ptr<Request>& request, Shard& shard);
  void push_pending(Shard& shard, std::shared_ptr<Request> request, std::size_t bytes);
  bool can_get(Shard& shard, QueueId queue);
  static bool is_repeated(const Shard& shard, const ReceiveRequest& receive);
  bool answer_existing(const std::shared_ptr<Request>& request);
  bool is_configured(const engine::QueueConfig& config);
  Error check_queue(const Shard& shard, const Request& request) const;

  // blocked.cpp
  static std::size_t entry_bytes_of(const SendRequest& send);
  void admit_to_line(Shard& shard, std::shared_ptr<SendRequest> send);
  static void count_needs(Shard& shard, SendRequest& send);
  static Error check_limits(const Shard& shard, const SendRequest& send);
  static bool fits(Shard& shard, const SendLine& line, const SendRequest& send);
  static bool may_go(Shard& shard, const SendLine& line, SendRequest& send);
  void shorten_wait(SendRequest& send) const;
  void go_ahead(Shard& shard, SendLine& line, std::shared_ptr<SendRequest> send);
  void wait_for_room(Shard& shard, std::shared_ptr<SendRequest> send);
  void tell_wait(SendRequest& send);
  static std::shared_ptr<SendRequest> leave_line(Shard& shard, SendLine& line, std::uint64_t place);
  static void left_entry(Shard& shard, SendRequest& send);
  void advance_lines(Shard& shard);
  bool waits_on(Shard& shard, const std::shared_ptr<SendRequest>& send);
  static void keep_duplicates(Shard& shard, SendRequest& send);
  void end_blocked(Shard& shard, const SendRequest& waiting, Error error);
  void end_line(Shard& shard, QueueId queue, const Error& error);
  void end_lines(Shard& shard, const Error& error);
  static bool has_line(const Shard& shard, QueueId queue);
  static bool has_new(Shard& shard, QueueId queue, const Outgoing& sends);

  // session_flow.cpp
  static bool was_answered(const Shard& shard, const Request& request);
  static Error check_repeated(const Request& request);
  void admit_session(const std::shared_ptr<Request>& request, Shard& shard);
  void note_session(const Shard& shard, SessionId session, PrincipalId principal);
  void session_applied(const Shard& shard, const std::shared_ptr<SessionRequest>& request);
  void touch_session(const Request& request);

  // transact.cpp
  void admit_transact(const std::shared_ptr<Request>& request, Shard& shard);
  static Error refusal_of(Shard& shard, const TransactRequest& transact, const std::string& full);

  // batch.cpp
  bool pump(Shard& shard);
  bool may_cut(const Shard& shard) const;
  bool cut(Shard& shard);
  void add_pending(Shard& shard, EntryUnderWay& entry);
  void add_riders(Shard& shard, EntryUnderWay& entry);
  static Supply promised_of(const Shard& shard, QueueId queue);
  static bool gives_groups(Shard& shard, QueueId queue);
  static Supply supply_of(Shard& shard, QueueId queue, Supply sent, std::size_t receivers);
  static void ride(Shard& shard, EntryUnderWay& entry, QueueId queue, Supply left);
  void add_under_way(Shard& shard, EntryUnderWay&& entry);
  void carry_out(Shard& shard, port::ReplicatorUpdate&& update);
  void take_up(Shard& shard, const port::LogWrite& write);

  // groups.cpp
  bool is_served_here(const Request& request);
  void turn_away(const std::shared_ptr<Request>& request);
  void hand_over(Elsewhere* elsewhere, std::shared_ptr<Request> request);
  void begin_group(Shard& shard);
  void connect_peers();
  void wake_groups();
  void arm_beat();
  bool stands(const Shard& shard) const;
  bool is_leaderless(const Shard& shard) const;
  void speak(Shard& shard, port::ReplicatorUpdate& update);
  void say_words();
  void admit_words(WordsRequest& request);
  bool has_no_room_for(const Shard& shard, const port::PeerMessage& message) const;
  bool takes_part(const Shard& shard) const;
  void read_records(const Shard& shard, const port::RecordsWanted& wanted);
  void provide_records(RecordsRequest& request);
  static bool may_propose(const Shard& shard);
  void consider_serving(Shard& shard);
  void note_who_serves();
  void begin_serving(Shard& shard);
  void stop_serving(Shard& shard);
  static EntryUnderWay entry_of(const port::LogRecord& record);
  void cut_off(Shard& shard, LogIndex from);
  static void find_again(Shard& shard, EntryUnderWay& entry);
  void settle_lost(Shard& shard, const EntryUnderWay& committed);
  void note_pause(SteadyTime last_step);
  static bool is_sure(const Shard& shard, const Request& request);

  // standings.cpp
  bool can_lead() const;
  bool is_disk_full() const;
  port::Standing own_standing(const Shard& shard) const;
  void compare_clocks(Shard& shard) const;
  void say_standing(Shard& shard);
  void take_standing(Shard& shard, PeerId from, const port::Standing& said);
  void give_way_if_damaged();

  // send_order.cpp
  bool is_about_to_serve() const;
  bool has_undecided() const;
  bool is_closed(const OrderGate& gate) const;
  bool has_to_wait(const Request& request);
  bool waits_at_gate(const std::shared_ptr<Request>& request);
  void hold_back(const std::shared_ptr<Request>& request);
  bool can_go_on(const OrderGate& gate);
  void release_sends();
  std::size_t expire_held();
  void all_returned(const std::shared_ptr<Request>& leader);
  OrderGate& gate_of(const Request& request) noexcept;
  std::array<OrderGate*, 3> gates() noexcept { return {&own_sends_, &forwarded_sends_, &early_}; }

  // transfer.cpp
  void tend_transfers();
  void take_state_word(Shard& shard, PeerId from, port::PeerWord& word);
  void tend_sources(Shard& shard);
  void offer_states(Shard& shard);
  void offer_state(const Shard& shard, PeerId peer, StateSource& source);
  bool tend_source(const Shard& shard, PeerId peer, StateSource& source);
  void send_chunks(const Shard& shard, PeerId peer, StateSource& source);
  void tend_again_at(SteadyTime at);
  void read_chunk(const Shard& shard, PeerId peer, StateSource& source);
  void take_read(StateReadRequest& request);
  void take_wanted(Shard& shard, PeerId from, const port::StateWanted& wanted);
  void trim_log(Shard& shard);
  static bool is_useful(const Shard& shard, PeerId from, const port::StateOffer& offer);
  void take_offer(Shard& shard, PeerId from, const port::StateOffer& offer);
  void ask_again(const Shard& shard, StateArrival& arrival);
  void ask_for_chunks(const Shard& shard, StateArrival& arrival);
  void take_chunk(Shard& shard, PeerId from, port::StateChunk& chunk);
  void tend_arrival(Shard& shard);
  void store_chunks(const Shard& shard, StateArrival& arrival);
  void take_stored(StateStoredRequest& request);
  void arrival_failed(Shard& shard, const Error& error);
  void install_state(Shard& shard, const port::SnapshotMeta& state);
  void end_covered(Shard& shard, LogIndex index);
  void take_state_over(Shard& shard);

  // rebuild.cpp
  struct SetAside;
  void begin_rebuild(Shard& shard);
  void give_up_rebuild(Shard& shard, const Error& error);
  void tend_rebuild(Shard& shard);
  void set_damage_aside();
  void take_set_aside();
  void hear_damaged(Shard& shard, PeerId from, port::PeerWord& word);
  bool come_back(Shard& shard);
  void help_rebuild(Shard& shard, PeerId from, LogIndex has);

  // apply.cpp
  bool apply_committed(Shard& shard);
  void apply_entry(Shard& shard, EntryUnderWay& entry);
  Result<engine::EntryView> view_of(Shard& shard, const EntryUnderWay& entry) const;
  void deliver_reply(Shard& shard, const std::shared_ptr<Request>& request, engine::Reply&& reply);
  static bool rests_from_applying(const Shard& shard);
  void pass_entry(Shard& shard, const EntryUnderWay& entry);
  void act_on_effects(Shard& shard);
  bool settles_on(Shard& shard, const std::shared_ptr<SettleRequest>& settle);
  void deliver_receive(Shard& shard, std::shared_ptr<ReceiveRequest> request);
  static void end_promise(Shard& shard, ReceiveRequest& request);
  void wait_in_line(Shard& shard, std::shared_ptr<ReceiveRequest> request);
  void give_back(Shard& shard, const ReceiveRequest& request);
  void fetch_cold(const std::shared_ptr<ReceiveRequest>& request);
  void fetch_cold_page(const std::shared_ptr<QueryRequest>& request);
  template <class Rows>
  static Error fetch_all(Rows& rows);
  static Error fetch_one(engine::Payload& payload);
  void complete_outside(const std::shared_ptr<Request>& request, Error error);
  void report(const Shard& shard);
  bool has_stopped(Shard& shard);
  void stop_shard(Shard& shard, Error error);
  void fail_everything(Shard& shard, const Error& error);

  // catalog_flow.cpp
  void catalog_applied(const std::shared_ptr<CatalogRequest>& request);
  void configure_applied(const std::shared_ptr<ConfigureRequest>& request);
  void tell_catalog(const engine::Configure& configured);
  void confirmed(const std::shared_ptr<CatalogRequest>& parent);
  void creator_failed(const std::shared_ptr<CatalogRequest>& parent, const Error& error);
  void configure(const engine::Configure& what, std::shared_ptr<CatalogRequest> parent);
  void resume_catalog();
  void note_sync_intervals();
  void note_sync_interval(QueueId queue);
  void trim_queues();

  // members.cpp
  void admit_members(const std::shared_ptr<MembersRequest>& request);
  Error refusal_of(const MembersRequest& request);
  Error check_heir(const MembersRequest& request) const;
  bool has_lost_shard(PeerId peer) const;
  Error check_majority(const MembersRequest& request, const std::vector<port::Server>& wanted) const;
  bool is_heard(PeerId peer) const;
  bool is_recent(SteadyTime said_at) const;
  void refresh_members();
  void pursue_members();
  bool pursue(Shard& shard, const std::vector<port::Server>& wanted);
  void note_unsettled(Shard& shard, const std::vector<port::Server>& wanted, bool is_unsettled);
  void report_members(const std::string& trouble);
  bool is_drained(PeerId peer) const;
  void consider_giving_way();
  bool may_lead(const Shard& shard, PeerId peer) const;
  bool can_take_over(const Shard& shard, PeerId peer) const;
  PeerId find_heir(Heirs among) const;
  void hand_over_to(PeerId peer);
  bool votes_on(const Shard& shard) const;
  void align_groups();
  void settle_handovers();
  void end_handovers();
  void describe_cluster(const std::shared_ptr<ClusterRequest>& request);
  void describe_members(port::ClusterView& view);
  port::PeerStage stage_of(const port::Server& member) const;

  // users_flow.cpp
  void set_permissions(port::Permissions permissions);
  Error check_right(PrincipalId principal, Right right, std::string_view queue);
  Error check_right(const Shard& shard, PrincipalId principal, Right right, QueueId queue);
  Error check_rights(const Shard& shard, const Request& request);
  Error check_catalog_rights(const CatalogRequest& request);
  bool sees(PrincipalId principal, std::string_view queue);
  void admit_users(const std::shared_ptr<Request>& request);
  void list_users(UserRequest& request) const;
  void refresh_users(const std::vector<std::string>& names);
  void refresh_freshness();
  Error check_caught_up(const Request& request) const;

  // moves.cpp
  void carry_moves();
  void begin_moves(Shard& shard, MoveChain chain);
  bool takes_moves(const Shard& target) const;
  static bool is_redrive_over(Shard& shard, const engine::MovingMessage& message);
  void read_moves(Shard& shard, std::vector<std::shared_ptr<MoveRequest>> batch);
  void moves_read(ReadMovesRequest& reader);
  void offer_moves(const std::vector<std::shared_ptr<MoveRequest>>& batch);
  void move_applied(const std::shared_ptr<MoveRequest>& request);
  void refuse_moves(Shard& source, const std::vector<engine::MovingMessage>& messages, errc code);
  void end_move(Shard& source, const engine::MovingRow::Key& key, errc code);
  void retry_moves(const MoveRequest& request);
  static void move_ended(Shard& source);

  // calendar_flow.cpp
  void resume_calendar();
  void resume_reply_queues();
  void delete_reply_queues(const std::vector<SessionId>& ended);
  void delete_reply_queue(const engine::QueueConfig& queue);
  void resolve_calendars();
  void resolve_calendars(Shard& shard);
  void retry_calendars();
  bool resolve_at_once(Shard& shard, QueueId queue, const std::shared_ptr<CatalogRequest>& parent);
  bool resolve_window(Shard& shard, QueueId queue, const std::shared_ptr<CatalogRequest>& parent = nullptr);
  void window_ended(const CalendarRequest& request);
  static void find_short_schedules(Shard& shard, QueueId queue);
  bool resolve_schedule(Shard& shard, const engine::ScheduleKey& schedule);
  Error find_runs(const Shard& shard, const engine::ScheduleRow& row, CalendarRequest& request);
  bool calendar_failed(const std::string& name, const Error& error);

  // outcomes.cpp
  void admit_outcome(const std::shared_ptr<Request>& request, Shard& shard);
  bool answer_outcome(Shard& shard, OutcomeRequest& request);
  void wake_outcomes(Shard& shard);
  void end_outcome(Shard& shard, const OutcomeRequest& waiting, Error error);
  void end_outcomes(Shard& shard, const Error& error);

  // timing.cpp
  void expire_deadlines();
  void end_wait(Shard& shard, const Request& request, bool cancelled);
  std::size_t expire_pending(Shard& shard);
  std::size_t expire_proposed(const EntryUnderWay& entry);
  void expire_creator(const Request& request);
  void consider_ticks();
  void admit_call(const std::shared_ptr<Request>& request);
  void run_calls();
  void arm_timer();
  SteadyTime due_at(Shard& shard);

  // checkpoints.cpp
  void consider_checkpoints();
  void begin_due_checkpoint();
  bool begin_checkpoint(Shard& shard);
  void post_checkpoint();
  void take_checkpoint();
  void give_up_checkpoint();

  bool writes_checkpoint() const noexcept {
    return checkpointed_ != nullptr && retry_checkpoint_at_ == SteadyTime::never();
  }
  /// Nothing is being written to tables: a snapshot of them can be taken.
  bool tables_rest() const noexcept { return !writes_checkpoint() && !stripping_ && storing_ == 0; }

  // leftovers.cpp
  void consider_leftovers();
  void take_stripped();
  void leftovers_failed(const Error& error);

  // recovery.cpp
  Result<void> take_up_log(Shard& shard);
  Result<void> replay(Shard& shard);
  Result<void> replay_record(Shard& shard, const port::LogRecord& record, engine::Effects& effects);
  Result<void> checkpoint_while_replaying(Shard& shard);
  void find_horizons();
  void resume_duties();
  void begin_epochs();
  static bool closed_cleanly(const Shard& shard);
  static bool is_opening(const Shard& shard);

  // closing.cpp
  Result<void> await(SteadyTime deadline, const std::function<bool()>& reached);
  void advance_closing();
  bool hands_over();
  void end_waiters(Shard& shard);
  bool is_idle() const;
  bool mark_clean();
  bool is_failed_outside() const noexcept { return failed_outside_.load(std::memory_order_acquire); }
  void shut_down();
  void refuse_everything();

  Shard& shard(ShardId id) noexcept { return shards_[id.value]; }

  CoreParts parts_;
  std::array<Shard, shard_count> shards_;
  LogWriter writer_;
  Mailbox mailbox_;
  /// The token: how many arrivals the holder has not looked at; 0 = free.
  std::atomic<std::uint32_t> work_{0};

  SteadyTime now_;
  /// Requests finished in this step, to be completed after the token was given up; and those for other peers.
  Done done_;
  Done astray_;
  /// The holder is to see to it that the writer runs after the token is given up.
  bool writer_appointed_ = false;
  /// Storage had no room for what is to be written: nothing new joins it until a commit succeeds.
  SteadyTime retry_write_at_ = SteadyTime::never();
  /// Commits in a row that found no room while closing.
  int failed_writes_ = 0;
  SteadyTime armed_at_ = SteadyTime::never();
  std::atomic<bool> timer_fired_{false};
  /// When requests are looked at for those that are late.
  SteadyTime next_deadline_ = SteadyTime::never();
  std::multimap<SteadyTime, std::shared_ptr<Request>> calls_;
  std::size_t unapplied_bytes_ = 0;
  std::map<SessionId, SessionUse> sessions_;
  /// Written under token and mutex, so that the core reads it without the latter.
  std::shared_ptr<const port::Permissions> permissions_ = std::make_shared<port::Permissions>();
  mutable std::mutex permissions_mutex_;
  /// Not before then is a zone looked at, and not before the other those that could not be read.
  SteadyTime calendar_at_;
  SteadyTime retry_calendars_at_ = SteadyTime::never();
  /// Runs looked at since the last pause, to pass over those that were missed.
  std::size_t runs_looked_at_ = 0;
  SyncIntervals sync_intervals_;

  /// The shard whose checkpoint is under way.
  Shard* checkpointed_ = nullptr;
  /// Its checkpoint is due, and it acknowledges no more until its log has caught up.
  const Shard* awaits_log_ = nullptr;
  Result<void> checkpoint_result_;
  std::atomic<bool> checkpoint_ready_{false};
  SteadyTime retry_checkpoint_at_ = SteadyTime::never();
  /// No more of them: the log keeps everything.
  bool checkpoints_failed_ = false;

  /// A part of what no shard uses is being removed.
  bool stripping_ = false;
  Result<void> strip_result_;
  std::atomic<bool> strip_ready_{false};
  /// Not before then the next part.
  SteadyTime strip_at_;

  /// Tasks that read the log for other peers, and that store something of another one's state: the store may
  /// not go before they have ended.
  int reading_ = 0;
  int storing_ = 0;
  /// When something is to be done for a state on its way, and not before when its next chunk may leave.
  SteadyTime transfer_at_ = SteadyTime::never();
  SteadyTime next_chunk_at_;
  std::uint64_t last_stream_ = 0;

  /// What is damaged is being copied; null: it is not. Not before then it is tried again.
  std::shared_ptr<SetAside> aside_;
  SteadyTime aside_at_;
  /// Who is damaged and has its turn with this peer, which leads, until then.
  PeerId helped_;
  SteadyTime helped_until_;

  std::weak_ptr<Elsewhere> elsewhere_;
  /// What goes there. One thread at a time takes it, so that it keeps its order: whoever raises the number
  /// from 0.
  Mailbox outbox_;
  std::atomic<std::uint32_t> handing_over_{0};
  /// Sends that would overtake others: of who asks this peer, and of other peers, which see to their order.
  OrderGate own_sends_;
  OrderGate forwarded_sends_;
  /// Of a peer among others. What it is asked too early waits at a gate until more was applied.
  std::unique_ptr<Homes> homes_;
  std::unique_ptr<Health> health_;
  OrderGate early_;
  bool has_news_ = false;
  std::uint64_t last_arrival_ = 0;
  /// Until it is here again, older sends may come back.
  std::shared_ptr<LeaderRequest> returning_;
  /// This peer served, and may still have to send again what it had proposed.
  bool is_undecided_ = false;
  /// What is to be said to other peers at the end of the step.
  std::map<PeerId, std::vector<port::PeerWord>> words_;
  /// When each other peer last said something.
  std::map<PeerId, SteadyTime> heard_at_;
  /// Who is wanted in the cluster by the catalog, and whether the logs of both shards have just them.
  std::vector<engine::MemberInfo> members_;
  bool members_settled_ = true;
  /// What keeps it from being so; told once.
  std::string members_trouble_;
  /// Who asked for another leader, until there is one.
  std::vector<std::shared_ptr<MembersRequest>> handovers_;
  SteadyTime beat_at_ = SteadyTime::never();
  SteadyTime align_at_;
  SteadyTime drain_at_;
  /// Who serves requests, as far as is known here: this peer only when it does; 0 = nobody.
  PeerId serving_peer_;
  /// Whether `Elsewhere` was told that sends are taken here; none: it is to be told again.
  std::optional<bool> told_here_;
  std::atomic<bool> serves_queues_{false};

  std::atomic<bool> accepts_sends_{true};
  std::uint64_t send_room_ = 0;
  bool clock_suspect_ = false;
  std::atomic<bool> confirm_clock_{false};
  /// A write of log or state failed: nothing is served any more. Whoever has seen `failed_outside_` may read
  /// it without the token.
  Error failed_;
  std::atomic<bool> failed_outside_{false};

  std::atomic<bool> closing_{false};
  std::atomic<bool> abandon_requested_{false};
  std::atomic<bool> closed_{false};
  bool abandoned_ = false;
  bool marked_clean_ = false;
  /// Closing gave up on a full disk. May be read without the token once `closed_` is set.
  bool closed_on_full_disk_ = false;
  /// Who leads lets another one lead before it closes; afterwards this peer takes no part any more.
  SteadyTime hand_over_by_ = SteadyTime::never();
  bool has_left_ = false;
  /// Closing has come to the last checkpoints.
  bool final_ = false;
  /// The store is gone.
  bool shut_ = false;
  /// Raised whenever a write, a checkpoint or the closing ends; `await` waits on it.
  std::atomic<std::uint32_t> progress_{0};
};

}  // namespace peerq::node
