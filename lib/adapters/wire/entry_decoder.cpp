// Entries are read in place: payloads, reasons, names and ids are views into the entry's bytes.

#include <entry.capnp.h>

#include <cstring>
#include <deque>
#include <utility>
#include <variant>
#include <vector>

#include "adapters/wire/entry.hpp"
#include "adapters/wire/pool.hpp"
#include "adapters/wire/protocol_reading.hpp"
#include "adapters/wire/queue_options.hpp"
#include "adapters/wire/row_command.hpp"
#include "adapters/wire/segment.hpp"

namespace peerq::wire {

namespace {

using engine::Command;
using engine::CommandBody;
using engine::SendItem;
using engine::SettleItem;

class Decoder final : public port::EntryDecoder {
 public:
  Decoder(PayloadsAs payloads, std::size_t commands_max) : payloads_(payloads), commands_max_(commands_max) {}
  Result<engine::EntryView> decode(SharedBytes bytes) override;

 private:
  Result<engine::EntryView> read(schema::Entry::Reader entry, SharedBytes bytes);
  void read_body(schema::Command::Reader command, CommandBody& out);
  void read_second_body(schema::Command::Reader command, CommandBody& out);
  void read_users_body(schema::Command::Reader command, CommandBody& out);
  void read_spreading_body(schema::Command::Reader command, CommandBody& out);
  void read_topic_body(schema::Command::Reader command, CommandBody& out);
  engine::Send read_send(QueueId queue, schema::Send::Reader send);
  engine::Settle read_settle(QueueId queue, schema::Settle::Reader settle);
  engine::ReceiveSeveral read_several(schema::ReceiveSeveral::Reader receive);
  engine::Transact read_transact(capnp::List<schema::Part>::Reader parts);
  engine::PutUser read_user(schema::PutUser::Reader put);
  engine::ChangeMembers read_members(schema::ChangeMembers::Reader change);
  void read_placed(schema::PlacedQueue::Reader placed, engine::CreateQueue& out);
  std::span<const engine::ShardHolder> read_holders(capnp::List<schema::PlacedQueue::Holder>::Reader from);
  engine::PutSchedule read_schedule(QueueId queue, schema::PutSchedule::Reader put);
  engine::PutSchedule read_schedule(QueueId queue, schema::UniqueSchedule::Reader unique);
  engine::PutSchedule read_schedule(QueueId queue, schema::KeyedSchedule::Reader keyed);
  std::span<const std::int64_t> read_times(capnp::List<std::int64_t>::Reader from);
  std::span<const MessageId> read_ids(capnp::List<schema::Kick::Id>::Reader from);
  const SharedBytes* share_of(Bytes payload);

