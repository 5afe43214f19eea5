// Entries are read in place: payloads, reasons, names and ids are views into the entry's bytes.

#include <entry.capnp.h>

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
  void read_rare(schema::Command::Reader command, CommandBody& out);
  template <class Body>
  void read_as(auto from, CommandBody& out) {
    read_fields(from, {.words = words_, .lists = &lists_}, out.emplace<Body>());
  }
  engine::Send read_send(QueueId queue, schema::Send::Reader send);
  engine::Settle read_settle(QueueId queue, schema::Settle::Reader settle);
  engine::ReceiveSeveral read_several(schema::ReceiveSeveral::Reader receive);
  engine::Transact read_transact(capnp::List<schema::Part>::Reader parts);
  const SharedBytes* share_of(Bytes payload);

  PayloadsAs payloads_;
  const std::size_t commands_max_;
  std::vector<Command> commands_;
  Pool<SendItem> sends_;
  Pool<SettleItem> settles_;
  Pool<engine::WeightedQueue> queues_;
  Pool<engine::Transact::Part> parts_;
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
          .bind_to_session = receive.getBindToSession(),
          .is_for_window = receive.getForWindow()};
}

void Decoder::read_body(schema::Command::Reader command, CommandBody& out) {
  const QueueId queue(command.getQueue());
  switch (command.which()) {
    case Union::TICK: out = engine::Tick{}; return;
    case Union::SEND: out = read_send(queue, command.getSend()); return;
    case Union::RECEIVE: out = read_receive(queue, command.getReceive()); return;
    case Union::SETTLE: out = read_settle(queue, command.getSettle()); return;
    case Union::RECEIVE_SEVERAL: out = read_several(command.getReceiveSeveral()); return;
    case Union::TRANSACT: out = read_transact(command.getTransact()); return;
    case Union::ROW: return read_row_command(command.getRow(), out, lists_);
    default: read_rare(command, out);
  }
  const auto set_queue = [queue](auto& body) {
    if constexpr (requires { body.queue; }) body.queue = queue;
    if constexpr (requires { body.config; }) body.config.id = queue;
  };
  std::visit(set_queue, out);
}

/// Reads all but the queue's id.
void Decoder::read_rare(schema::Command::Reader command, CommandBody& out) {
  switch (command.which()) {
    case Union::KICK: return read_as<engine::Kick>(command.getKick(), out);
    case Union::CANCEL: return read_as<engine::Cancel>(command.getCancel(), out);
    case Union::CHANGE_GROUP: return read_as<engine::ChangeGroup>(command.getChangeGroup(), out);
    case Union::SET_WINDOW: return read_as<engine::SetWindow>(command.getSetWindow(), out);
    case Union::START_REDRIVE: return read_as<engine::StartRedrive>(command.getStartRedrive(), out);
    case Union::MOVED: return read_as<engine::Moved>(command.getMoved(), out);
    case Union::CONFIGURE: return read_as<engine::Configure>(command.getConfigure(), out);
    case Union::CONFIGURE_PART: return read_as<engine::Configure>(command.getConfigurePart(), out);
    case Union::CONFIGURE_TOPIC: return read_as<engine::Configure>(command.getConfigureTopic(), out);
    case Union::PUT_SCHEDULE: return read_as<engine::PutSchedule>(command.getPutSchedule(), out);
    case Union::PUT_UNIQUE_SCHEDULE: return read_as<engine::PutSchedule>(command.getPutUniqueSchedule(), out);
    case Union::PUT_KEYED_SCHEDULE: return read_as<engine::PutSchedule>(command.getPutKeyedSchedule(), out);
    case Union::EXTEND_SCHEDULE: return read_as<engine::ExtendSchedule>(command.getExtendSchedule(), out);
    case Union::CREATE_QUEUE: return read_as<engine::CreateQueue>(command.getCreateQueue(), out);
    case Union::CREATE_PLACED_QUEUE: return read_as<engine::CreateQueue>(command.getCreatePlacedQueue(), out);
    case Union::UPDATE_QUEUE: return read_as<engine::UpdateQueue>(command.getUpdateQueue(), out);
    case Union::PAUSE_QUEUE: return read_as<engine::PauseQueue>(command.getPauseQueue(), out);
    case Union::DELETE_QUEUE: return read_as<engine::DeleteQueue>(command.getDeleteQueue(), out);
    case Union::SUBSCRIBE: return read_as<engine::Subscribe>(command.getSubscribe(), out);
    case Union::SPREAD_QUEUE: return read_as<engine::SpreadQueue>(command.getSpreadQueue(), out);
    case Union::ADVANCE_SPREADING:
      return read_as<engine::AdvanceSpreading>(command.getAdvanceSpreading(), out);
    case Union::CHANGE_MEMBERS: return read_as<engine::ChangeMembers>(command.getChangeMembers(), out);
    case Union::CHANGE_SHARDS: return read_as<engine::ChangeShards>(command.getChangeShards(), out);
    case Union::GRANT_RIGHTS: return read_as<engine::GrantRights>(command.getGrantRights(), out);
    case Union::REVOKE_RIGHTS: return read_as<engine::RevokeRights>(command.getRevokeRights(), out);
    case Union::ADD_ACCESS_KEY: return read_as<engine::AddAccessKey>(command.getAddAccessKey(), out);
    case Union::REMOVE_ACCESS_KEY: return read_as<engine::RemoveAccessKey>(command.getRemoveAccessKey(), out);
    case Union::REPLAN_SCHEDULE:
      read_as<engine::ExtendSchedule>(command.getReplanSchedule(), out);
      std::get<engine::ExtendSchedule>(out).replaces = true;
      return;
    case Union::CREATE_TOPIC:
      read_as<engine::CreateQueue>(command.getCreateTopic(), out);
      std::get<engine::CreateQueue>(out).is_topic = true;
      return;
    case Union::ARRIVE:
      read_as<engine::Arrive>(command.getArrive(), out);
      std::get<engine::Arrive>(out).own = share_of(std::get<engine::Arrive>(out).payload);
      return;
    case Union::PURGE: out = engine::Purge{}; return;
    case Union::STOP_REDRIVE: out = engine::StopRedrive{}; return;
    case Union::REMOVE_SCHEDULE:
      out = engine::RemoveSchedule{{}, from_text(command.getRemoveSchedule())};
      return;
    case Union::AWAIT_GROUPS:
      return read_row(command.getAwaitGroups(), out.emplace<engine::AwaitGroups>().range);
    case Union::CONFIGURED: out = engine::Configured{{}, command.getConfigured().getVersion()}; return;
    case Union::NEW_EPOCH: out = engine::NewEpoch{command.getNewEpoch().getNumberFloor()}; return;
    case Union::OPEN_SESSION: out = engine::OpenSession{SessionId(command.getOpenSession())}; return;
    case Union::OPEN_IDLE_SESSION: {
      const auto open = command.getOpenIdleSession();
      out = engine::OpenSession{SessionId(open.getSession()), open.getIdleMs()};
      return;
    }
    case Union::CLOSE_SESSION: out = engine::CloseSession{SessionId(command.getCloseSession())}; return;
    case Union::PUT_USER: return read_as<engine::PutUser>(command.getPutUser(), out);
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
