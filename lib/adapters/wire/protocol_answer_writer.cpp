#include <algorithm>

#include "adapters/wire/answer_fields.hpp"
#include "adapters/wire/protocol_answer.hpp"
#include "adapters/wire/short_forms.hpp"

namespace peerq::wire {

namespace {

using schema::Answer;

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

}  // namespace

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
  to.setCause(static_cast<std::uint8_t>(answer.cause));
  if (!reply.items.empty()) write_items(to.initItems(), reply.items);
  if (!reply.grants.empty()) {
    to.setKeepsTurns(std::ranges::all_of(reply.grants, &engine::Grant::keeps_turn));
    auto grants = to.initGrants(list_size(reply.grants));
    for (unsigned i = 0; i < grants.size(); ++i) {
      write_grant(grants[i], reply.grants[i],
                  i < answer.proofs.size() ? answer.proofs[i] : port::LeaseProof{});
    }
  }
  if (shows(answer)) write_fields(to.initShown(), answer);
  if (!is_short(answer)) write_fields(to, answer);
}

}  // namespace peerq::wire
