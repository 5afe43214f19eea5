#pragma once
// The fields of the frames of a handshake, and of a query.

#include <peer.capnp.h>
#include <protocol.capnp.h>

#include "adapters/wire/field_map.hpp"
#include "peerq/port/protocol.hpp"

namespace peerq::wire {

template <ReaderOf<schema::Hello> In, class Out>
void map_fields(auto io, auto& hello) {
  io.field(&In::getVersionMin, &Out::setVersionMin, hello.version_min);
  io.field(&In::getVersionMax, &Out::setVersionMax, hello.version_max);
  io.field(&In::getFeatures, &Out::setFeatures, hello.features);
  io.blob(&In::getNonce, &Out::initNonce, hello.nonce);
  if (io.has(&In::hasCluster, hello.cluster))
    io.blob(&In::getCluster, &Out::initCluster, hello.cluster->bytes);
}

template <ReaderOf<schema::Greeting> In, class Out>
void map_fields(auto io, auto& greeting) {
  io.field(&In::getVersion, &Out::setVersion, greeting.version);
  io.field(&In::getFeatures, &Out::setFeatures, greeting.features);
  io.field(&In::getPeer, &Out::setPeer, greeting.peer);
  io.blob(&In::getNonce, &Out::initNonce, greeting.nonce);
  io.blob(&In::getCluster, &Out::initCluster, greeting.cluster.bytes);
}

template <ReaderOf<schema::Login> In, class Out>
void map_fields(auto io, auto& login) {
  io.enumeration(&In::getMethod, &Out::setMethod, login.method, port::LoginMethod::peer,
                 "an unknown login method");
  io.blob(&In::getUser, &Out::initUser, login.user);
  io.blob(&In::getProof, &Out::initProof, login.proof);
  io.field(&In::getPeer, &Out::setPeer, login.peer);
  io.blob(&In::getAddress, &Out::initAddress, login.joining_address);
}

template <ReaderOf<schema::Welcome::Peer> In, class Out>
void map_fields(auto io, auto& server) {
  io.field(&In::getId, &Out::setId, server.id);
  io.enumeration(&In::getRole, &Out::setRole, server.role, port::ServerRole::spare, "an unknown role");
  io.even_empty().blob(&In::getAddress, &Out::initAddress, server.address);
}

template <ReaderOf<schema::Welcome> In, class Out>
void map_fields(auto io, auto& welcome) {
  io.field(&In::getPrincipal, &Out::setPrincipal, welcome.principal);
  io.field(&In::getNowNs, &Out::setNowNs, welcome.now);
  io.blob(&In::getProof, &Out::initProof, welcome.proof);
  io.list(&In::getPeers, &Out::initPeers, welcome.peers);
  io.field(&In::getAsOf, &Out::setAsOf, welcome.peers_as_of);
  io.even_empty().list(&In::getFounders, &Out::initFounders, welcome.founders, limits::peers_max);
  if (io.has(&In::hasCluster, welcome.cluster))
    io.blob(&In::getCluster, &Out::initCluster, welcome.cluster->bytes);
  io.field(&In::getHasQuorum, &Out::setHasQuorum, welcome.has_quorum);
}

template <ReaderOf<schema::Refusal> In, class Out>
void map_fields(auto io, auto& refusal) {
  io.enumeration(&In::getError, &Out::setError, refusal.error.code, errc_max, "an invalid error code");
  io.check(refusal.error.code != errc::ok, "a refusal without an error");
  io.blob(&In::getDetail, &Out::initDetail, refusal.error.detail);
}

template <ReaderOf<schema::Founding> In, class Out>
void map_fields(auto io, auto& founding) {
  io.field(&In::getPeer, &Out::setPeer, founding.peer);
  io.field(&In::getEntryVersion, &Out::setEntryVersion, founding.entry_version);
  io.even_empty().list(&In::getMembers, &Out::initMembers, founding.members);
  if (!io.has(&In::hasCluster, founding.identity)) return;
  io.field(&In::getFirstQueue, &Out::setFirstQueue, founding.identity->first_queue);
  io.blob(&In::getCluster, &Out::initCluster, founding.identity->cluster.bytes);
  io.blob(&In::getReceiptKey, &Out::initReceiptKey, founding.identity->receipt_key);
}

template <ReaderOf<schema::CancelCall> In, class Out>
void map_fields(auto io, auto& cancel) {
  io.field(&In::getNumber, &Out::setNumber, cancel.number);
  io.field(&In::getMayAskAgain, &Out::setMayAskAgain, cancel.may_ask_again);
}

template <ReaderOf<schema::PageRequest> In, class Out>
void map_fields(auto io, auto& page) {
  io.field(&In::getQueue, &Out::setQueue, page.queue);
  io.field(&In::getAfter, &Out::setAfter, page.after);
  io.field(&In::getMaxMessages, &Out::setMaxMessages, page.max_messages);
  io.field(&In::getDeliverableOnly, &Out::setDeliverableOnly, page.deliverable_only);
  io.negated(&In::getWithoutPayload, &Out::setWithoutPayload, page.with_payload);
  io.enumeration(&In::getScan, &Out::setScan, page.scan, engine::LaneScan::backward, "an unknown scan");
  io.field(&In::getPart, &Out::setPart, page.part);
  if (io.flag(&In::getHasState, &Out::setHasState, page.state))
    io.enumeration(&In::getState, &Out::setState, *page.state, engine::MessageState::moving,
                   "an unknown state");
}

/// All fields but `call`.
template <ReaderOf<schema::Ask> In, class Out>
void map_fields(auto io, auto& ask) {
  io.enumeration(&In::getQuestion, &Out::setQuestion, ask.question, port::Question::last, "an unknown query");
  io.field(&In::getQueue, &Out::setQueue, ask.queue);
  io.field(&In::getMax, &Out::setMax, ask.max);
  io.blob(&In::getName, &Out::initName, ask.name);
  io.blob(&In::getAfter, &Out::initAfter, ask.after);
  if (io.has(&In::hasId, ask.id != MessageId{})) io.nested(&In::getId, &Out::initId, ask.id);
  unsigned state = ask.group_state ? static_cast<unsigned>(*ask.group_state) + 1 : 0;
  io.field(&In::getGroupState, &Out::setGroupState, state);
  if constexpr (io.reads) {
    if (state != 0) ask.group_state = enumerator(state - 1, GroupState::paused, "an unknown group state");
  }
  io.field(&In::getStaleOk, &Out::setStaleOk, ask.stale_ok);
  io.field(&In::getAllowsPartial, &Out::setAllowsPartial, ask.allows_partial);
  io.field(&In::getOfTopics, &Out::setOfTopics, ask.of_topics);
  if (io.has(&In::hasPage, ask.question == port::Question::page))
    io.nested(&In::getPage, &Out::initPage, ask.page);
  if (ask.question != port::Question::backup) return;
  io.enumeration(&In::getStep, &Out::setStep, ask.backup.step, port::BackupStep::end, "an unknown step");
  io.field(&In::getShard, &Out::setShard, ask.backup.shard);
  io.field(&In::getTicket, &Out::setTicket, ask.backup.ticket);
  io.enumeration(&In::getFile, &Out::setFile, ask.backup.file, port::StoreFile::journal, "an unknown file");
  io.field(&In::getOffset, &Out::setOffset, ask.backup.offset);
}

}  // namespace peerq::wire
