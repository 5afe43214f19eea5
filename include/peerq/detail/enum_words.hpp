#pragma once
// The words for enumerators in errors, flags, JSON, exports, C and Python. Each list is a switch, so that the
// compiler reports an enumerator without a word. This is not part of the stable API.
#include "peerq/base/header_begin.ipp"

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/queue_options.hpp"
#include "peerq/bridge_status.hpp"
#include "peerq/cluster_status.hpp"
#include "peerq/delivery.hpp"
#include "peerq/explain.hpp"
#include "peerq/queue_views.hpp"
#include "peerq/request.hpp"
#include "peerq/topic.hpp"

namespace peerq::detail {

/// The word for a value that is not an enumerator.
inline constexpr std::string_view unknown_word = "unknown";

constexpr std::string_view enum_word(QueueType value) noexcept {
  switch (value) {
    case QueueType::standard: return "standard";
    case QueueType::fifo: return "fifo";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(Durability value) noexcept {
  switch (value) {
    case Durability::sync: return "sync";
    case Durability::interval: return "interval";
    case Durability::memory: return "memory";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(Resubscribe value) noexcept {
  switch (value) {
    case Resubscribe::widen: return "widen";
    case Resubscribe::add: return "add";
    case Resubscribe::replace: return "replace";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(Overflow value) noexcept {
  switch (value) {
    case Overflow::reject: return "reject";
    case Overflow::drop_oldest: return "drop_oldest";
    case Overflow::block: return "block";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(Poison value) noexcept {
  switch (value) {
    case Poison::skip: return "skip";
    case Poison::park_group: return "park_group";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(PriorityMode value) noexcept {
  switch (value) {
    case PriorityMode::strict: return "strict";
    case PriorityMode::weighted: return "weighted";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(DeduplicationScope value) noexcept {
  switch (value) {
    case DeduplicationScope::queue: return "queue";
    case DeduplicationScope::group: return "group";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(DeduplicationMode value) noexcept {
  switch (value) {
    case DeduplicationMode::window: return "window";
    case DeduplicationMode::keep_first: return "keep_first";
    case DeduplicationMode::keep_last: return "keep_last";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(QueuePlacement value) noexcept {
  switch (value) {
    case QueuePlacement::unset: return "unset";
    case QueuePlacement::shared: return "shared";
    case QueuePlacement::spread: return "spread";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(GroupState value) noexcept {
  switch (value) {
    case GroupState::parked: return "parked";
    case GroupState::paused: return "paused";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(MissedRuns value) noexcept {
  switch (value) {
    case MissedRuns::one: return "one";
    case MissedRuns::none: return "none";
    case MissedRuns::all: return "all";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(MessageStatus value) noexcept {
  switch (value) {
    case MessageStatus::ready: return "ready";
    case MessageStatus::delayed: return "delayed";
    case MessageStatus::in_flight: return "in_flight";
    case MessageStatus::parked: return "parked";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(HoldKind value) noexcept {
  switch (value) {
    case HoldKind::queue_paused: return "queue_paused";
    case HoldKind::window_closed: return "window_closed";
    case HoldKind::in_flight_cap: return "in_flight_cap";
    case HoldKind::rate: return "rate";
    case HoldKind::delayed: return "delayed";
    case HoldKind::in_flight: return "in_flight";
    case HoldKind::parked: return "parked";
    case HoldKind::expired: return "expired";
    case HoldKind::group_leased: return "group_leased";
    case HoldKind::group_delayed: return "group_delayed";
    case HoldKind::group_cap: return "group_cap";
    case HoldKind::group_rate: return "group_rate";
    case HoldKind::group_paused: return "group_paused";
    case HoldKind::group_parked: return "group_parked";
    case HoldKind::group_order: return "group_order";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(OutcomeKind value) noexcept {
  switch (value) {
    case OutcomeKind::done: return "done";
    case OutcomeKind::failed: return "failed";
    case OutcomeKind::expired: return "expired";
    case OutcomeKind::cancelled: return "cancelled";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(PeerStage value) noexcept {
  switch (value) {
    case PeerStage::member: return "member";
    case PeerStage::awaited: return "awaited";
    case PeerStage::joining: return "joining";
    case PeerStage::catching_up: return "catching_up";
    case PeerStage::leaving: return "leaving";
    case PeerStage::damaged: return "damaged";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(ReplicaStage value) noexcept {
  switch (value) {
    case ReplicaStage::member: return "member";
    case ReplicaStage::joining: return "joining";
    case ReplicaStage::leaving: return "leaving";
  }
  return unknown_word;
}

constexpr std::string_view enum_word(BridgeState value) noexcept { return peerq::name_of(value); }
constexpr std::string_view enum_word(FailureCause value) noexcept { return peerq::name_of(value); }

/// The words of the enumerators from `first` on. Their values must have no gaps.
template <class Enum>
std::vector<std::string> enum_words(Enum first = {}) {
  std::vector<std::string> words;
  for (auto value = static_cast<unsigned>(first);; ++value) {
    const std::string_view word = enum_word(static_cast<Enum>(value));
    if (word == unknown_word) return words;
    words.emplace_back(word);
  }
}

/// The enumerator that has exactly this word.
template <class Enum>
constexpr std::optional<Enum> enum_of_word(std::string_view wanted) noexcept {
  for (unsigned value = 0;; ++value) {
    const std::string_view word = enum_word(static_cast<Enum>(value));
    if (word == unknown_word) return std::nullopt;
    if (word == wanted) return static_cast<Enum>(value);
  }
}

/// Joins words as in "sync, interval or memory".
inline std::string one_of_words(const std::vector<std::string>& words) {
  std::string text;
  for (const std::string& word : words) {
    if (!text.empty()) text += &word == &words.back() ? " or " : ", ";
    text += word;
  }
  return text;
}

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
