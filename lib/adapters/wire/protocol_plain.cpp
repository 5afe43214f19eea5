#include "adapters/wire/protocol_plain.hpp"

#include <protocol.capnp.h>

#include <cstring>
#include <type_traits>

#include "adapters/wire/entry_columns.hpp"
#include "adapters/wire/frame.hpp"
#include "adapters/wire/protocol_answer.hpp"
#include "adapters/wire/segment.hpp"
#include "adapters/wire/short_forms.hpp"

namespace peerq::wire {

namespace {

// Cap'n Proto's pointers. `offset` counts the words between the pointer and its target.

constexpr std::uint64_t struct_at(std::uint64_t offset, std::uint64_t data_words, std::uint64_t pointers) {
  return offset << 2 | data_words << 32 | pointers << 48;
}

enum class ListOf : std::uint64_t { two_bytes = 3, four_bytes = 4, pointers = 6, structs = 7 };

/// `size` counts the elements, but for structs their words. These follow a tag, which has the form of a
/// struct pointer with the number of elements as its offset.
constexpr std::uint64_t list_at(std::uint64_t offset, ListOf elements, std::uint64_t size) {
  return 1 | offset << 2 | static_cast<std::uint64_t>(elements) << 32 | size << 35;
}

// In these layouts, the fields with braces are the same in every frame.

/// A `Call` with `inOrder`, without the word of `avoidedParts`.
struct PlainCallHead {
  std::uint64_t root{struct_at(0, 7, 2)};
  std::uint64_t number = 0;
  std::int64_t timeout_ms = 0;
  std::int64_t wait_ms{};
  std::uint32_t shard = 0;
  std::uint32_t flags{2};
  std::uint64_t expected_version{};
  std::int64_t deadline_ns = 0;
  std::int64_t first_sent_ns{};
  std::array<std::uint64_t, 2> seals_and_epochs{};
};

/// An `Entry` with one `Send` that has an origin. The message follows it.
struct PlainCallEntry {
  std::uint64_t root{struct_at(0, 4, 1)};
  std::array<std::uint64_t, 4> header{call_entry_version};
  std::uint64_t commands{list_at(0, ListOf::structs, 5)};
  std::uint64_t commands_tag{struct_at(1, 3, 2)};
  std::uint64_t queue = 0;
  std::array<std::uint64_t, 2> which{schema::Command::SEND};
  std::uint64_t origin{struct_at(1, 3, 0)};
  std::uint64_t send{struct_at(3, 1, 3)};
  std::uint64_t session = 0;
  std::uint64_t sequence = 0;
  std::uint64_t principal = 0;
  std::uint64_t atomic{};
  std::uint64_t payloads{list_at(2, ListOf::pointers, 1)};
  std::uint64_t counted_sizes{list_at(2, ListOf::four_bytes, 1)};
  std::uint64_t extras{};
  /// `plain_payload_pointer` of the message's size.
  std::uint64_t payload = 0;
  std::uint32_t counted_bytes = 0;
  std::uint32_t padding{};
};

constexpr std::uint64_t plain_payload_pointer(std::size_t size) { return byte_list_pointer(1, size); }
/// The size that a list pointer can hold.
constexpr std::size_t plain_payload_max = (std::size_t{1} << 29) - 1;

/// A `short_answer` with one item, which has succeeded and has only an id.
struct PlainAnswerHead {
  std::uint64_t root{struct_at(0, 5, 4)};
  std::uint64_t number = 0;
  std::int64_t stamped_at_ns = 0;
  std::int64_t stamped_lease_us = 0;
  std::array<std::uint64_t, 3> count_error_and_detail{};
  std::uint64_t items{struct_at(2, 0, 4)};
  std::array<std::uint64_t, 2> grants_and_shown{};
  std::uint64_t errors{list_at(3, ListOf::two_bytes, 1)};
  std::uint64_t ids{list_at(3, ListOf::structs, 2)};
  std::array<std::uint64_t, 2> granted_and_flags{};
  std::uint64_t error{};
  std::uint64_t ids_tag{struct_at(1, 2, 0)};
  std::uint64_t incarnation = 0;
  std::uint64_t sequence = 0;
};
static_assert(short_answer.words() == 5 + 4 && schema_words<schema::Answer::Items> == 4);

template <class Layout>
void put_layout(FrameBuffer& frame, const Layout& layout) noexcept {
  std::memcpy(frame.take(sizeof layout / word_size).data(), &layout, sizeof layout);
}

/// `bytes` must be large enough.
template <class Layout>
Layout layout_at(Bytes bytes) noexcept {
  static_assert(std::has_unique_object_representations_v<Layout>);
  Layout layout;
  std::memcpy(static_cast<void*>(&layout), bytes.data(), sizeof layout);
  return layout;
}

template <class Layout>
bool begins_with(Bytes bytes, const Layout& layout) noexcept {
  return std::memcmp(bytes.data(), &layout, sizeof layout) == 0;
}

bool is_plain(const port::Call& call, const engine::Send& send) noexcept {
  return call.in_order && !call.repeated && call.wait_ms == 0 && call.expected_version == 0 &&
         call.avoided_parts == 0 && call.generation == 0 && !call.may_relay &&
         call.first_sent_at == SteadyTime() && call.proofs.empty() && !send.atomic &&
         send.items.size() == 1 && !SendColumns(send.items).any() && !send.items[0].payload.empty() &&
         !send.items[0].sqs_rules;
}

bool is_plain(const port::Answer& answer) noexcept {
  const engine::Reply& reply = answer.reply;
  if (reply.items.size() != 1 || !reply.grants.empty() || reply.count != 0 || reply.skipped) return false;
  const engine::ItemReply& item = reply.items[0];
  const bool has_flag =
      item.already_gone || item.already_returned || item.deduplicated || item.requester_gone;
  return item.code == errc::ok && item.id != MessageId{} && item.granted_ms == 0 && !has_flag &&
         answer.error.code == errc::ok && answer.error.detail.empty() && !shows(answer) && is_short(answer);
}

}  // namespace

std::vector<SharedBytes> encode_plain(const port::Call& call) {
  const auto* command = std::get_if<engine::Command>(&call.body);
  const auto* send = command == nullptr ? nullptr : std::get_if<engine::Send>(&command->body);
  if (send == nullptr || command->origin.session.value == 0 || !is_plain(call, *send)) return {};
  const engine::SendItem& item = send->items[0];
  PayloadPlan plan;
  plan.add(item.payload, item.own);
  FrameBuffer frame(1 + (sizeof(PlainCallHead) + sizeof(PlainCallEntry)) / word_size, plan);
  put_layout(frame, FramePrefix{.kind = FrameKind::call, .head_words = sizeof(PlainCallHead) / word_size});
  put_layout(frame, PlainCallHead{.number = call.number,
                                  .timeout_ms = call.timeout_ms,
                                  .shard = call.shard.value,
                                  .deadline_ns = call.deadline.ns});
  put_layout(frame, PlainCallEntry{.queue = send->queue.value,
                                   .session = command->origin.session.value,
                                   .sequence = command->origin.sequence,
                                   .principal = command->origin.principal.value,
                                   .payload = plain_payload_pointer(item.payload.size()),
                                   .counted_bytes = item.counted_bytes});
  frame.add(item.payload, item.own);
  return frame.finish();
}

bool decode_plain(Bytes head, const SharedBytes& rest, port::Call& call, PlainSend& send) {
  if (head.size() != sizeof(PlainCallHead) || rest.size() <= sizeof(PlainCallEntry)) return false;
  const auto from = layout_at<PlainCallHead>(head);
  const auto entry = layout_at<PlainCallEntry>(rest.bytes());
  const Bytes payload = rest.bytes().subspan(sizeof entry);
  const bool matches =
      payload.size() <= plain_payload_max &&
      begins_with(head, PlainCallHead{.number = from.number,
                                      .timeout_ms = from.timeout_ms,
                                      .shard = from.shard,
                                      .deadline_ns = from.deadline_ns}) &&
      begins_with(rest.bytes(), PlainCallEntry{.queue = entry.queue,
                                               .session = entry.session,
                                               .sequence = entry.sequence,
                                               .principal = entry.principal,
                                               .payload = plain_payload_pointer(payload.size()),
                                               .counted_bytes = entry.counted_bytes});
  if (!matches) return false;
  send.payload = rest.slice(payload);
  send.item = {.payload = payload, .own = &send.payload, .counted_bytes = entry.counted_bytes};
  call.number = from.number;
  call.shard = ShardId(from.shard);
  call.timeout_ms = from.timeout_ms;
  call.deadline = {from.deadline_ns};
  call.in_order = true;
  auto& command = std::get<engine::Command>(call.body);
  command.origin = {SessionId(entry.session), entry.sequence, PrincipalId(entry.principal)};
  command.body = engine::Send{.queue = QueueId(entry.queue), .items = {&send.item, 1}};
  return true;
}

std::vector<SharedBytes> encode_plain(const port::Answer& answer) {
  if (!is_plain(answer)) return {};
  const MessageId& id = answer.reply.items[0].id;
  constexpr std::size_t head_words = sizeof(PlainAnswerHead) / word_size;
  FrameBuffer frame(1 + head_words, {});
  put_layout(frame, FramePrefix{.kind = FrameKind::answer, .head_words = head_words});
  put_layout(frame, PlainAnswerHead{.number = answer.number,
                                    .stamped_at_ns = answer.stamped_at.ns,
                                    .stamped_lease_us = answer.stamped_lease.us,
                                    .incarnation = id.incarnation.value,
                                    .sequence = id.sequence.value});
  return frame.finish();
}

bool decode_plain(Bytes head, const SharedBytes& rest, port::Answer& answer) {
  if (head.size() != sizeof(PlainAnswerHead) || !rest.empty()) return false;
  const auto from = layout_at<PlainAnswerHead>(head);
  const PlainAnswerHead expected{.number = from.number,
                                 .stamped_at_ns = from.stamped_at_ns,
                                 .stamped_lease_us = from.stamped_lease_us,
                                 .incarnation = from.incarnation,
                                 .sequence = from.sequence};
  if (!begins_with(head, expected)) return false;
  answer.number = from.number;
  answer.stamped_at = {from.stamped_at_ns};
  answer.stamped_lease = {from.stamped_lease_us};
  answer.reply.items.push_back({.id = {QueueId(from.incarnation), Sequence{from.sequence}}});
  return true;
}

}  // namespace peerq::wire
