// An entry is structure, and behind it the payloads of its sends, to which the structure points. So the exact
// size is known before, only the structure has to be zeroed, and payloads need not lie in the same buffer.

#include <capnp/any.h>
#include <entry.capnp.h>

#include <array>
#include <cstdint>
#include <string>
#include <variant>

#include "adapters/wire/command_fields.hpp"
#include "adapters/wire/entry.hpp"
#include "adapters/wire/entry_columns.hpp"
#include "adapters/wire/frame.hpp"
#include "adapters/wire/row_command.hpp"
#include "adapters/wire/segment.hpp"
#include "adapters/wire/short_forms.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::wire {

namespace {

using engine::Command;
using engine::SendItem;
using engine::SettleItem;

/// Writes pointers to payloads that lie behind the structure, one after the other, wherever they are now.
class PayloadPointers {
 public:
  /// `end`: of the structure.
  explicit PayloadPointers(const capnp::word* end) noexcept : next_(end) {}

  void write(schema::Send::Builder send, std::span<const SendItem> items) {
    capnp::word* pointer = first_of(send);
    for (const auto& item : items) {
      const auto offset = static_cast<std::uint64_t>(next_ - pointer - 1);
      const std::uint64_t bits = byte_list_pointer(offset, item.payload.size());
      if (!item.payload.empty()) std::memcpy(static_cast<void*>(pointer), &bits, word_size);
      next_ += words_of(item.payload.size());
      ++pointer;
    }
  }

 private:
  /// The list `payloads` of a send: what the struct's first pointer points to.
  static capnp::word* first_of(schema::Send::Builder send) {
    auto data = capnp::toAny(send).getDataSection();
    auto* pointer = reinterpret_cast<capnp::word*>(data.end());
    std::uint32_t bits = 0;
    std::memcpy(&bits, pointer, sizeof bits);
    return pointer + 1 + (bits >> 2);
  }

  const capnp::word* next_;
};

/// Empty blobs stay null pointers.
template <class Item>
void set_blobs(capnp::List<capnp::Data>::Builder list, std::span<const Item> items, Bytes Item::* blob) {
  for (unsigned i = 0; i < list.size(); ++i) {
    if (const Bytes bytes = items[i].*blob; !bytes.empty()) list.set(i, to_data(bytes));
  }
}

schema::Send::Extras::Builder init_extras(schema::Send::Builder send, const SendColumns& columns) {
  if (columns.any_rare()) return send.initExtras();
  auto pointer = capnp::toAny(send).getPointerSection()[2];  // `extras` is the third pointer
  return short_send_extras.init<schema::Send::Extras>(pointer);
}

void write_extras(schema::Send::Builder send, std::span<const SendItem> items, const SendColumns& columns) {
  auto extras = init_extras(send, columns);
  const auto count = list_size(items);
  if (columns.priorities) set_each(extras.initPriorities(count), items, &SendItem::priority);
  if (columns.due) set_each(extras.initDueMs(count), items, [](auto& item) { return item.due.ms; });
  if (columns.time_to_live) set_each(extras.initTimeToLiveMs(count), items, &SendItem::time_to_live_ms);
  if (columns.groups) set_blobs(extras.initGroupIds(count), items, &SendItem::group_id);
  if (columns.deduplication)
    set_blobs(extras.initDeduplicationIds(count), items, &SendItem::deduplication_id);
  if (columns.outcomes)
    set_each(extras.initOutcomeUntilMs(count), items, [](auto& item) { return item.outcome_until.ms; });
  if (columns.duplicates) {
    auto ids = extras.initDuplicateOf(count);
    for (unsigned i = 0; i < count; ++i) write_message_id(ids[i], items[i].duplicate_of);
  }
  if (columns.pasts) set_blobs(extras.initPasts(count), items, &SendItem::past);
  if (columns.published) {
    set_blobs(extras.initSubjects(count), items, &SendItem::subject);
    set_blobs(extras.initContentIds(count), items, &SendItem::content_id);
  }
  if (columns.unique_keys) set_blobs(extras.initUniqueKeys(count), items, &SendItem::unique_key);
  if (columns.subscriber_times) {
    set_each(extras.initTimeToLiveMaxMs(count), items, &SendItem::time_to_live_max_ms);
    set_each(extras.initRestartsWindow(count), items, &SendItem::restarts_window);
  }
}

/// Writes the structure of each kind of command, except for its `queue` field.
class Writer {
 public:
  Writer(schema::Command::Builder to, PayloadPointers& payloads) : to_(to), payloads_(&payloads) {}