  PayloadsAs payloads_;
  const std::size_t commands_max_;
  std::vector<Command> commands_;
  Pool<SendItem> sends_;
  Pool<SettleItem> settles_;
  Pool<MessageId> ids_;
  Pool<std::int64_t> times_;
  Pool<engine::WeightedQueue> queues_;
  Pool<engine::Transact::Part> parts_;
  Pool<PublicKey> keys_;
  Pool<engine::PresentMember> members_;
  Pool<engine::ShardHolder> holders_;
  RowCommandLists row_lists_;
  std::deque<SharedBytes> shares_;
  SharedBytes bytes_;
  std::size_t words_ = 0;
};

Result<engine::EntryView> Decoder::decode(SharedBytes bytes) {
  sends_.reset();
  settles_.reset();
  ids_.reset();
  times_.reset();
  queues_.reset();
  parts_.reset();
  keys_.reset();
  members_.reset();
  holders_.reset();
  row_lists_.clear();
  if (!shares_.empty()) shares_.clear();
  if (payloads_ == PayloadsAs::shares) bytes_ = bytes;
  if (bytes.empty()) return errc::corrupt;
  if (!is_segment(bytes.bytes())) return Error(errc::corrupt, "malformed log entry: wrong size or alignment");
  words_ = bytes.size() / word_size;
  return guarded(errc::corrupt, "malformed log entry", [&]() -> Result<engine::EntryView> {
    SegmentReader reader(bytes.bytes());
    return read(reader.root<schema::Entry>(), std::move(bytes));
  });
}

Result<engine::EntryView> Decoder::read(schema::Entry::Reader entry, SharedBytes bytes) {
  engine::EntryView view;
  view.header.version = entry.getVersion();
  require(view.header.version != 0, "version 0");
  if (!engine::reads_entry_version(view.header.version))
    return engine::check_entry_version(view.header.version);
  view.header.expiry_halted = entry.getExpiryHalted();
  view.header.storage_full = entry.getStorageFull();
  view.header.reclaim_rests = entry.getReclaimRests();
  view.header.stamps = {{entry.getLeaseUs()}, {entry.getWallMs()}};
  view.header.proposer = PeerId(entry.getProposer());

  const auto commands = entry.getCommands();
  require(fits<schema::Command>(commands.size(), words_), "more commands than fit");
  require(commands.size() <= commands_max_, "more commands than allowed");
  commands_.resize(commands.size());  // overwriting a command costs less than constructing one
  for (unsigned i = 0; i < commands.size(); ++i) {
    const auto command = commands[i];
    Command& out = commands_[i];
    out.origin = {};
    if (command.hasOrigin()) {
      const auto origin = command.getOrigin();
      out.origin = {SessionId(origin.getSession()), origin.getSequence(), PrincipalId(origin.getPrincipal())};
    }
    read_body(command, out.body);
  }
  view.commands = commands_;
  view.bytes = std::move(bytes);
  return view;
}

template <class Enum>
Enum command_enum(std::uint8_t number, const char* what) {
  const auto value = static_cast<Enum>(number);
  require(engine::is_enumerator(value), what);
  return value;
}

template <class... Bodies>
void read_row_command(schema::RowCommand::Reader row, std::variant<Bodies...>& out, RowCommandLists& lists) {
  const auto read_as = [&]<class Body>(const Body*) {
    if constexpr (RowCommand<Body>) {
      if (row.getKind() != Body::traits.row_kind) return false;
      Body& body = out.template emplace<Body>();
      require(decode_fields(from_data(row.getFields()), body, lists), "invalid fields of a command");
    }
    return RowCommand<Body>;
  };
  require((read_as(static_cast<const Bodies*>(nullptr)) || ...), "an unknown kind of command");
}

engine::Receive read_receive(QueueId queue, schema::Receive::Reader receive) {
  return {.queue = queue,
          .max_messages = receive.getMaxMessages(),
          .max_bytes = receive.getMaxBytes(),
          .visibility_ms = receive.getVisibilityMs(),
          .erase = receive.getErase(),
          .attempt_id = receive.hasAttemptId() ? from_data(receive.getAttemptId()) : Bytes(),
          .bind_to_session = receive.getBindToSession()};
}

void read_configure(QueueId queue, schema::Configure::Reader configure, engine::Configure& out) {
  out.removed = configure.getRemoved();
  out.config.id = queue;
  out.config.version = configure.getVersion();
  out.config.name = from_text(configure.getName());
  out.config.dead_letter = QueueId(configure.getDeadLetter());
  out.config.paused = configure.getPaused();
  require(read_options(configure.getOptions(), out.config.options), "invalid queue options");
}

/// Reads a command that names a queue. The schema has one flag, whose meaning depends on the command.
template <class Named>
void read_named(QueueId queue, schema::NamedQueue::Reader named, Named& out) {
  if constexpr (requires { out.queue; }) out.queue = queue;
  if constexpr (requires { out.any_home; }) out.any_home = named.getFlag();
  if constexpr (requires { out.paused; }) out.paused = named.getFlag();
  if constexpr (requires { out.keeps_numbered_options; }) out.keeps_numbered_options = named.getFlag();
  if constexpr (requires { out.force; }) out.force = named.getFlag();
  out.name = from_text(named.getName());
  if constexpr (requires { out.options; }) {
    require(read_options(named.getOptions(), out.options), "invalid queue options");
  }
}

engine::ChangeGroup read_change(QueueId queue, schema::ChangeGroup::Reader change) {
  const auto verb = command_enum<engine::GroupVerb>(change.getVerb(), "an unknown verb");
  return {queue, verb, from_data(change.getGroupId())};
}

engine::StartRedrive read_redrive(QueueId queue, schema::StartRedrive::Reader start) {
  return {.queue = queue,
          .target = QueueId(start.getTarget()),
          .causes = start.getCauses(),
          .source = from_text(start.getSource()),
          .rate = start.getRate(),
          .max_messages = start.getMaxMessages()};
}

engine::Arrive read_arrive(QueueId queue, schema::Arrive::Reader arrive) {
  engine::Arrive out;
  out.queue = queue;
  out.id = message_id(arrive.getId());
  out.from = QueueId(arrive.getFrom());
  out.transfer = arrive.getTransfer();
  out.after = arrive.getAfter();
  out.payload = from_data(arrive.getPayload());
  out.counted_bytes = arrive.getCountedBytes();
  out.priority = arrive.getPriority();
  out.attempt = arrive.getAttempt();
  out.first_sent = {arrive.getFirstSentMs()};
  out.time_to_live_ms = arrive.getTimeToLiveMs();
  out.redriven = arrive.getRedriven();
  out.group_id = from_data(arrive.getGroupId());
  out.note = from_data(arrive.getNote());
  return out;
}

engine::Moved read_moved(QueueId queue, schema::Moved::Reader moved) {
  require(engine::is_enumerator(static_cast<errc>(moved.getRefused())), "an unknown error");
  return {queue, QueueId(moved.getTarget()), moved.getTransfer(), static_cast<errc>(moved.getRefused())};
}

engine::ChangeShards read_shard_change(schema::ChangeShards::Reader change) {
  return {.verb = command_enum<engine::ShardVerb>(change.getVerb(), "an unknown verb"),
          .shard = ShardId(change.getShard()),
          .version = change.getVersion(),
          .replica = ReplicaId(change.getReplica()),
          .peer = PeerId(change.getPeer()),
          .options = read_shard_options(change.getOptions())};
}

template <class Command>
Command read_rights(schema::UserRights::Reader rights) {
  const Rights known = Rights::of_bits(rights.getRights());
  require(known.bits() == rights.getRights(), "an unknown right");
  return {from_text(rights.getUser()), from_text(rights.getPattern()), known};
}

/// Each kind is made in place: moving a whole command costs more than reading it.
void Decoder::read_body(schema::Command::Reader command, CommandBody& out) {
  const QueueId queue(command.getQueue());
  switch (command.which()) {
    case schema::Command::TICK: out = engine::Tick{}; return;
    case schema::Command::SEND: out = read_send(queue, command.getSend()); return;
    case schema::Command::RECEIVE: out = read_receive(queue, command.getReceive()); return;
    case schema::Command::SETTLE: out = read_settle(queue, command.getSettle()); return;
    case schema::Command::KICK: {
      const auto kick = command.getKick();
      out = engine::Kick{queue, read_ids(kick.getIds()), kick.getMaxMessages()};
      return;
    }
    case schema::Command::PURGE: out = engine::Purge{queue}; return;
    case schema::Command::CONFIGURE:
      return read_configure(queue, command.getConfigure(), out.emplace<engine::Configure>());
    case schema::Command::CREATE_QUEUE:
      return read_named(queue, command.getCreateQueue(), out.emplace<engine::CreateQueue>());
    case schema::Command::UPDATE_QUEUE:
      return read_named(queue, command.getUpdateQueue(), out.emplace<engine::UpdateQueue>());
    case schema::Command::PAUSE_QUEUE:
      return read_named(queue, command.getPauseQueue(), out.emplace<engine::PauseQueue>());
    case schema::Command::DELETE_QUEUE:
      return read_named(queue, command.getDeleteQueue(), out.emplace<engine::DeleteQueue>());
    case schema::Command::CONFIGURED:
      out = engine::Configured{queue, command.getConfigured().getVersion()};
      return;
    case schema::Command::NEW_EPOCH: out = engine::NewEpoch{command.getNewEpoch().getNumberFloor()}; return;
    case schema::Command::CANCEL: out = engine::Cancel{queue, read_ids(command.getCancel().getIds())}; return;
    case schema::Command::CHANGE_GROUP: out = read_change(queue, command.getChangeGroup()); return;
    case schema::Command::SET_WINDOW: {
      const auto window = command.getSetWindow();
      out = engine::SetWindow{queue, window.getVersion(), window.getOpen(), read_times(window.getTurnsMs())};
      return;
    }
    default: return read_second_body(command, out);
  }
}

/// What later formats added and is rare.
void Decoder::read_second_body(schema::Command::Reader command, CommandBody& out) {
  const QueueId queue(command.getQueue());
  switch (command.which()) {
    case schema::Command::RECEIVE_SEVERAL: out = read_several(command.getReceiveSeveral()); return;
    case schema::Command::TRANSACT: out = read_transact(command.getTransact()); return;
    case schema::Command::OPEN_SESSION:
      out = engine::OpenSession{SessionId(command.getOpenSession())};
      return;
    case schema::Command::OPEN_IDLE_SESSION: {
      const auto open = command.getOpenIdleSession();
      out = engine::OpenSession{SessionId(open.getSession()), open.getIdleMs()};
      return;
    }
    case schema::Command::CLOSE_SESSION:
      out = engine::CloseSession{SessionId(command.getCloseSession())};
      return;
    case schema::Command::START_REDRIVE: out = read_redrive(queue, command.getStartRedrive()); return;
    case schema::Command::STOP_REDRIVE: out = engine::StopRedrive{queue}; return;
    case schema::Command::ARRIVE: {
      auto& arrive = out.emplace<engine::Arrive>(read_arrive(queue, command.getArrive()));
      arrive.own = share_of(arrive.payload);
      return;
    }
    case schema::Command::MOVED: out = read_moved(queue, command.getMoved()); return;
    case schema::Command::PUT_SCHEDULE: out = read_schedule(queue, command.getPutSchedule()); return;
    case schema::Command::PUT_UNIQUE_SCHEDULE:
      out = read_schedule(queue, command.getPutUniqueSchedule());
      return;
    case schema::Command::PUT_KEYED_SCHEDULE:
      out = read_schedule(queue, command.getPutKeyedSchedule());
      return;
    case schema::Command::EXTEND_SCHEDULE:
    case schema::Command::REPLAN_SCHEDULE: {
      const bool replaces = command.isReplanSchedule();
      const auto extend = replaces ? command.getReplanSchedule() : command.getExtendSchedule();
      out = engine::ExtendSchedule{queue,
                                   from_text(extend.getName()),
                                   extend.getVersion(),
                                   read_times(extend.getRunsMs()),
                                   extend.getMissed(),
                                   extend.getAfterMs(),
                                   replaces};
      return;
    }
    case schema::Command::ROW: return read_row_command(command.getRow(), out, row_lists_);
    case schema::Command::REMOVE_SCHEDULE:
      out = engine::RemoveSchedule{queue, from_text(command.getRemoveSchedule())};
      return;
    case schema::Command::CHANGE_MEMBERS: out = read_members(command.getChangeMembers()); return;
    case schema::Command::CREATE_PLACED_QUEUE:
      return read_placed(command.getCreatePlacedQueue(), out.emplace<engine::CreateQueue>());
    case schema::Command::CHANGE_SHARDS: out = read_shard_change(command.getChangeShards()); return;
    default: return read_users_body(command, out);
  }
}

void Decoder::read_users_body(schema::Command::Reader command, CommandBody& out) {
  switch (command.which()) {
    case schema::Command::PUT_USER: out = read_user(command.getPutUser()); return;
    case schema::Command::REMOVE_USER: out = engine::RemoveUser{from_text(command.getRemoveUser())}; return;
    case schema::Command::GRANT_RIGHTS:
      out = read_rights<engine::GrantRights>(command.getGrantRights());
      return;
    case schema::Command::REVOKE_RIGHTS:
      out = read_rights<engine::RevokeRights>(command.getRevokeRights());
      return;
    case schema::Command::ADD_ACCESS_KEY: {
      const auto key = command.getAddAccessKey();
      out =
          engine::AddAccessKey{from_text(key.getUser()), from_text(key.getId()), from_text(key.getSecret())};
      return;
    }
    case schema::Command::REMOVE_ACCESS_KEY: {
      const auto key = command.getRemoveAccessKey();
      out = engine::RemoveAccessKey{from_text(key.getUser()), from_text(key.getId())};
      return;
    }
    default: return read_spreading_body(command, out);
  }
}

void Decoder::read_spreading_body(schema::Command::Reader command, CommandBody& out) {
  const QueueId queue(command.getQueue());
  const auto read_row = [](capnp::Data::Reader bytes, auto& row) {
    require(engine::decode_row(from_data(bytes), row), "an invalid step of spreading a queue");
  };
  switch (command.which()) {
    case schema::Command::SPREAD_QUEUE: {
      const auto spread = command.getSpreadQueue();
      out = engine::SpreadQueue{from_text(spread.getName()),
                                queue,
                                {spread.getShards(), spread.getDeduplicateByGroup()},
                                read_holders(spread.getHolders())};
      return;
    }
    case schema::Command::ADVANCE_SPREADING: {
      auto& advance = out.emplace<engine::AdvanceSpreading>();
      advance.queue = queue;
      advance.generation = command.getAdvanceSpreading().getGeneration();
      return read_row(command.getAdvanceSpreading().getProgress(), advance.progress);
    }
    case schema::Command::AWAIT_GROUPS: {
      auto& await = out.emplace<engine::AwaitGroups>();
      await.queue = queue;
      return read_row(command.getAwaitGroups(), await.range);
    }
    case schema::Command::CONFIGURE_PART: {
      auto& configure = out.emplace<engine::Configure>();
      read_configure(queue, command.getConfigurePart().getConfigure(), configure);
      return read_row(command.getConfigurePart().getRole(), configure.config.role);
    }
    default: return read_topic_body(command, out);
  }
}

void Decoder::read_topic_body(schema::Command::Reader command, CommandBody& out) {
  const QueueId queue(command.getQueue());
  const auto read_layout = [](capnp::Data::Reader bytes, auto& row) {
    require(engine::decode_row(from_data(bytes), row), "an invalid change of a topic");
  };
  switch (command.which()) {
    case schema::Command::CREATE_TOPIC: {
      auto& create = out.emplace<engine::CreateQueue>();
      create.is_topic = true;
      return read_placed(command.getCreateTopic(), create);
    }
    case schema::Command::CONFIGURE_TOPIC: {
      const auto from = command.getConfigureTopic();
      auto& configure = out.emplace<engine::Configure>();
      read_configure(queue, from.getPart().getConfigure(), configure);
      read_layout(from.getPart().getRole(), configure.config.role);
      return read_layout(from.getTopic(), configure.config.topic);
    }
    case schema::Command::SUBSCRIBE: {
      const auto from = command.getSubscribe();
      auto& subscribe = out.emplace<engine::Subscribe>();
      subscribe.name = from_text(from.getTopic());
      subscribe.queue = queue;
      subscribe.subscriber = from_text(from.getSubscriber());
      subscribe.known_id = QueueId(from.getKnownId());
      subscribe.known_version = from.getKnownVersion();
      require(read_options(from.getOptions(), subscribe.options), "invalid queue options");
      return read_layout(from.getFilter(), subscribe.filter);
    }
    default: throw Malformed{"an unknown kind of command"};
  }
}

engine::ReceiveSeveral Decoder::read_several(schema::ReceiveSeveral::Reader receive) {
  const auto from = receive.getQueues();
  require(from.size() <= words_, "more queues than fit");
  const auto queues = queues_.take(from.size());
  for (unsigned i = 0; i < from.size(); ++i) queues[i] = {QueueId(from[i].getQueue()), from[i].getWeight()};
  return {queues, receive.getMaxMessages(), receive.getMaxBytes(), receive.getVisibilityMs(),
          receive.getBindToSession()};
}

engine::Transact Decoder::read_transact(capnp::List<schema::Part>::Reader from) {
  require(from.size() <= words_, "more parts than fit");
  const auto parts = parts_.take(from.size());
  for (unsigned i = 0; i < from.size(); ++i) {
    const QueueId queue(from[i].getQueue());
    parts[i] = {queue, read_settle(queue, from[i].getErases()).items,
                read_send(queue, from[i].getSends()).items};
  }
  return {parts};
}

engine::PutUser Decoder::read_user(schema::PutUser::Reader put) {
  engine::PutUser out;
  out.name = from_text(put.getName());
  out.create = put.getCreate();
  if ((put.getSet() & 1) != 0) out.administrator = put.getAdministrator();
  if ((put.getSet() & 2) != 0) out.password = from_text(put.getPassword());
  if ((put.getSet() & 4) == 0) return out;
  const Bytes bytes = from_data(put.getKeys());
  require(bytes.size() % sizeof(PublicKey) == 0, "wrong key size");
  const auto keys = keys_.take(bytes.size() / sizeof(PublicKey));
  for (std::size_t i = 0; i < keys.size(); ++i)
    std::memcpy(keys[i].data(), bytes.data() + i * sizeof(PublicKey), sizeof(PublicKey));
  out.keys = keys;
  return out;
}

engine::ChangeMembers Decoder::read_members(schema::ChangeMembers::Reader change) {
  const auto verb = command_enum<engine::MemberVerb>(change.getVerb(), "an unknown verb");
  const auto from = change.getPresent();
  require(fits<schema::ChangeMembers::Member>(from.size(), words_), "more members than fit");
  const auto present = members_.take(from.size());
  for (unsigned i = 0; i < from.size(); ++i)
    present[i] = {PeerId(from[i].getPeer()), from_text(from[i].getAddress()), from[i].getVotes()};
  return {.verb = verb,
          .peer = PeerId(change.getPeer()),
          .address = change.isAddress() ? from_text(change.getAddress()) : std::string_view(),
          .votes = change.getVotes(),
          .present = present,
          .holds_shards = change.getHoldsShards(),
          .is_reserve = change.getReserve(),
          .zone = change.isZone() ? from_text(change.getZone()) : std::string_view()};
}

void Decoder::read_placed(schema::PlacedQueue::Reader placed, engine::CreateQueue& out) {
  read_named({}, placed.getQueue(), out);
  out.options.beside = from_text(placed.getBeside());
  out.holders = read_holders(placed.getHolders());
}

std::span<const engine::ShardHolder> Decoder::read_holders(
    capnp::List<schema::PlacedQueue::Holder>::Reader from) {
  require(from.size() <= limits::peers_max, "too many peers");
  const auto holders = holders_.take(from.size());
  for (unsigned i = 0; i < from.size(); ++i) holders[i] = {PeerId(from[i].getPeer()), from[i].getReachable()};
  return holders;
}

engine::PutSchedule Decoder::read_schedule(QueueId queue, schema::PutSchedule::Reader put) {
  engine::PutSchedule out;
  out.missed = command_enum<MissedRuns>(put.getMissed(), "an unknown policy for missed runs");
  out.queue = queue;
  out.name = from_text(put.getName());
  out.specification = from_text(put.getSpecification());
  out.zone = from_text(put.getZone());
  out.anchor = {put.getAnchorMs()};
  out.item.payload = from_data(put.getPayload());
  out.item.counted_bytes = put.getCountedBytes();
  out.item.priority = put.getPriority();
  out.item.time_to_live_ms = put.getTimeToLiveMs();
  out.item.group_id = from_data(put.getGroupId());
  out.runs_ms = read_times(put.getRunsMs());
  out.elsewhere = put.getElsewhere();
  return out;
}

engine::PutSchedule Decoder::read_schedule(QueueId queue, schema::UniqueSchedule::Reader unique) {
  engine::PutSchedule out = read_schedule(queue, unique.getSchedule());
  out.item.deduplication_id = from_data(unique.getDeduplicationId());
  return out;
}

engine::PutSchedule Decoder::read_schedule(QueueId queue, schema::KeyedSchedule::Reader keyed) {
  engine::PutSchedule out = read_schedule(queue, keyed.getUnique());
  out.item.unique_key = from_data(keyed.getUniqueKey());
  return out;
}

void read_extras(schema::Send::Extras::Reader extras, std::span<SendItem> items) {
  read_column(extras.getPriorities(), items, [](auto& item, auto priority) { item.priority = priority; });
  read_column(extras.getDueMs(), items, [](auto& item, auto ms) { item.due = {ms}; });
  read_column(extras.getTimeToLiveMs(), items, [](auto& item, auto ms) { item.time_to_live_ms = ms; });
  read_column(extras.getGroupIds(), items, [](auto& item, auto id) { item.group_id = from_data(id); });
  read_column(extras.getDeduplicationIds(), items,
              [](auto& item, auto id) { item.deduplication_id = from_data(id); });
  read_column(extras.getOutcomeUntilMs(), items, [](auto& item, auto ms) { item.outcome_until = {ms}; });
  read_column(extras.getDuplicateOf(), items,
              [](auto& item, auto id) { item.duplicate_of = message_id(id); });
  read_column(extras.getPasts(), items, [](auto& item, auto past) { item.past = from_data(past); });
  read_column(extras.getUniqueKeys(), items, [](auto& item, auto key) { item.unique_key = from_data(key); });
  read_column(extras.getTimeToLiveMaxMs(), items, [](auto& item, auto ms) { item.time_to_live_max_ms = ms; });
  read_column(extras.getRestartsWindow(), items, [](auto& item, auto is) { item.restarts_window = is != 0; });
  if (!extras.hasSubjects()) return;
  read_column(extras.getSubjects(), items, [](auto& item, auto text) { item.subject = from_data(text); });
  read_column(extras.getContentIds(), items, [](auto& item, auto id) { item.content_id = from_data(id); });
}

engine::Send Decoder::read_send(QueueId queue, schema::Send::Reader send) {
  const auto payloads = send.getPayloads();
  const auto sizes = send.getCountedBytes();
  const unsigned count = payloads.size();
  require(count <= words_ && sizes.size() == count, "wrong column length in a send");
  const auto items = sends_.take(count);
  for (unsigned i = 0; i < count; ++i) {
    auto& item = items[i] = SendItem{};
    item.payload = from_data(payloads[i]);
    item.own = share_of(item.payload);
    item.counted_bytes = sizes[i];
    item.sqs_rules = send.getSqsRules();
  }
  if (send.hasExtras()) read_extras(send.getExtras(), items);
  return {.queue = queue, .atomic = send.getAtomic(), .items = items};
}

engine::Settle Decoder::read_settle(QueueId queue, schema::Settle::Reader settle) {
  const auto verb = command_enum<engine::Verb>(settle.getVerb(), "an unknown verb");
  const auto leases = settle.getLeases();
  const unsigned count = leases.size();
  require(fits<schema::Settle::Lease>(count, words_), "more leases than fit");
  const auto items = settles_.take(count);
  for (unsigned i = 0; i < count; ++i) {
    const auto lease = leases[i];
    auto& item = items[i] = SettleItem{};
    item.lease = {{lease.getSequence()}, lease.getAttempt()};
    item.sqs_rules = settle.getSqsRules();
  }
  if (settle.hasValuesMs())
    read_column(settle.getValuesMs(), items, [](auto& item, auto ms) { item.value_ms = ms; });
  if (settle.hasReasons())
    read_column(settle.getReasons(), items, [](auto& item, auto reason) { item.reason = from_data(reason); });
  if (settle.hasResults())
    read_column(settle.getResults(), items, [](auto& item, auto result) { item.result = from_data(result); });
  return {.queue = queue, .verb = verb, .items = items};
}

std::span<const std::int64_t> Decoder::read_times(capnp::List<std::int64_t>::Reader from) {
  require(from.size() <= words_, "more times than fit");
  const auto times = times_.take(from.size());
  for (unsigned i = 0; i < from.size(); ++i) times[i] = from[i];
  return times;
}

std::span<const MessageId> Decoder::read_ids(capnp::List<schema::Kick::Id>::Reader from) {
  require(fits<schema::Kick::Id>(from.size(), words_), "more ids than fit");
  const auto ids = ids_.take(from.size());
  for (unsigned i = 0; i < from.size(); ++i) ids[i] = message_id(from[i]);
  return ids;
}

const SharedBytes* Decoder::share_of(Bytes payload) {
  return payloads_ == PayloadsAs::views ? nullptr : &shares_.emplace_back(bytes_.slice(payload));
}

}  // namespace

std::unique_ptr<port::EntryDecoder> make_entry_decoder(PayloadsAs payloads, std::size_t commands_max) {
  return std::make_unique<Decoder>(payloads, commands_max);
}

}  // namespace peerq::wire
