#pragma once
// The demo's fixed settings, including which records fail on purpose.

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>

namespace demo {

inline constexpr const char* queue_name = "files";
inline constexpr const char* dead_letter_queue_name = "files.dead";

inline constexpr std::size_t producers = 3;
inline constexpr std::uint32_t consumers = 16;
inline constexpr std::size_t batch_size = 50;
/// At this depth, sends block until consumers make room.
inline constexpr std::uint64_t queue_capacity = 2'000;
inline constexpr std::chrono::milliseconds send_timeout = std::chrono::minutes(5);
/// How long a killed worker's messages stay invisible.
inline constexpr std::chrono::milliseconds visibility_timeout = std::chrono::seconds(2);
inline constexpr std::uint32_t attempts_max = 5;
inline constexpr std::chrono::milliseconds retry_delay = std::chrono::milliseconds(20);

/// The cluster scenario spreads its sends over this time, so that membership changes happen under load.
inline constexpr std::chrono::milliseconds sending_time = std::chrono::seconds(20);
inline constexpr std::size_t initial_peers = 3;
/// Its queue has a shard for each partition, so that four peers store three replicas each.
inline constexpr std::uint32_t cluster_partitions = 4;

/// peerq logs a warning for each of these records, and the demo hides none of its log, so they are few. With
/// the default options, the second one is in the queue when its owner is killed.
inline constexpr std::array<std::uint32_t, 2> always_failing{7, 9'000};
inline constexpr std::uint32_t fails_once_every = 50;

constexpr bool fails_always(std::uint32_t record) { return std::ranges::contains(always_failing, record); }
constexpr bool fails_once(std::uint32_t record) { return record % fails_once_every == 3; }

}  // namespace demo