  template <RowCommand Body>
  void operator()(const Body& body) {
    auto out = to_.initRow();
    out.setKind(Body::traits.row_kind);
    if (const std::string fields = encode_fields(body); !fields.empty())
      out.setFields(to_data(as_bytes(fields)));
  }
  void operator()(const engine::Tick&) { to_.setTick(); }
  void operator()(const engine::Send& send) { write_send(to_.initSend(), send); }
  void operator()(const engine::Receive& receive) {
    auto out = to_.initReceive();
    out.setMaxMessages(receive.max_messages);
    out.setMaxBytes(receive.max_bytes);
    out.setVisibilityMs(receive.visibility_ms);
    out.setErase(receive.erase);
    if (!receive.attempt_id.empty()) out.setAttemptId(to_data(receive.attempt_id));
    out.setBindToSession(receive.bind_to_session);
    out.setForWindow(receive.is_for_window);
  }
  void operator()(const engine::Settle& settle) { write_settle(to_.initSettle(), settle); }
  void operator()(const engine::ReceiveSeveral& receive) {
    auto out = to_.initReceiveSeveral();
    out.setMaxMessages(receive.max_messages);
    out.setMaxBytes(receive.max_bytes);
    out.setVisibilityMs(receive.visibility_ms);
    out.setBindToSession(receive.bind_to_session);
    if (receive.queues.empty()) return;
    auto list = out.initQueues(list_size(receive.queues));
    for (unsigned i = 0; i < list.size(); ++i) {
      list[i].setQueue(receive.queues[i].queue.value);
      list[i].setWeight(receive.queues[i].weight);
    }
  }
  void operator()(const engine::Transact& transact) {
    auto list = to_.initTransact(list_size(transact.parts));
    for (unsigned i = 0; i < list.size(); ++i) {
      auto part = list[i];
      part.setQueue(transact.parts[i].queue.value);
      write_settle(part.initErases(), erases_of(transact.parts[i]));
      write_send(part.initSends(), sends_of(transact.parts[i]));
    }
  }
  void operator()(const engine::OpenSession& open) {
    if (!has_own_idle(open)) return to_.setOpenSession(open.session.value);
    auto out = to_.initOpenIdleSession();
    out.setSession(open.session.value);
    out.setIdleMs(open.idle_ms);
  }
  void operator()(const engine::CloseSession& close) { to_.setCloseSession(close.session.value); }
  void operator()(const engine::StartRedrive& start) { write_fields(to_.initStartRedrive(), start); }
  void operator()(const engine::StopRedrive&) { to_.setStopRedrive(); }
  void operator()(const engine::Arrive& arrive) { write_fields(to_.initArrive(), arrive); }
  void operator()(const engine::Moved& moved) { write_fields(to_.initMoved(), moved); }
  void operator()(const engine::PutSchedule& put) {
    if (!put.item.unique_key.empty()) return write_fields(to_.initPutKeyedSchedule(), put);
    if (!put.item.deduplication_id.empty()) return write_fields(to_.initPutUniqueSchedule(), put);
    write_fields(to_.initPutSchedule(), put);
  }
  void operator()(const engine::ExtendSchedule& extend) {
    write_fields(extend.replaces ? to_.initReplanSchedule() : to_.initExtendSchedule(), extend);
  }
  void operator()(const engine::RemoveSchedule& remove) {
    fill(to_.initRemoveSchedule(list_size(remove.name)), as_bytes(remove.name));
  }
  void operator()(const engine::PutUser& put) { write_fields(to_.initPutUser(), put); }
  void operator()(const engine::RemoveUser& remove) {
    fill(to_.initRemoveUser(list_size(remove.name)), as_bytes(remove.name));
  }
  void operator()(const engine::GrantRights& grant) { write_fields(to_.initGrantRights(), grant); }
  void operator()(const engine::RevokeRights& revoke) { write_fields(to_.initRevokeRights(), revoke); }
  void operator()(const engine::AddAccessKey& add) { write_fields(to_.initAddAccessKey(), add); }
  void operator()(const engine::RemoveAccessKey& key) { write_fields(to_.initRemoveAccessKey(), key); }
  void operator()(const engine::ChangeMembers& change) { write_fields(to_.initChangeMembers(), change); }
  void operator()(const engine::ChangeShards& change) { write_fields(to_.initChangeShards(), change); }
  void operator()(const engine::Kick& kick) { write_fields(to_.initKick(), kick); }
  void operator()(const engine::Cancel& cancel) { write_fields(to_.initCancel(), cancel); }
  void operator()(const engine::ChangeGroup& change) { write_fields(to_.initChangeGroup(), change); }
  void operator()(const engine::SetWindow& window) { write_fields(to_.initSetWindow(), window); }
  void operator()(const engine::Purge&) { to_.setPurge(); }
  void operator()(const engine::Configure& configure) {
    to_.setQueue(configure.config.id.value);
    if (configure.config.topic.is_used()) return write_fields(to_.initConfigureTopic(), configure);
    if (configure.config.role.is_used()) return write_fields(to_.initConfigurePart(), configure);
    write_fields(to_.initConfigure(), configure);
  }
  void operator()(const engine::CreateQueue& create) {
    if (create.is_topic) return write_fields(to_.initCreateTopic(), create);
    if (create.is_placed()) return write_fields(to_.initCreatePlacedQueue(), create);
    write_fields(to_.initCreateQueue(), create);
  }
  void operator()(const engine::UpdateQueue& update) { write_fields(to_.initUpdateQueue(), update); }
  void operator()(const engine::PauseQueue& pause) { write_fields(to_.initPauseQueue(), pause); }
  void operator()(const engine::DeleteQueue& remove) { write_fields(to_.initDeleteQueue(), remove); }
  void operator()(const engine::Subscribe& subscribe) { write_fields(to_.initSubscribe(), subscribe); }
  void operator()(const engine::SpreadQueue& spread) { write_fields(to_.initSpreadQueue(), spread); }
  void operator()(const engine::AdvanceSpreading& step) { write_fields(to_.initAdvanceSpreading(), step); }
  void operator()(const engine::AwaitGroups& await) {
    to_.setAwaitGroups(to_data(as_bytes(row_bytes(await.range))));
  }
  void operator()(const engine::Configured& configured) {
    to_.initConfigured().setVersion(configured.version);
  }
  void operator()(const engine::NewEpoch& epoch) { to_.initNewEpoch().setNumberFloor(epoch.number_floor); }

