#pragma once
// The child process of the transport suite: it connects, sends frames or messages, and prints the measured
// speed. The cluster suite starts its processes in the same way.

#include <string>
#include <vector>

#include "benchmarks/support/exchange.hpp"
#include "peerq/queue.hpp"

namespace peerq::bench {

/// Runs `arguments` in this process: what to do and what that takes (transport_peer.cpp). The exit status; 2
/// for something unknown.
int run_peer(const std::vector<std::string>& arguments);

/// Starts another process that runs them. **Errors** throws CannotMeasure.
Pace run_in_peer(std::vector<std::string> arguments);

/// Arguments that stand for an exchange.
std::vector<std::string> words_of(const Exchange& exchange);

// What clients do, and the serving process itself: names of loads as the suite local has them.
inline constexpr const char* sends_load = "send/durable/1KiB/outstanding=256";
inline constexpr const char* lifecycle_load = "lifecycle/durable/1KiB/batch=32";
/// One after the other.
inline constexpr const char* single_sends_load = "send/memory/1KiB/outstanding=1";

/// `messages` is a multiple of 32.
Pace put_load(const std::string& load, const Queue& queue, std::uint64_t messages);

}  // namespace peerq::bench
