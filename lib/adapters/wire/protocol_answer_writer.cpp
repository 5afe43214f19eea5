#include <algorithm>
#include <string>
#include <utility>

#include "adapters/wire/entry_columns.hpp"
#include "adapters/wire/protocol_answer.hpp"
#include "adapters/wire/queue_options.hpp"
#include "adapters/wire/segment.hpp"
#include "adapters/wire/short_forms.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::wire {

namespace {

using schema::Answer;
using schema::Shown;

/// Which optional columns the items need.
struct ItemColumns {
  explicit ItemColumns(const std::vector<engine::ItemReply>& items) noexcept {
    for (const auto& item : items) {
      ids |= item.id != MessageId{};
      granted |= item.granted_ms != 0;
      flags |= flags_of(item) != 0;
    }
  }
  static std::uint8_t flags_of(const engine::ItemReply& item) noexcept {
    return static_cast<std::uint8_t>(int{item.already_gone} | int{item.already_returned} << 1 |
                                     int{item.deduplicated} << 2 | int{item.requester_gone} << 3);
  }

  bool ids = false;
  bool granted = false;
  bool flags = false;
};

capnp::Data::Reader blob(std::string_view bytes) noexcept { return to_data(as_bytes(bytes)); }

void write_items(Answer::Items::Builder to, const std::vector<engine::ItemReply>& items) {
  const ItemColumns columns(items);
  const auto count = list_size(items);
  set_each(to.initErrors(count), items, [](auto& item) { return static_cast<std::uint16_t>(item.code); });
  if (columns.ids) {
    auto ids = to.initIds(count);
    for (unsigned i = 0; i < count; ++i) write_message_id(ids[i], items[i].id);
  }
  if (columns.granted) set_each(to.initGrantedMs(count), items, [](auto& item) { return item.granted_ms; });
  if (columns.flags) set_each(to.initFlags(count), items, ItemColumns::flags_of);
}

void write_grant(Answer::Grant::Builder to, const engine::Grant& grant, const port::LeaseProof& proof) {
  to.setQueue(grant.queue.value);
  to.setSequence(grant.lease.sequence.value);
  to.setAttempt(grant.lease.attempt);
  to.setDeadlineUs(grant.deadline.us);
  to.setFirstSentMs(grant.first_sent.ms);
  to.setReceiveCount(grant.receive_count);
  to.setExpiredLeases(grant.expired_leases);
  to.setPayloadBytes(static_cast<std::uint32_t>(grant.payload.bytes.size()));
  to.setPriority(grant.priority);
  to.setTimeToLiveLow(static_cast<std::uint32_t>(grant.time_to_live_ms));
  to.setTimeToLiveHigh(static_cast<std::uint16_t>(grant.time_to_live_ms >> 32));
  to.setSeal(proof.seal);
  to.setEpoch(proof.epoch);
  if (grant.id != MessageId{grant.queue, grant.lease.sequence}) write_message_id(to.initId(), grant.id);
  if (grant.source.value == 0 && grant.group_id.empty() && grant.note.empty()) return;
  auto extras = to.initExtras();
  extras.setSource(grant.source.value);
  extras.setGroupId(blob(grant.group_id));
  extras.setNote(blob(grant.note));
}

void write_config(Shown::Config::Builder to, const engine::QueueConfig& config) {
  to.setQueue(config.id.value);
  to.setVersion(config.version);
  to.setDeadLetter(config.dead_letter.value);
  to.setPaused(config.paused);
  if (!config.name.empty()) to.setName(to_text(config.name));
  write_options(to, config.options);
  to.setFamily(config.family.value);
}

void write_configs(Shown::Builder to, const port::Answer& answer) {
  const auto& configs = answer.configs;
  auto list = to.initConfigs(list_size(configs));
  for (unsigned i = 0; i < list.size(); ++i) {
    write_config(list[i], configs[i]);
    if (answer.created.size() != configs.size()) continue;
    list[i].setCreatedMs(answer.created[i].ms);
    if (configs.front().topic.is_topic) list[i].setTopic(blob(row_bytes(configs[i].topic)));
  }
}

void write_facts(Shown::Facts::Builder to, const engine::QueueStats& facts) {
  engine::QueueRow counters = facts.counters;
  to.setDuplicates(std::exchange(counters.duplicates, 0));
  to.setCounters(blob(row_bytes(counters)));
  to.setHasOldest(facts.oldest.has_value());
  to.setOldestMs(facts.oldest.value_or(WallTime{}).ms);
  to.setAtInFlightCap(facts.at_in_flight_cap);
  to.setPaused(facts.paused);
  to.setWindowClosed(facts.window_closed);
  to.setAtRate(facts.at_rate);
}

void write_info(Shown::MessageInfo::Builder to, const engine::MessageInfo& info) {
  write_message_id(to.initId(), info.id);
  to.setSequence(info.sequence.value);
  to.setState(static_cast<std::uint8_t>(info.state));
  to.setCountedBytes(info.counted_bytes);
  to.setAttempt(info.attempt);
  to.setReceiveCount(info.receive_count);
  to.setPriority(info.priority);
  to.setGroupId(blob(info.group_id));
  to.setFirstSentMs(info.first_sent.ms);
  to.setArrivedMs(info.arrived.ms);
  to.setDueMs(info.due.ms);
  to.setExpiresMs(info.expires.ms);
  to.setLeaseLeftMs(info.lease_left_ms);
  to.setDeadLettered(info.dead_lettered);
  to.setPayloadBytes(static_cast<std::uint32_t>(info.payload.bytes.size()));
  if (info.note != engine::NoteRow{}) to.setNote(blob(row_bytes(info.note)));
}

void write_page(Shown::Page::Builder to, const engine::MessagePage& page) {
  to.setApplied(page.applied.value);
  to.setHasNext(page.next.has_value());
  to.setNext(page.next.value_or(Sequence{}).value);
  if (page.messages.empty()) return;
  auto messages = to.initMessages(list_size(page.messages));
  for (unsigned i = 0; i < messages.size(); ++i) write_info(messages[i], page.messages[i]);
  const auto is_holder = [](const engine::MessageInfo& message) { return !message.held_id.empty(); };
  if (std::ranges::none_of(page.messages, is_holder)) return;
  auto ids = to.initHeldIds(list_size(page.messages));
  for (unsigned i = 0; i < ids.size(); ++i) ids.set(i, blob(page.messages[i].held_id));
}

void write_explanation(Shown::Explanation::Builder to, const engine::Explanation& explanation,
                       const port::LeaseProof& proof) {
  to.setState(static_cast<std::uint8_t>(explanation.state));
  to.setEpoch(proof.epoch);
  to.setSeal(proof.seal);
  to.setGroupId(blob(explanation.group_id));
  if (explanation.holds.empty()) return;
  auto holds = to.initHolds(list_size(explanation.holds));
  for (unsigned i = 0; i < holds.size(); ++i) {
    const auto& hold = explanation.holds[i];
    holds[i].setKind(static_cast<std::uint8_t>(hold.kind));
    holds[i].setUntilMs(hold.until.ms);
    holds[i].setLeftMs(hold.left_ms);
    holds[i].setSequence(hold.lease.sequence.value);
    holds[i].setAttempt(hold.lease.attempt);
  }
}

void write_groups(Shown::Groups::Builder to, const engine::GroupPage& page) {
  to.setHasNext(page.next.has_value());
  if (page.next) to.setNext(blob(*page.next));
  if (page.groups.empty()) return;
  auto groups = to.initGroups(list_size(page.groups));
  for (unsigned i = 0; i < groups.size(); ++i) {
    const auto& group = page.groups[i];
    auto out = groups[i];
    out.setGroupId(blob(group.group_id));
    out.setLive(group.live);
    out.setReady(group.ready);
    out.setInFlight(group.in_flight);
    out.setHeldUntilMs(group.held_until.ms);
    out.setOpen(group.open);
    out.setPaused(group.paused);
    out.setParked(group.parked);
  }
}

void write_schedules(Shown::Builder to, const std::vector<engine::ScheduleInfo>& schedules) {
  auto out = to.initSchedules(list_size(schedules));
  for (unsigned i = 0; i < out.size(); ++i) {
    if (!schedules[i].name.empty()) out[i].setName(to_text(schedules[i].name));
    out[i].setRow(blob(row_bytes(schedules[i])));
  }
}

void write_user(Shown::User::Builder to, const engine::UserSummary& user) {
  to.setName(to_text(user.name));
  to.setPrincipal(user.principal.value);
  to.setAdministrator(user.administrator);
  to.setHasPassword(user.has_password);
  auto keys = to.initKeys(list_size(user.keys));
  for (unsigned i = 0; i < keys.size(); ++i) keys.set(i, to_data(user.keys[i]));
  auto patterns = to.initPatterns(list_size(user.rights));
  auto rights = to.initRights(patterns.size());
  for (unsigned i = 0; i < patterns.size(); ++i) {
    patterns.set(i, to_text(user.rights[i].first));
    rights.set(i, user.rights[i].second.bits());
  }
  if (user.access_keys.empty()) return;
  auto ids = to.initAccessKeys(list_size(user.access_keys));
  for (unsigned i = 0; i < ids.size(); ++i) ids.set(i, to_text(user.access_keys[i]));
}

void write_users(Shown::Builder to, const std::vector<engine::UserSummary>& users) {
  auto list = to.initUsers(list_size(users));
  for (unsigned i = 0; i < list.size(); ++i) write_user(list[i], users[i]);
}

void write_usage(Shown::Usage::Builder to, const port::StoreUsage& usage) {
  to.setLogBytes(usage.log_bytes);
  to.setStateBytes(usage.state_bytes);
  to.setSendRoom(usage.send_room);
  to.setRefusesSends(!usage.accepts_sends);
}

void write_shown(Shown::Builder to, const port::Answer& answer) {
  if (!answer.configs.empty()) write_configs(to, answer);
  if (answer.facts) write_facts(to.initFacts(), *answer.facts);
  if (answer.page) write_page(to.initPage(), *answer.page);
  if (answer.explanation) write_explanation(to.initExplanation(), *answer.explanation, answer.explained);
  if (answer.groups) write_groups(to.initGroups(), *answer.groups);
  if (answer.redrive) to.setRedrive(blob(row_bytes(*answer.redrive)));
  if (!answer.schedules.empty()) write_schedules(to, answer.schedules);
  if (answer.outcome) to.setOutcome(blob(row_bytes(*answer.outcome)));
  if (answer.usage) write_usage(to.initUsage(), *answer.usage);
  if (!answer.users.empty()) write_users(to, answer.users);
}

}  // namespace

