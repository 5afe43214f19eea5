// Entries are read in place: payloads, reasons, names and ids are views into the entry's bytes.

#include <entry.capnp.h>

#include <cstring>
#include <deque>
#include <utility>
#include <variant>
#include <vector>

#include "adapters/wire/command_fields.hpp"
#include "adapters/wire/entry.hpp"
#include "adapters/wire/pool.hpp"
#include "adapters/wire/protocol_reading.hpp"
#include "adapters/wire/row_command.hpp"
#include "adapters/wire/segment.hpp"

namespace peerq::wire {

namespace {

using engine::Command;
using engine::CommandBody;
using engine::SendItem;
using engine::SettleItem;
using Union = schema::Command;

class Decoder final : public port::EntryDecoder {
 public:
  Decoder(PayloadsAs payloads, std::size_t commands_max) : payloads_(payloads), commands_max_(commands_max) {}
  Result<engine::EntryView> decode(SharedBytes bytes) override;

 private:
  Result<engine::EntryView> read(schema::Entry::Reader entry, SharedBytes bytes);
  void read_body(schema::Command::Reader command, CommandBody& out);
  void read_queue_command(schema::Command::Reader command, CommandBody& out);
  void read_catalog_command(schema::Command::Reader command, CommandBody& out);
  template <class Body>
  Body& read_as(schema::Command::Reader command, auto from, CommandBody& out);
  engine::Send read_send(QueueId queue, schema::Send::Reader send);
  engine::Settle read_settle(QueueId queue, schema::Settle::Reader settle);
  engine::ReceiveSeveral read_several(schema::ReceiveSeveral::Reader receive);
  engine::Transact read_transact(capnp::List<schema::Part>::Reader parts);
  engine::PutUser read_user(schema::PutUser::Reader put);
  const SharedBytes* share_of(Bytes payload);

