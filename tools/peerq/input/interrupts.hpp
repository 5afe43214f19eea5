#pragma once
// Lets a long command stop at a point of its choice, and report what it has done.

namespace peerq::tool {

/// From now on, the first SIGINT or SIGTERM only sets `was_interrupted`. A second one ends the process.
void catch_interrupts();
/// Lets the first signal end the process again, as it should while a question waits for its answer.
void stop_catching_interrupts();
bool was_interrupted();

}  // namespace peerq::tool
