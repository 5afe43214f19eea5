#include "bridge/attempts.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <optional>
#include <span>
#include <string_view>
#include <utility>

#include "adapters/runtime/system_clock.hpp"
#include "api/node_state.hpp"
#include "peerq/base/encoding.hpp"

namespace peerq::detail::bridging {
namespace {

/// A message that expires at the source leaves its record behind. Forgetting one only makes the count of
/// possible repeats more cautious.
constexpr std::size_t returned_records_max = 16'384;
constexpr std::size_t stable_id_bytes = 16;

void append_id_number(std::string& out, std::uint64_t number) {
  std::array<char, 8> little_endian{};
  for (char& byte : little_endian) {
    byte = static_cast<char>(number & 0xff);
    number >>= 8;
  }
  out.append(little_endian.data(), little_endian.size());
}

void append_id_text(std::string& out, std::string_view text) {
  append_id_number(out, text.size());
  out += text;
}

std::string stable_id_text(const port::Digest::Value& digest) {
  return to_hex(as_text(std::span(digest).first(stable_id_bytes)));
}

Milliseconds as_time_to_live(std::chrono::nanoseconds left) {
  return std::clamp<Milliseconds>(std::chrono::ceil<Milliseconds>(left), limits::time_to_live_min,
                                  limits::expiry_max);
}

std::optional<Milliseconds> remaining_life(const Delivery& delivery) {
  const SteadyTime end = Access::state(delivery)->expires_at;
  if (end == SteadyTime::never()) return std::nullopt;
  return as_time_to_live(end - runtime::steady_now());
}

std::optional<Milliseconds> remaining_life(const MessageSummary& summary) {
  if (!summary.expires_at) return std::nullopt;
  return as_time_to_live(*summary.expires_at - std::chrono::system_clock::now());
}

}  // namespace

BridgeMessage Attempts::message_of(const Delivery& delivery) {
  return identified(delivery.id(), {.body = std::string(delivery.body()),
                                    .attributes = delivery.attributes(),
                                    .group_id = std::string(delivery.group_id()),
                                    .correlation_id = delivery.correlation_id(),
                                    .priority = static_cast<std::uint8_t>(delivery.priority()),
                                    .sent_at = delivery.sent_at(),
                                    .time_to_live = remaining_life(delivery)});
}

BridgeMessage Attempts::message_of(MessageSummary summary) {
  const std::optional<Milliseconds> left = remaining_life(summary);
  return identified(summary.id, {.body = std::move(summary.body),
                                 .attributes = std::move(summary.attributes),
                                 .group_id = std::move(summary.group_id),
                                 .correlation_id = std::move(summary.correlation_id),
                                 .priority = static_cast<std::uint8_t>(summary.priority),
                                 .sent_at = summary.sent_at,
                                 .time_to_live = left});
}

/// Copies of one directory can assign the same ids (S58), so the digest covers the content too. Its input
/// must never change, or an upgrade would repeat the unconfirmed messages.
BridgeMessage Attempts::identified(const MessageId& id, BridgeMessage message) {
  const auto earlier = returned_.find(id);
  auto sent_at = message.sent_at;
  if (earlier != returned_.end()) sent_at = earlier->second.sent_at;
  const auto sent_ms = std::chrono::duration_cast<Milliseconds>(sent_at.time_since_epoch()).count();
  input_.clear();
  append_id_number(input_, id.incarnation.value);
  append_id_number(input_, id.sequence.value);
  append_id_number(input_, static_cast<std::uint64_t>(sent_ms));
  append_id_text(input_, message.group_id);
  append_id_text(input_, message.correlation_id);
  append_id_text(input_, message.body);
  for (const auto& [key, value] : message.attributes) {
    append_id_text(input_, key);
    append_id_text(input_, value);
    if (key == subject_attribute) message.subject = value;
  }
  if (!device_.empty()) append_id_text(input_, device_);
  message.id = stable_id_text(digest_.of(as_bytes(input_)));
  return message;
}

bool Attempts::note(const Delivery& delivery, const Confirmation& result, SteadyTime began,
                    Milliseconds window) {
  if (delivery.attempt() == 1 && result.fate != Fate::retry && !returned_.contains(delivery.id()))
    return false;
  const SteadyTime now = runtime::steady_now();
  Earlier earlier{.sent_at = delivery.sent_at()};
  if (const auto record = returned_.extract(delivery.id())) earlier = record.mapped();
  if (delivery.attempt() > earlier.attempt + 1) {
    // A lease that this bridge has not seen, as before a restart, may have stored it at any time.
    const std::chrono::nanoseconds age = std::chrono::system_clock::now() - delivery.sent_at();
    earlier.maybe_stored_at = {now.ns - std::chrono::abs(age).count()};
  }
  if (result.fate != Fate::retry) {
    const bool is_new_there = result.fate == Fate::stored && !result.deduplicated;
    return is_new_there && earlier.maybe_stored_at <= now && now - earlier.maybe_stored_at >= window;
  }
  if (result.may_have_arrived(window)) earlier.maybe_stored_at = std::min(earlier.maybe_stored_at, began);
  earlier.attempt = delivery.attempt();
  record_of(delivery.id(), earlier.sent_at) = earlier;
  return false;
}

void Attempts::note_offer(const MessageSummary& message, SteadyTime began) {
  record_of(message.id, message.sent_at).maybe_stored_at = began;
}

Attempts::Earlier& Attempts::record_of(const MessageId& id, std::chrono::system_clock::time_point sent_at) {
  if (returned_.size() == returned_records_max) returned_.erase(returned_.begin());
  return returned_.try_emplace(id, Earlier{.sent_at = sent_at}).first->second;
}

}  // namespace peerq::detail::bridging
