#pragma once
// The fields of the commands in entry.capnp, except for the queue's id, which `schema::Command` has.

#include <entry.capnp.h>

#include "adapters/wire/field_map.hpp"
#include "adapters/wire/queue_options.hpp"
#include "peerq/engine/commands/command.hpp"

namespace peerq::wire {

template <ReaderOf<schema::Kick> In, class Out>
void map_fields(auto io, auto& kick) {
  io.field(&In::getMaxMessages, &Out::setMaxMessages, kick.max_messages);
  io.list(&In::getIds, &Out::initIds, kick.ids);
}

template <ReaderOf<schema::ChangeGroup> In, class Out>
void map_fields(auto io, auto& change) {
  io.field(&In::getVerb, &Out::setVerb, change.verb);
  io.check(engine::is_enumerator(change.verb), "an unknown verb");
  io.blob(&In::getGroupId, &Out::initGroupId, change.group_id);
}

template <ReaderOf<schema::Cancel> In, class Out>
void map_fields(auto io, auto& cancel) {
  io.list(&In::getIds, &Out::initIds, cancel.ids);
}

template <ReaderOf<schema::SetWindow> In, class Out>
void map_fields(auto io, auto& window) {
  io.field(&In::getVersion, &Out::setVersion, window.version);
  io.field(&In::getOpen, &Out::setOpen, window.open);
  io.list(&In::getTurnsMs, &Out::initTurnsMs, window.turns_ms);
}

template <ReaderOf<schema::StartRedrive> In, class Out>
void map_fields(auto io, auto& start) {
  io.field(&In::getTarget, &Out::setTarget, start.target);
  io.blob(&In::getSource, &Out::initSource, start.source);
  io.field(&In::getMaxMessages, &Out::setMaxMessages, start.max_messages);
  io.field(&In::getCauses, &Out::setCauses, start.causes);
  io.field(&In::getRate, &Out::setRate, start.rate);
}

template <ReaderOf<schema::Arrive> In, class Out>
void map_fields(auto io, auto& arrive) {
  io.field(&In::getFrom, &Out::setFrom, arrive.from);
  io.field(&In::getTransfer, &Out::setTransfer, arrive.transfer);
  io.field(&In::getAfter, &Out::setAfter, arrive.after);
  io.nested(&In::getId, &Out::initId, arrive.id);
  io.blob(&In::getPayload, &Out::initPayload, arrive.payload);
  io.field(&In::getCountedBytes, &Out::setCountedBytes, arrive.counted_bytes);
  io.field(&In::getAttempt, &Out::setAttempt, arrive.attempt);
  io.field(&In::getPriority, &Out::setPriority, arrive.priority);
  io.field(&In::getRedriven, &Out::setRedriven, arrive.redriven);
  io.field(&In::getFirstSentMs, &Out::setFirstSentMs, arrive.first_sent);
  io.field(&In::getTimeToLiveMs, &Out::setTimeToLiveMs, arrive.time_to_live_ms);
  io.blob(&In::getGroupId, &Out::initGroupId, arrive.group_id);
  io.blob(&In::getNote, &Out::initNote, arrive.note);
}

template <ReaderOf<schema::Moved> In, class Out>
void map_fields(auto io, auto& moved) {
  io.field(&In::getTarget, &Out::setTarget, moved.target);
  io.field(&In::getTransfer, &Out::setTransfer, moved.transfer);
  io.field(&In::getRefused, &Out::setRefused, moved.refused);
  io.check(engine::is_enumerator(moved.refused), "an unknown error");
}

template <ReaderOf<schema::PutSchedule> In, class Out>
void map_fields(auto io, auto& put) {
  io.blob(&In::getName, &Out::initName, put.name);
  io.blob(&In::getSpecification, &Out::initSpecification, put.specification);
  io.blob(&In::getZone, &Out::initZone, put.zone);
  io.field(&In::getMissed, &Out::setMissed, put.missed);
  io.check(engine::is_enumerator(put.missed), "an unknown policy for missed runs");
  io.field(&In::getPriority, &Out::setPriority, put.item.priority);
  io.field(&In::getCountedBytes, &Out::setCountedBytes, put.item.counted_bytes);
  io.field(&In::getAnchorMs, &Out::setAnchorMs, put.anchor);
  io.field(&In::getTimeToLiveMs, &Out::setTimeToLiveMs, put.item.time_to_live_ms);
  io.blob(&In::getPayload, &Out::initPayload, put.item.payload);
  io.blob(&In::getGroupId, &Out::initGroupId, put.item.group_id);
  io.list(&In::getRunsMs, &Out::initRunsMs, put.runs_ms);
  io.field(&In::getElsewhere, &Out::setElsewhere, put.elsewhere);
}

template <ReaderOf<schema::UniqueSchedule> In, class Out>
void map_fields(auto io, auto& put) {
  io.nested(&In::getSchedule, &Out::initSchedule, put);
  io.blob(&In::getDeduplicationId, &Out::initDeduplicationId, put.item.deduplication_id);
}

template <ReaderOf<schema::KeyedSchedule> In, class Out>
void map_fields(auto io, auto& put) {
  io.nested(&In::getUnique, &Out::initUnique, put);
  io.blob(&In::getUniqueKey, &Out::initUniqueKey, put.item.unique_key);
}

template <ReaderOf<schema::ExtendSchedule> In, class Out>
void map_fields(auto io, auto& extend) {
  io.blob(&In::getName, &Out::initName, extend.name);
  io.field(&In::getVersion, &Out::setVersion, extend.version);
  io.list(&In::getRunsMs, &Out::initRunsMs, extend.runs_ms);
  io.field(&In::getMissed, &Out::setMissed, extend.missed);
  io.field(&In::getAfterMs, &Out::setAfterMs, extend.after_ms);
}

/// `set` has a bit for each of the three optional fields.
template <ReaderOf<schema::PutUser> In, class Out>
void map_fields(auto io, auto& put) {
  unsigned set = (put.administrator ? 1U : 0U) | (put.password ? 2U : 0U) | (put.keys ? 4U : 0U);
  io.field(&In::getSet, &Out::setSet, set);
  io.field(&In::getCreate, &Out::setCreate, put.create);
  io.blob(&In::getName, &Out::initName, put.name);
  if ((set & 1U) != 0) io.field(&In::getAdministrator, &Out::setAdministrator, io.present(put.administrator));
  if ((set & 2U) != 0) io.blob(&In::getPassword, &Out::initPassword, io.present(put.password));
  if ((set & 4U) != 0) io.blob(&In::getKeys, &Out::initKeys, io.present(put.keys));
}

template <ReaderOf<schema::UserRights> In, class Out>
void map_fields(auto io, auto& change) {
  std::uint8_t bits = change.rights.bits();
  io.field(&In::getRights, &Out::setRights, bits);
  if constexpr (io.reads) change.rights = Rights::of_bits(bits);
  io.check(change.rights.bits() == bits, "an unknown right");
  io.blob(&In::getUser, &Out::initUser, change.user);
  io.blob(&In::getPattern, &Out::initPattern, change.pattern);
}

template <ReaderOf<schema::AccessKey> In, class Out>
void map_fields(auto io, auto& key) {
  io.blob(&In::getUser, &Out::initUser, key.user);
  io.blob(&In::getId, &Out::initId, key.id);
  if constexpr (requires { key.secret; }) io.blob(&In::getSecret, &Out::initSecret, key.secret);
}

template <ReaderOf<schema::ChangeMembers::Member> In, class Out>
void map_fields(auto io, auto& member) {
  io.field(&In::getPeer, &Out::setPeer, member.peer);
  io.field(&In::getVotes, &Out::setVotes, member.votes);
  io.blob(&In::getAddress, &Out::initAddress, member.address);
}

template <ReaderOf<schema::ChangeMembers> In, class Out>
void map_fields(auto io, auto& change) {
  PEERQ_ASSERT(change.address.empty() || change.zone.empty());
  io.field(&In::getVerb, &Out::setVerb, change.verb);
  io.check(engine::is_enumerator(change.verb), "an unknown verb");
  io.field(&In::getVotes, &Out::setVotes, change.votes);
  io.field(&In::getHoldsShards, &Out::setHoldsShards, change.holds_shards);
  io.field(&In::getPeer, &Out::setPeer, change.peer);
  io.field(&In::getReserve, &Out::setReserve, change.is_reserve);
  if (io.has(&In::isAddress, true)) io.blob(&In::getAddress, &Out::initAddress, change.address);
  if (io.has(&In::isZone, true)) io.blob(&In::getZone, &Out::initZone, change.zone);
  io.list(&In::getPresent, &Out::initPresent, change.present);
}

template <ReaderOf<schema::ChangeShards> In, class Out>
void map_fields(auto io, auto& change) {
  io.field(&In::getVerb, &Out::setVerb, change.verb);
  io.check(engine::is_enumerator(change.verb), "an unknown verb");
  io.field(&In::getShard, &Out::setShard, change.shard);
  io.field(&In::getVersion, &Out::setVersion, change.version);
  io.field(&In::getReplica, &Out::setReplica, change.replica);
  io.field(&In::getPeer, &Out::setPeer, change.peer);
  io.nested(&In::getOptions, &Out::initOptions, change.options);
}

template <ReaderOf<schema::Configure> In, class Out>
void map_fields(auto io, auto& configure) {
  io.field(&In::getRemoved, &Out::setRemoved, configure.removed);
  map_config<In, Out>(io, configure.config);
}

template <ReaderOf<schema::ConfigurePart> In, class Out>
void map_fields(auto io, auto& configure) {
  io.row(&In::getRole, &Out::initRole, configure.config.role);
  io.nested(&In::getConfigure, &Out::initConfigure, configure);
}

template <ReaderOf<schema::ConfigureTopic> In, class Out>
void map_fields(auto io, auto& configure) {
  io.row(&In::getTopic, &Out::initTopic, configure.config.topic);
  io.nested(&In::getPart, &Out::initPart, configure);
}

/// The schema has one flag, whose meaning depends on the command.
template <ReaderOf<schema::NamedQueue> In, class Out>
void map_fields(auto io, auto& command) {
  const auto flag = [&io](auto& value) { io.field(&In::getFlag, &Out::setFlag, value); };
  if constexpr (requires { command.any_home; }) flag(command.any_home);
  if constexpr (requires { command.paused; }) flag(command.paused);
  if constexpr (requires { command.keeps_numbered_options; }) flag(command.keeps_numbered_options);
  if constexpr (requires { command.force; }) flag(command.force);
  io.blob(&In::getName, &Out::initName, command.name);
  if constexpr (requires { command.options; }) map_options(io, command.options);
}

template <ReaderOf<schema::PlacedQueue::Holder> In, class Out>
void map_fields(auto io, auto& holder) {
  io.field(&In::getPeer, &Out::setPeer, holder.peer);
  io.field(&In::getReachable, &Out::setReachable, holder.is_reachable);
}

template <ReaderOf<schema::PlacedQueue> In, class Out>
void map_fields(auto io, auto& create) {
  io.blob(&In::getBeside, &Out::initBeside, create.options.beside);
  io.list(&In::getHolders, &Out::initHolders, create.holders, limits::peers_max);
  io.nested(&In::getQueue, &Out::initQueue, create);
}

template <ReaderOf<schema::Subscribe> In, class Out>
void map_fields(auto io, auto& subscribe) {
  io.blob(&In::getTopic, &Out::initTopic, subscribe.name);
  io.blob(&In::getSubscriber, &Out::initSubscriber, subscribe.subscriber);
  io.row(&In::getFilter, &Out::initFilter, subscribe.filter);
  io.field(&In::getKnownId, &Out::setKnownId, subscribe.known_id);
  io.field(&In::getKnownVersion, &Out::setKnownVersion, subscribe.known_version);
  map_options(io, subscribe.options);
}

template <ReaderOf<schema::SpreadQueue> In, class Out>
void map_fields(auto io, auto& spread) {
  io.blob(&In::getName, &Out::initName, spread.name);
  io.field(&In::getShards, &Out::setShards, spread.options.shards);
  io.field(&In::getDeduplicateByGroup, &Out::setDeduplicateByGroup, spread.options.deduplicate_by_group);
  io.list(&In::getHolders, &Out::initHolders, spread.holders, limits::peers_max);
}

template <ReaderOf<schema::AdvanceSpreading> In, class Out>
void map_fields(auto io, auto& advance) {
  io.field(&In::getGeneration, &Out::setGeneration, advance.generation);
  io.row(&In::getProgress, &Out::initProgress, advance.progress);
}

}  // namespace peerq::wire
