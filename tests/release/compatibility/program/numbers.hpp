#pragma once
// Several processes send and receive numbers through one FIFO queue, and leave a history for the upgrade soak
// to check. They are controlled by empty files in the working directory. Every failed call throws.

#include <cstdint>
#include <peerq/peerq.hpp>

namespace compatibility::numbers {

inline constexpr const char* queue_name = "numbers";
/// A number's group is its remainder. Each group gets its numbers in ascending order.
inline constexpr std::uint64_t groups = 1'000;
/// The producers take turns in the sequence of numbers, so that each group has only one of them.
inline constexpr std::uint64_t producers = 2;
static_assert(groups % producers == 0);

/// The consumers append each number to this file while they hold its lease.
inline constexpr const char* history_file = "delivered";
/// The files that end a phase, in the order of their creation.
inline constexpr const char* spreading_file = "spreading";
inline constexpr const char* full_speed_file = "full_speed";
inline constexpr const char* stop_producers_file = "stop_producers";
inline constexpr const char* stop_consumers_file = "stop_consumers";

/// Creates the queue with default options, and sends the numbers below `count`.
void fill(peerq::QueueService& service, std::uint64_t count);
/// Sends from `first` on, singly and in batches, and repeats some sends a second later. Its last line is
/// "end N calls N before_ms N longest_ms N": the next number, and the longest send before and after
/// `spreading_file` appeared.
void produce(peerq::QueueService& service, std::uint64_t first);
/// Takes only a few messages, and holds their leases for a while, until `full_speed_file` appears.
void consume(peerq::QueueService& service);

}  // namespace compatibility::numbers