  PayloadsAs payloads_;
  const std::size_t commands_max_;
  std::vector<Command> commands_;
  Pool<SendItem> sends_;
  Pool<SettleItem> settles_;
  Pool<engine::WeightedQueue> queues_;
  Pool<engine::Transact::Part> parts_;
  Pool<PublicKey> keys_;
  RowCommandLists lists_;
  std::deque<SharedBytes> shares_;
  SharedBytes bytes_;
  std::size_t words_ = 0;
};

Result<engine::EntryView> Decoder::decode(SharedBytes bytes) {
  sends_.reset();
  settles_.reset();
  queues_.reset();
  parts_.reset();
  keys_.reset();
  lists_.clear();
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

template <class... Bodies>
void read_row_command(schema::RowCommand::Reader row, std::variant<Bodies...>& out, RowCommandLists& lists) {
  const auto try_kind = [&]<class Body>(const Body*) {
    if constexpr (RowCommand<Body>) {
      if (row.getKind() != Body::traits.row_kind) return false;
      Body& body = out.template emplace<Body>();
      require(decode_fields(from_data(row.getFields()), body, lists), "invalid fields of a command");
    }
    return RowCommand<Body>;
  };
  require((try_kind(static_cast<const Bodies*>(nullptr)) || ...), "an unknown kind of command");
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

template <class Body>
Body& Decoder::read_as(schema::Command::Reader command, auto from, CommandBody& out) {
  Body& body = out.emplace<Body>();
  if constexpr (requires { body.queue; }) body.queue = QueueId(command.getQueue());
  if constexpr (requires { body.config; }) body.config.id = QueueId(command.getQueue());
  read_fields(from, {.words = words_, .lists = &lists_}, body);
  return body;
}

/// Reads the commands that occur for each message, and passes the others on.
void Decoder::read_body(schema::Command::Reader command, CommandBody& out) {
  const QueueId queue(command.getQueue());
  switch (command.which()) {
    case Union::TICK: out = engine::Tick{}; return;
    case Union::SEND: out = read_send(queue, command.getSend()); return;
    case Union::RECEIVE: out = read_receive(queue, command.getReceive()); return;
    case Union::SETTLE: out = read_settle(queue, command.getSettle()); return;
    case Union::RECEIVE_SEVERAL: out = read_several(command.getReceiveSeveral()); return;
    case Union::TRANSACT: out = read_transact(command.getTransact()); return;
    default: return read_queue_command(command, out);
  }
}

void Decoder::read_queue_command(schema::Command::Reader command, CommandBody& out) {
  const QueueId queue(command.getQueue());
  switch (command.which()) {
    case Union::KICK: read_as<engine::Kick>(command, command.getKick(), out); return;
    case Union::CANCEL: read_as<engine::Cancel>(command, command.getCancel(), out); return;
    case Union::CHANGE_GROUP: read_as<engine::ChangeGroup>(command, command.getChangeGroup(), out); return;
    case Union::SET_WINDOW: read_as<engine::SetWindow>(command, command.getSetWindow(), out); return;
    case Union::START_REDRIVE: read_as<engine::StartRedrive>(command, command.getStartRedrive(), out); return;
    case Union::MOVED: read_as<engine::Moved>(command, command.getMoved(), out); return;
    case Union::CONFIGURE: read_as<engine::Configure>(command, command.getConfigure(), out); return;
    case Union::CONFIGURE_PART: read_as<engine::Configure>(command, command.getConfigurePart(), out); return;
    case Union::CONFIGURE_TOPIC:
      read_as<engine::Configure>(command, command.getConfigureTopic(), out);
      return;
    case Union::PUT_SCHEDULE: read_as<engine::PutSchedule>(command, command.getPutSchedule(), out); return;
    case Union::PUT_UNIQUE_SCHEDULE:
      read_as<engine::PutSchedule>(command, command.getPutUniqueSchedule(), out);
      return;
    case Union::PUT_KEYED_SCHEDULE:
      read_as<engine::PutSchedule>(command, command.getPutKeyedSchedule(), out);
      return;
    case Union::EXTEND_SCHEDULE:
      read_as<engine::ExtendSchedule>(command, command.getExtendSchedule(), out);
      return;
    case Union::REPLAN_SCHEDULE:
      read_as<engine::ExtendSchedule>(command, command.getReplanSchedule(), out).replaces = true;
      return;
    case Union::REMOVE_SCHEDULE:
      out = engine::RemoveSchedule{queue, from_text(command.getRemoveSchedule())};
      return;
    case Union::ARRIVE: {
      auto& arrive = read_as<engine::Arrive>(command, command.getArrive(), out);
      arrive.own = share_of(arrive.payload);
      return;
    }
    case Union::PURGE: out = engine::Purge{queue}; return;
    case Union::STOP_REDRIVE: out = engine::StopRedrive{queue}; return;
    case Union::NEW_EPOCH: out = engine::NewEpoch{command.getNewEpoch().getNumberFloor()}; return;
    case Union::OPEN_SESSION: out = engine::OpenSession{SessionId(command.getOpenSession())}; return;
    case Union::OPEN_IDLE_SESSION: {
      const auto open = command.getOpenIdleSession();
      out = engine::OpenSession{SessionId(open.getSession()), open.getIdleMs()};
      return;
    }
    case Union::CLOSE_SESSION: out = engine::CloseSession{SessionId(command.getCloseSession())}; return;
    case Union::AWAIT_GROUPS: {
      auto& await = out.emplace<engine::AwaitGroups>();
      await.queue = queue;
      return read_row(command.getAwaitGroups(), await.range);
    }
    case Union::ROW: return read_row_command(command.getRow(), out, lists_);
    default: return read_catalog_command(command, out);
  }
}

void Decoder::read_catalog_command(schema::Command::Reader command, CommandBody& out) {
  switch (command.which()) {
    case Union::CREATE_QUEUE: read_as<engine::CreateQueue>(command, command.getCreateQueue(), out); return;
    case Union::CREATE_PLACED_QUEUE:
      read_as<engine::CreateQueue>(command, command.getCreatePlacedQueue(), out);
      return;
    case Union::CREATE_TOPIC:
      read_as<engine::CreateQueue>(command, command.getCreateTopic(), out).is_topic = true;
      return;
    case Union::UPDATE_QUEUE: read_as<engine::UpdateQueue>(command, command.getUpdateQueue(), out); return;
    case Union::PAUSE_QUEUE: read_as<engine::PauseQueue>(command, command.getPauseQueue(), out); return;
    case Union::DELETE_QUEUE: read_as<engine::DeleteQueue>(command, command.getDeleteQueue(), out); return;
    case Union::SUBSCRIBE: read_as<engine::Subscribe>(command, command.getSubscribe(), out); return;
    case Union::SPREAD_QUEUE: read_as<engine::SpreadQueue>(command, command.getSpreadQueue(), out); return;
    case Union::ADVANCE_SPREADING:
      read_as<engine::AdvanceSpreading>(command, command.getAdvanceSpreading(), out);
      return;
    case Union::CHANGE_MEMBERS:
      read_as<engine::ChangeMembers>(command, command.getChangeMembers(), out);
      return;
    case Union::CHANGE_SHARDS: read_as<engine::ChangeShards>(command, command.getChangeShards(), out); return;
    case Union::GRANT_RIGHTS: read_as<engine::GrantRights>(command, command.getGrantRights(), out); return;
    case Union::REVOKE_RIGHTS: read_as<engine::RevokeRights>(command, command.getRevokeRights(), out); return;
    case Union::ADD_ACCESS_KEY:
      read_as<engine::AddAccessKey>(command, command.getAddAccessKey(), out);
      return;
    case Union::REMOVE_ACCESS_KEY:
      read_as<engine::RemoveAccessKey>(command, command.getRemoveAccessKey(), out);
      return;
    case Union::CONFIGURED:
      out = engine::Configured{QueueId(command.getQueue()), command.getConfigured().getVersion()};
      return;
    case Union::PUT_USER: out = read_user(command.getPutUser()); return;
    case Union::REMOVE_USER: out = engine::RemoveUser{from_text(command.getRemoveUser())}; return;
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
  const auto verb = static_cast<engine::Verb>(settle.getVerb());
  require(engine::is_enumerator(verb), "an unknown verb");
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

const SharedBytes* Decoder::share_of(Bytes payload) {
  return payloads_ == PayloadsAs::views ? nullptr : &shares_.emplace_back(bytes_.slice(payload));
}

}  // namespace

std::unique_ptr<port::EntryDecoder> make_entry_decoder(PayloadsAs payloads, std::size_t commands_max) {
  return std::make_unique<Decoder>(payloads, commands_max);
}

}  // namespace peerq::wire