bool shows(const port::Answer& answer) noexcept {
  return !answer.configs.empty() || answer.facts || answer.page || answer.explanation || answer.groups ||
         answer.redrive || !answer.schedules.empty() || answer.outcome || answer.usage ||
         !answer.users.empty();
}

std::size_t guess_words(const port::Answer& answer) noexcept {
  const auto& items = answer.reply.items;
  const auto& grants = answer.reply.grants;
  std::size_t words = 1 + text_words(answer.error.detail);
  if (!items.empty()) {
    // Most items have an error and an id, or an error alone.
    words += schema_words<Answer::Items> + words_of(items.size() * sizeof(std::uint16_t)) + 1 +
             items.size() * schema_words<schema::Kick::Id>;
  }
  words += list_words<Answer::Grant>(grants.size());
  for (const auto& grant : grants) {
    if (grant.source.value == 0 && grant.group_id.empty() && grant.note.empty()) continue;
    words += schema_words<Answer::Extras> + words_of(grant.group_id.size()) + words_of(grant.note.size()) +
             schema_words<schema::Kick::Id>;
  }
  if (is_short(answer)) return words + short_answer.words();
  if (answer.cluster) words += guess_words(*answer.cluster);
  if (const auto& backup = answer.backup)
    words += schema_words<schema::Backup> + backup->shards.size() + words_of(backup->block.size());
  return words + schema_words<Answer> + words_of(answer.report.size());
}

