#pragma once
// The demo's application logic, which is the same for embedded and remote queues.

#include <chrono>
#include <peerq/peerq.hpp>

#include "workspace.hpp"

namespace demo {

peerq::QueueDeclaration queue_options();

/// Sends the records that are not yet acknowledged, spread over at least `time`. Returns the longest gap
/// between acknowledgements.
std::chrono::milliseconds send_records(const peerq::Queue& queue, const Workspace& workspace,
                                       std::chrono::milliseconds time = {});

/// Starts a consumer that hashes records until it is stopped.
peerq::Consumer start_processing(const peerq::Queue& queue, const Workspace& workspace);
/// Waits until the queue is empty, stops the consumer and journals the dead letters. Call it after the last
/// send.
void finish_processing(peerq::Consumer& consumer, const peerq::Queue& queue, const peerq::Queue& dead,
                       const Workspace& workspace);
/// Like `finish_processing`, when the consumers run in other processes.
void await_processing(const peerq::Queue& queue, const peerq::Queue& dead, const Workspace& workspace);

}  // namespace demo