 private:
  void write_send(schema::Send::Builder out, const engine::Send& send) {
    out.setAtomic(send.atomic);
    if (send.items.empty()) return;
    out.setSqsRules(send.items[0].sqs_rules);
    const auto count = list_size(send.items);
    out.initPayloads(count);
    payloads_->write(out, send.items);
    set_each(out.initCountedBytes(count), send.items, &SendItem::counted_bytes);
    if (const SendColumns columns(send.items); columns.any()) write_extras(out, send.items, columns);
  }
  static void write_settle(schema::Settle::Builder out, const engine::Settle& settle) {
    out.setVerb(static_cast<std::uint8_t>(settle.verb));
    const auto items = settle.items;
    if (items.empty()) return;
    out.setSqsRules(items[0].sqs_rules);
    const SettleColumns columns(items);
    const auto count = list_size(items);
    auto leases = out.initLeases(count);
    for (unsigned i = 0; i < count; ++i) {
      auto lease = leases[i];
      lease.setSequence(items[i].lease.sequence.value);
      lease.setAttempt(items[i].lease.attempt);
    }
    if (columns.values) set_each(out.initValuesMs(count), items, &SettleItem::value_ms);
    if (columns.reasons) set_blobs(out.initReasons(count), items, &SettleItem::reason);
    if (columns.results) set_blobs(out.initResults(count), items, &SettleItem::result);
  }

  schema::Command::Builder to_;
  PayloadPointers* payloads_;
};

void write_origin(schema::Command::Builder to, const engine::Origin& origin) {
  if (origin == engine::Origin{}) return;
  auto out = to.initOrigin();
  out.setSession(origin.session.value);
  out.setSequence(origin.sequence);
  out.setPrincipal(origin.principal.value);
}

void write_command_body(schema::Command::Builder to, const engine::CommandBody& body,
                        PayloadPointers& payloads) {
  const auto write = [&](const auto& held) {
    if constexpr (requires { held.queue; }) to.setQueue(held.queue.value);
    Writer(to, payloads)(held);
  };
  std::visit(write, body);
}

}  // namespace

std::size_t measure_by_writing(const engine::CommandBody& body) {
  std::array<std::uint64_t, 128> usual_room{};
  HeadBuilder builder(std::as_writable_bytes(std::span(usual_room)));
  auto command = builder.initRoot<schema::Command>();
  PayloadPointers no_payloads(nullptr);
  write_command_body(command, body, no_payloads);
  return static_cast<std::size_t>(command.totalSize().wordCount) - schema_words<schema::Command>;
}

void write_structure(const engine::EntryHeader& header, std::span<const Command> commands,
                     std::span<std::byte> room) {
  auto* const words = reinterpret_cast<capnp::word*>(room.data());
  capnp::FlatMessageBuilder builder(kj::arrayPtr(words, room.size() / word_size));
  PayloadPointers payloads(words + room.size() / word_size);
  auto entry = builder.initRoot<schema::Entry>();
  entry.setVersion(header.version);
  entry.setExpiryHalted(header.expiry_halted);
  entry.setStorageFull(header.storage_full);
  entry.setReclaimRests(header.reclaim_rests);
  entry.setLeaseUs(header.stamps.lease.us);
  entry.setWallMs(header.stamps.wall.ms);
  entry.setProposer(header.proposer.value);
  if (!commands.empty()) {
    auto list = entry.initCommands(list_size(commands));
    for (unsigned i = 0; i < list.size(); ++i) {
      write_origin(list[i], commands[i].origin);
      write_command_body(list[i], commands[i].body, payloads);
    }
  }
  // The computed size must be what was built: nothing is left, nothing was missing.
  PEERQ_ASSERT(builder.getSegmentsForOutput()[0].size() * word_size == room.size());
}

SharedBytes encode_entry(const engine::EntryHeader& header, std::span<const Command> commands) {
  const EntryWords words = measure_entry(commands);
  auto [entry, room] = SharedBytes::allocate((words.structure + words.payloads) * word_size);
  const auto structure = room.first(words.structure * word_size);
  std::memset(structure.data(), 0, structure.size());
  write_structure(header, commands, structure);
  std::byte* to = room.data() + structure.size();
  for_each_payload(commands, [&](const SendItem& item) { to = copy_padded(item.payload, to); });
  PEERQ_ASSERT(to == room.data() + room.size());
  return entry;
}

}  // namespace peerq::wire