void write_answer(Answer::Builder to, const port::Answer& answer) {
  const auto& reply = answer.reply;
  to.setNumber(answer.number);
  to.setStampedAtNs(answer.stamped_at.ns);
  to.setStampedLeaseUs(answer.stamped_lease.us);
  to.setError(static_cast<std::uint16_t>(answer.error.code));
  if (!answer.error.detail.empty()) to.setDetail(to_text(answer.error.detail));
  to.setCount(reply.count);
  to.setSkipped(reply.skipped);
  if (!reply.items.empty()) write_items(to.initItems(), reply.items);
  if (!reply.grants.empty()) {
    auto grants = to.initGrants(list_size(reply.grants));
    for (unsigned i = 0; i < grants.size(); ++i) {
      write_grant(grants[i], reply.grants[i],
                  i < answer.proofs.size() ? answer.proofs[i] : port::LeaseProof{});
    }
  }
  if (shows(answer)) write_shown(to.initShown(), answer);
  if (is_short(answer)) return;
  if (answer.cluster) write_cluster(to.initCluster(), *answer.cluster);
  if (answer.shards) write_shards(to.initShards(), *answer.shards);
  if (answer.backup) write_backup(to.initBackup(), *answer.backup);
  write_parts_fields(to, answer);
  if (!answer.report.empty()) to.setReport(to_data(answer.report.bytes()));
}

}  // namespace peerq::wire
