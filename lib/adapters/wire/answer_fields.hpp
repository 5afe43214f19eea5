#pragma once
// The fields of an answer that hold the result of a query, or say which parts of a queue are unavailable.

#include <protocol.capnp.h>

#include "adapters/wire/cluster_fields.hpp"

namespace peerq::wire {

/// The sizes of the first versions of these structs.
inline constexpr std::size_t config_words_min = 6;
inline constexpr std::size_t group_words_min = 6;
inline constexpr std::size_t user_words_min = 6;

template <ReaderOf<schema::Shown::Config> In, class Out>
void map_fields(auto io, auto& config) {
  io.field(&In::getQueue, &Out::setQueue, config.id);
  io.field(&In::getFamily, &Out::setFamily, config.family);
  map_config<In, Out>(io, config);
}

/// Only the catalog's answers say when the queues were created, and have the roles of topics.
inline void map_configs(FieldWriter<schema::Shown::Builder> io, const port::Answer& answer) {
  const auto& configs = answer.configs;
  if (configs.empty()) return;
  auto list = io.to.initConfigs(list_size(configs));
  for (unsigned i = 0; i < list.size(); ++i) {
    write_fields(list[i], configs[i]);
    if (answer.created.size() != configs.size()) continue;
    list[i].setCreatedMs(answer.created[i].ms);
    if (configs.front().topic.is_topic) list[i].setTopic(to_data(as_bytes(row_bytes(configs[i].topic))));
  }
}

inline void map_configs(FieldReader<schema::Shown::Reader> io, port::Answer& answer) {
  const auto list = io.from.getConfigs();
  require(list.size() <= io.room_for(config_words_min), "more queues than fit");
  answer.configs.resize(list.size());
  for (unsigned i = 0; i < list.size(); ++i) {
    read_fields(list[i], io.reading, answer.configs[i]);
    if (list[i].hasTopic()) read_row(list[i].getTopic(), answer.configs[i].topic);
    if (list[i].getCreatedMs() == 0) continue;
    answer.created.resize(list.size());
    answer.created[i] = {list[i].getCreatedMs()};
  }
}

template <ReaderOf<schema::Shown::Facts> In, class Out>
void map_fields(auto io, auto& facts) {
  engine::QueueRow counters = facts.counters;
  counters.duplicates = 0;
  io.row(&In::getCounters, &Out::initCounters, counters);
  if constexpr (io.reads) facts.counters = counters;
  io.field(&In::getDuplicates, &Out::setDuplicates, facts.counters.duplicates);
  if (io.flag(&In::getHasOldest, &Out::setHasOldest, facts.oldest))
    io.field(&In::getOldestMs, &Out::setOldestMs, *facts.oldest);
  io.field(&In::getAtInFlightCap, &Out::setAtInFlightCap, facts.at_in_flight_cap);
  io.field(&In::getPaused, &Out::setPaused, facts.paused);
  io.field(&In::getWindowClosed, &Out::setWindowClosed, facts.window_closed);
  io.field(&In::getAtRate, &Out::setAtRate, facts.at_rate);
}

template <ReaderOf<schema::Shown::MessageInfo> In, class Out>
void map_fields(auto io, auto& info) {
  io.nested(&In::getId, &Out::initId, info.id);
  io.field(&In::getSequence, &Out::setSequence, info.sequence);
  io.enumeration(&In::getState, &Out::setState, info.state, engine::MessageState::moving, "an unknown state");
  io.field(&In::getCountedBytes, &Out::setCountedBytes, info.counted_bytes);
  io.field(&In::getAttempt, &Out::setAttempt, info.attempt);
  io.field(&In::getReceiveCount, &Out::setReceiveCount, info.receive_count);
  io.field(&In::getPriority, &Out::setPriority, info.priority);
  io.even_empty().blob(&In::getGroupId, &Out::initGroupId, info.group_id);
  io.field(&In::getFirstSentMs, &Out::setFirstSentMs, info.first_sent);
  io.field(&In::getArrivedMs, &Out::setArrivedMs, info.arrived);
  io.field(&In::getDueMs, &Out::setDueMs, info.due);
  io.field(&In::getExpiresMs, &Out::setExpiresMs, info.expires);
  io.field(&In::getLeaseLeftMs, &Out::setLeaseLeftMs, info.lease_left_ms);
  io.field(&In::getDeadLettered, &Out::setDeadLettered, info.dead_lettered);
  io.payload(&In::getPayloadBytes, &Out::setPayloadBytes, info.payload.bytes);
  if (io.has(&In::hasNote, info.note != engine::NoteRow{})) io.row(&In::getNote, &Out::initNote, info.note);
  const auto known = [](const auto& failure) { return failure.cause <= engine::Cause::overflow; };
  io.check(known(info.note) && std::ranges::all_of(info.note.history, known), "an unknown cause");
}

template <ReaderOf<schema::Shown::Page> In, class Out>
void map_fields(auto io, auto& page) {
  io.field(&In::getApplied, &Out::setApplied, page.applied);
  if (io.flag(&In::getHasNext, &Out::setHasNext, page.next))
    io.field(&In::getNext, &Out::setNext, *page.next);
  io.list(&In::getMessages, &Out::initMessages, page.messages);
  std::vector<Bytes> held_ids;
  if (std::ranges::any_of(page.messages, [](const auto& message) { return !message.held_id.empty(); })) {
    for (const auto& message : page.messages) held_ids.push_back(as_bytes(message.held_id));
  }
  io.list(&In::getHeldIds, &Out::initHeldIds, held_ids);
  if constexpr (io.reads)
    read_column(held_ids, page.messages, [](auto& message, Bytes id) { message.held_id = as_text(id); });
}

template <ReaderOf<schema::Shown::Hold> In, class Out>
void map_fields(auto io, auto& hold) {
  io.enumeration(&In::getKind, &Out::setKind, hold.kind, engine::HoldKind::group_order, "an unknown hold");
  io.field(&In::getUntilMs, &Out::setUntilMs, hold.until);
  io.field(&In::getLeftMs, &Out::setLeftMs, hold.left_ms);
  io.field(&In::getSequence, &Out::setSequence, hold.lease.sequence);
  io.field(&In::getAttempt, &Out::setAttempt, hold.lease.attempt);
}

template <ReaderOf<schema::Shown::Explanation> In, class Out>
void map_fields(auto io, auto& explanation, auto& proof) {
  io.enumeration(&In::getState, &Out::setState, explanation.state, engine::MessageState::moving,
                 "an unknown state");
  io.field(&In::getEpoch, &Out::setEpoch, proof.epoch);
  io.field(&In::getSeal, &Out::setSeal, proof.seal);
  io.even_empty().blob(&In::getGroupId, &Out::initGroupId, explanation.group_id);
  io.list(&In::getHolds, &Out::initHolds, explanation.holds);
}

template <ReaderOf<schema::Shown::Group> In, class Out>
void map_fields(auto io, auto& group) {
  io.even_empty().blob(&In::getGroupId, &Out::initGroupId, group.group_id);
  io.field(&In::getLive, &Out::setLive, group.live);
  io.field(&In::getReady, &Out::setReady, group.ready);
  io.field(&In::getInFlight, &Out::setInFlight, group.in_flight);
  io.field(&In::getHeldUntilMs, &Out::setHeldUntilMs, group.held_until);
  io.field(&In::getOpen, &Out::setOpen, group.open);
  io.field(&In::getPaused, &Out::setPaused, group.paused);
  io.field(&In::getParked, &Out::setParked, group.parked);
  if (io.has(&In::hasBlockedBy, group.blocked_by))
    io.nested(&In::getBlockedBy, &Out::initBlockedBy, *group.blocked_by);
  io.field(&In::getParkedByFailure, &Out::setParkedByFailure, group.parked_by_failure);
  io.blob(&In::getLastError, &Out::initLastError, group.last_error);
}

template <ReaderOf<schema::Shown::Groups> In, class Out>
void map_fields(auto io, auto& page) {
  if (io.flag(&In::getHasNext, &Out::setHasNext, page.next))
    io.even_empty().blob(&In::getNext, &Out::initNext, *page.next);
  io.list(&In::getGroups, &Out::initGroups, page.groups, io.room_for(group_words_min));
}

template <ReaderOf<schema::Shown::Schedule> In, class Out>
void map_fields(auto io, auto& schedule) {
  io.blob(&In::getName, &Out::initName, schedule.name);
  io.row(&In::getRow, &Out::initRow, schedule);
  io.check(schedule.row.missed <= MissedRuns::all, "an unknown policy for missed runs");
}

template <ReaderOf<schema::Shown::User> In, class Out>
void map_fields(auto io, auto& user) {
  io.even_empty().blob(&In::getName, &Out::initName, user.name);
  io.field(&In::getPrincipal, &Out::setPrincipal, user.principal);
  io.field(&In::getAdministrator, &Out::setAdministrator, user.administrator);
  io.field(&In::getHasPassword, &Out::setHasPassword, user.has_password);
  io.even_empty().list(&In::getKeys, &Out::initKeys, user.keys);
  std::vector<std::string_view> patterns;
  std::vector<std::uint8_t> bits;
  for (const auto& [pattern, rights] : user.rights) {
    patterns.push_back(pattern);
    bits.push_back(rights.bits());
  }
  io.even_empty().list(&In::getPatterns, &Out::initPatterns, patterns);
  io.even_empty().list(&In::getRights, &Out::initRights, bits);
  io.check(bits.size() == patterns.size(), "wrong number of rights");
  if constexpr (io.reads) {
    for (std::size_t i = 0; i < bits.size(); ++i)
      user.rights.emplace_back(patterns[i], Rights::of_bits(bits[i]));
  }
  io.list(&In::getAccessKeys, &Out::initAccessKeys, user.access_keys);
}

template <ReaderOf<schema::Shown::Usage> In, class Out>
void map_fields(auto io, auto& usage) {
  io.field(&In::getLogBytes, &Out::setLogBytes, usage.log_bytes);
  io.field(&In::getStateBytes, &Out::setStateBytes, usage.state_bytes);
  io.field(&In::getSendRoom, &Out::setSendRoom, usage.send_room);
  io.negated(&In::getRefusesSends, &Out::setRefusesSends, usage.accepts_sends);
}

template <ReaderOf<schema::Shown> In, class Out>
void map_fields(auto io, auto& answer) {
  map_configs(io, answer);
  if (io.has(&In::hasFacts, answer.facts)) io.nested(&In::getFacts, &Out::initFacts, *answer.facts);
  if (io.has(&In::hasPage, answer.page)) io.nested(&In::getPage, &Out::initPage, *answer.page);
  if (io.has(&In::hasExplanation, answer.explanation))
    io.nested(&In::getExplanation, &Out::initExplanation, *answer.explanation, answer.explained);
  if (io.has(&In::hasGroups, answer.groups)) io.nested(&In::getGroups, &Out::initGroups, *answer.groups);
  if (io.has(&In::hasRedrive, answer.redrive)) io.row(&In::getRedrive, &Out::initRedrive, *answer.redrive);
  io.list(&In::getSchedules, &Out::initSchedules, answer.schedules);
  if (auto& outcome = answer.outcome; io.has(&In::hasOutcome, outcome)) {
    io.row(&In::getOutcome, &Out::initOutcome, *outcome);
    io.check(outcome->fate <= engine::Fate::cancelled && outcome->cause <= engine::Cause::overflow,
             "an unknown outcome");
  }
  if (io.has(&In::hasUsage, answer.usage)) io.nested(&In::getUsage, &Out::initUsage, *answer.usage);
  io.list(&In::getUsers, &Out::initUsers, answer.users, io.room_for(user_words_min));
}

template <ReaderOf<schema::Backup> In, class Out>
void map_fields(auto io, auto& backup) {
  auto& [log_bytes, state_bytes, journal_bytes] = backup.files.bytes;
  io.field(&In::getPausedAtNs, &Out::setPausedAtNs, backup.paused_at_ns);
  io.field(&In::getFormat, &Out::setFormat, backup.files.format);
  io.field(&In::getPeer, &Out::setPeer, backup.files.peer);
  io.field(&In::getLogBytes, &Out::setLogBytes, log_bytes);
  io.field(&In::getStateBytes, &Out::setStateBytes, state_bytes);
  io.field(&In::getJournalBytes, &Out::setJournalBytes, journal_bytes);
  io.even_empty().list(&In::getShards, &Out::initShards, backup.shards, limits::shards_max);
  io.blob(&In::getBlock, &Out::initBlock, backup.block);
}

template <ReaderOf<schema::Answer::Spreading> In, class Out>
void map_fields(auto io, auto& status) {
  io.even_empty().blob(&In::getQueue, &Out::initQueue, status.queue);
  io.check(status.queue.size() <= limits::queue_name_size_max, "a queue's name is too long");
  io.enumeration(&In::getStage, &Out::setStage, status.stage, SpreadStage::complete, "an unknown stage");
  io.field(&In::getShards, &Out::setShards, status.shards);
  io.field(&In::getMessagesLeft, &Out::setMessagesLeft, status.messages_left);
  io.field(&In::getGroupsLeft, &Out::setGroupsLeft, status.groups_left);
}

/// Only the fields that `short_answer` lacks.
template <ReaderOf<schema::Answer> In, class Out>
void map_fields(auto io, auto& answer) {
  if (io.has(&In::hasCluster, answer.cluster)) io.nested(&In::getCluster, &Out::initCluster, *answer.cluster);
  if (io.has(&In::hasShards, answer.shards)) io.nested(&In::getShards, &Out::initShards, *answer.shards);
  if (io.has(&In::hasBackup, answer.backup)) io.nested(&In::getBackup, &Out::initBackup, *answer.backup);
  io.field(&In::getShardDown, &Out::setShardDown, answer.is_shard_down);
  io.field(&In::getPartsToAvoid, &Out::setPartsToAvoid, answer.parts_to_avoid);
  io.list(&In::getMissingShards, &Out::initMissingShards, answer.missing_shards, limits::partitions_max);
  if (io.has(&In::hasHandover, answer.handover))
    io.row(&In::getHandover, &Out::initHandover, *answer.handover);
  io.list(&In::getSpreading, &Out::initSpreading, answer.spreading);
  if (io.has(&In::hasReport, !answer.report.empty()))
    io.blob(&In::getReport, &Out::initReport, answer.report);
}

}  // namespace peerq::wire
