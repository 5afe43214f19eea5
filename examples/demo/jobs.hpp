#pragma once
// What the demo's application does with its queues, wherever they are: in its own process, or at a server.

#include <chrono>
#include <peerq/peerq.hpp>

#include "workspace.hpp"

namespace demo {

peerq::QueueOptions queue_options();

/// Sends what no earlier process got an acknowledgement for, in at least so much time. Returns how long
/// nobody had an acknowledgement, at most.
std::chrono::milliseconds send_records(const peerq::Queue& queue, const Workspace& workspace,
                                       std::chrono::milliseconds time = {});

/// Handlers that digest records, until the consumer is stopped.
peerq::Consumer start_processing(const peerq::Queue& queue, const Workspace& workspace);
/// When all is sent: waits until the queue is empty, and notes what was dead-lettered.
void finish_processing(peerq::Consumer& consumer, const peerq::Queue& queue, const peerq::Queue& dead,
                       const Workspace& workspace);
/// The same for who has no consumer, because others process.
void await_processing(const peerq::Queue& queue, const peerq::Queue& dead, const Workspace& workspace);

}  // namespace demo
