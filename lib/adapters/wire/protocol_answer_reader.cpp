#include <string>

#include "adapters/wire/answer_fields.hpp"
#include "adapters/wire/protocol_answer.hpp"
#include "adapters/wire/short_forms.hpp"

namespace peerq::wire {

namespace {

using schema::Answer;

std::string text_in(capnp::Data::Reader data) { return std::string(as_text(from_data(data))); }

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

}  // namespace

void read_answer(Answer::Reader from, std::size_t words, const SharedBytes& payloads, port::Answer& answer) {
  PayloadReader left(payloads);
  answer.number = from.getNumber();
  answer.stamped_at = {from.getStampedAtNs()};
  answer.stamped_lease = {from.getStampedLeaseUs()};
  answer.error = {error_numbered(from.getError()), std::string(from_text(from.getDetail()))};
  answer.reply.count = from.getCount();
  answer.reply.skipped = from.getSkipped();
  answer.cause = static_cast<port::ErrorCause>(from.getCause());
  if (from.hasItems()) read_items(from.getItems(), words, answer.reply.items);
  read_grants(from.getGrants(), words, left, answer);
  for (engine::Grant& grant : answer.reply.grants) grant.keeps_turn = from.getKeepsTurns();
  if (from.hasShown()) read_fields(from.getShown(), {words, &left}, answer);
  require(left.finished(), "more payloads than announced");
  if (!short_answer.covers(from)) read_fields(from, {words}, answer);
}

}  // namespace peerq::wire
