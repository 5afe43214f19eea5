#include <algorithm>
#include <string>

#include "adapters/wire/protocol_answer.hpp"
#include "adapters/wire/protocol_reading.hpp"
#include "adapters/wire/queue_options.hpp"
#include "adapters/wire/segment.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::wire {

namespace {

using schema::Answer;
using schema::Shown;

/// The sizes of the first versions of these structs, for `fits`.
constexpr std::size_t config_words_min = 6;
constexpr std::size_t user_words_min = 6;

std::string text_in(capnp::Data::Reader data) { return std::string(as_text(from_data(data))); }

template <class Row>
void read_row(capnp::Data::Reader from, Row& row) {
  require(engine::decode_row(from_data(from), row), "an invalid row");
}

void read_note(capnp::Data::Reader from, engine::NoteRow& note) {
  read_row(from, note);
  const auto known = [](const auto& failure) { return failure.cause <= engine::Cause::overflow; };
  require(known(note) && std::ranges::all_of(note.history, known), "an unknown cause");
}

void read_items(Answer::Items::Reader from, std::size_t words, std::vector<engine::ItemReply>& items) {
  const auto errors = from.getErrors();
  require(errors.size() <= words * word_size / sizeof(std::uint16_t), "more items than fit");
  items.resize(errors.size());
  for (unsigned i = 0; i < errors.size(); ++i) items[i].code = error_numbered(errors[i]);
  read_column(from.getIds(), items, [](auto& item, auto id) { item.id = message_id(id); });
  read_column(from.getGrantedMs(), items, [](auto& item, std::int64_t ms) { item.granted_ms = ms; });
  read_column(from.getFlags(), items, [](auto& item, std::uint8_t flags) {
    item.already_gone = (flags & 1) != 0;
    item.already_returned = (flags & 2) != 0;
    item.deduplicated = (flags & 4) != 0;
    item.requester_gone = (flags & 8) != 0;
  });
}

void read_grant(Answer::Grant::Reader from, PayloadReader& payloads, engine::Grant& grant,
                port::LeaseProof& proof) {
  grant.queue = QueueId(from.getQueue());
  grant.lease = {{from.getSequence()}, from.getAttempt()};
  grant.id = from.hasId() ? message_id(from.getId()) : MessageId{grant.queue, grant.lease.sequence};
  grant.receive_count = from.getReceiveCount();
  grant.expired_leases = from.getExpiredLeases();
  grant.deadline = {from.getDeadlineUs()};
  grant.first_sent = {from.getFirstSentMs()};
  grant.payload.bytes = payloads.take(from.getPayloadBytes());
  grant.priority = from.getPriority();
  grant.time_to_live_ms = std::int64_t{from.getTimeToLiveHigh()} << 32 | from.getTimeToLiveLow();
  proof = {from.getEpoch(), from.getSeal()};
  if (!from.hasExtras()) return;
  const auto extras = from.getExtras();
  grant.source = QueueId(extras.getSource());
  grant.group_id = text_in(extras.getGroupId());
  grant.note = text_in(extras.getNote());
}

void read_grants(capnp::List<Answer::Grant>::Reader from, std::size_t words, PayloadReader& payloads,
                 port::Answer& answer) {
  require(fits<Answer::Grant>(from.size(), words), "more messages than fit");
  answer.reply.grants.resize(from.size());
  answer.proofs.resize(from.size());
  for (unsigned i = 0; i < from.size(); ++i) {
    read_grant(from[i], payloads, answer.reply.grants[i], answer.proofs[i]);
  }
}

void read_config(Shown::Config::Reader from, engine::QueueConfig& config) {
  config.id = QueueId(from.getQueue());
  config.version = from.getVersion();
  config.dead_letter = QueueId(from.getDeadLetter());
  config.paused = from.getPaused();
  config.family = QueueId(from.getFamily());
  config.name = from_text(from.getName());
  require(read_options(from.getOptions(), config.options), "invalid queue options");
  if (from.hasTopic()) read_row(from.getTopic(), config.topic);
}

void read_facts(Shown::Facts::Reader from, engine::QueueStats& facts) {
  read_row(from.getCounters(), facts.counters);
  facts.counters.duplicates = from.getDuplicates();
  if (from.getHasOldest()) facts.oldest = WallTime{from.getOldestMs()};
  facts.at_in_flight_cap = from.getAtInFlightCap();
  facts.paused = from.getPaused();
  facts.window_closed = from.getWindowClosed();
  facts.at_rate = from.getAtRate();
}

void read_info(Shown::MessageInfo::Reader from, PayloadReader& payloads, engine::MessageInfo& info) {
  info.id = message_id(from.getId());
  info.sequence = {from.getSequence()};
  info.state = message_state(from.getState());
  info.counted_bytes = from.getCountedBytes();
  info.attempt = from.getAttempt();
  info.receive_count = from.getReceiveCount();
  info.priority = from.getPriority();
  info.group_id = text_in(from.getGroupId());
  info.first_sent = {from.getFirstSentMs()};
  info.arrived = {from.getArrivedMs()};
  info.due = {from.getDueMs()};
  info.expires = {from.getExpiresMs()};
  info.lease_left_ms = from.getLeaseLeftMs();
  info.dead_lettered = from.getDeadLettered();
  if (from.hasNote()) read_note(from.getNote(), info.note);
  info.payload.bytes = payloads.take(from.getPayloadBytes());
}

void read_page(Shown::Page::Reader from, std::size_t words, PayloadReader& payloads,
               engine::MessagePage& page) {
  page.applied = LogIndex(from.getApplied());
  if (from.getHasNext()) page.next = Sequence{from.getNext()};
  const auto messages = from.getMessages();
  require(fits<Shown::MessageInfo>(messages.size(), words), "more messages than fit");
  page.messages.resize(messages.size());
  for (unsigned i = 0; i < messages.size(); ++i) read_info(messages[i], payloads, page.messages[i]);
  const auto held_ids = from.getHeldIds();
  require(held_ids.size() == 0 || held_ids.size() == messages.size(), "wrong number of held ids");
  for (unsigned i = 0; i < held_ids.size(); ++i) page.messages[i].held_id = text_in(held_ids[i]);
}

void read_explanation(Shown::Explanation::Reader from, std::size_t words, port::Answer& answer) {
  auto& explanation = answer.explanation.emplace();
  explanation.state = message_state(from.getState());
  explanation.group_id = text_in(from.getGroupId());
  answer.explained = {from.getEpoch(), from.getSeal()};
  const auto holds = from.getHolds();
  require(fits<Shown::Hold>(holds.size(), words), "more holds than fit");
  explanation.holds.reserve(holds.size());
  for (const auto hold : holds) {
    explanation.holds.push_back({enumerator(hold.getKind(), engine::HoldKind::group_order, "an unknown hold"),
                                 {hold.getUntilMs()},
                                 hold.getLeftMs(),
                                 {{hold.getSequence()}, hold.getAttempt()}});
  }
}

void read_groups(Shown::Groups::Reader from, std::size_t words, engine::GroupPage& page) {
  if (from.getHasNext()) page.next = text_in(from.getNext());
  const auto groups = from.getGroups();
  require(fits<Shown::Group>(groups.size(), words), "more groups than fit");
  page.groups.reserve(groups.size());
  for (const auto group : groups) {
    page.groups.push_back({.group_id = text_in(group.getGroupId()),
                           .live = group.getLive(),
                           .ready = group.getReady(),
                           .in_flight = group.getInFlight(),
                           .open = group.getOpen(),
                           .paused = group.getPaused(),
                           .parked = group.getParked(),
                           .held_until = {group.getHeldUntilMs()}});
  }
}

void read_schedules(capnp::List<Shown::Schedule>::Reader from, std::size_t words,
                    std::vector<engine::ScheduleInfo>& schedules) {
  require(fits<Shown::Schedule>(from.size(), words), "more schedules than fit");
  schedules.resize(from.size());
  for (unsigned i = 0; i < from.size(); ++i) {
    schedules[i].name = from_text(from[i].getName());
    read_row(from[i].getRow(), schedules[i]);
    require(schedules[i].row.missed <= MissedRuns::all, "an unknown policy for missed runs");
  }
}

void read_outcome(capnp::Data::Reader from, engine::OutcomeRow& outcome) {
  read_row(from, outcome);
  require(outcome.fate <= engine::Fate::cancelled && outcome.cause <= engine::Cause::overflow,
          "an unknown outcome");
}

void read_user(Shown::User::Reader from, std::size_t words, engine::UserSummary& user) {
  user.name = from_text(from.getName());
  user.principal = PrincipalId(from.getPrincipal());
  user.administrator = from.getAdministrator();
  user.has_password = from.getHasPassword();
  const auto keys = from.getKeys();
  const auto patterns = from.getPatterns();
  const auto rights = from.getRights();
  require(keys.size() <= words && patterns.size() <= words && rights.size() == patterns.size(),
          "wrong number of keys or rights");
  for (const auto key : keys) {
    PublicKey& out = user.keys.emplace_back();
    require(key.size() == out.size(), "wrong key size");
    std::memcpy(out.data(), key.begin(), out.size());
  }
  for (unsigned i = 0; i < patterns.size(); ++i)
    user.rights.emplace_back(from_text(patterns[i]), Rights::of_bits(rights[i]));
  const auto access_keys = from.getAccessKeys();
  require(access_keys.size() <= words, "more access keys than fit");
  for (const auto id : access_keys) user.access_keys.emplace_back(from_text(id));
}

void read_shown(Shown::Reader from, std::size_t words, PayloadReader& payloads, port::Answer& answer) {
  const auto configs = from.getConfigs();
  require(fits<Shown::Config, config_words_min>(configs.size(), words), "more queues than fit");
  answer.configs.resize(configs.size());
  for (unsigned i = 0; i < configs.size(); ++i) {
    read_config(configs[i], answer.configs[i]);
    const WallTime created{configs[i].getCreatedMs()};
    if (created.ms == 0) continue;
    answer.created.resize(configs.size());
    answer.created[i] = created;
  }
  if (from.hasFacts()) read_facts(from.getFacts(), answer.facts.emplace());
  if (from.hasPage()) read_page(from.getPage(), words, payloads, answer.page.emplace());
  if (from.hasExplanation()) read_explanation(from.getExplanation(), words, answer);
  if (from.hasGroups()) read_groups(from.getGroups(), words, answer.groups.emplace());
  if (from.hasRedrive()) {
    auto& redrive = answer.redrive.emplace();
    read_row(from.getRedrive(), redrive);
    redrive.last_error = error_numbered(static_cast<std::uint16_t>(redrive.last_error));
  }
  read_schedules(from.getSchedules(), words, answer.schedules);
  if (from.hasOutcome()) read_outcome(from.getOutcome(), answer.outcome.emplace());
  const auto users = from.getUsers();
  require(fits<Shown::User, user_words_min>(users.size(), words), "more users than fit");
  answer.users.resize(users.size());
  for (unsigned i = 0; i < users.size(); ++i) read_user(users[i], words, answer.users[i]);
  if (!from.hasUsage()) return;
  const auto usage = from.getUsage();
  answer.usage = port::StoreUsage{.log_bytes = usage.getLogBytes(),
                                  .state_bytes = usage.getStateBytes(),
                                  .accepts_sends = !usage.getRefusesSends(),
                                  .send_room = usage.getSendRoom()};
}

}  // namespace

void read_answer(Answer::Reader from, std::size_t words, const SharedBytes& payloads, port::Answer& answer) {
  PayloadReader left(payloads);
  answer.number = from.getNumber();
  answer.stamped_at = {from.getStampedAtNs()};
  answer.stamped_lease = {from.getStampedLeaseUs()};
  answer.error = {error_numbered(from.getError()), std::string(from_text(from.getDetail()))};
  answer.reply.count = from.getCount();
  answer.reply.skipped = from.getSkipped();
  if (from.hasItems()) read_items(from.getItems(), words, answer.reply.items);
  read_grants(from.getGrants(), words, left, answer);
  if (from.hasShown()) read_shown(from.getShown(), words, left, answer);
  require(left.finished(), "more payloads than announced");
  if (from.hasCluster()) read_cluster(from.getCluster(), words, answer.cluster.emplace());
  if (from.hasShards()) answer.shards = read_shards(from.getShards());
  if (from.hasBackup()) answer.backup = read_backup(from.getBackup());
  read_parts_fields(from, words, answer);
  if (from.hasReport()) answer.report = SharedBytes::copy(from_data(from.getReport()));
}

}  // namespace peerq::wire
