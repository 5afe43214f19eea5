#pragma once
// Lets a long command stop at a point of its choice, and report what it has done.

namespace peerq::tool {

/// Makes the signal end the process. The kernel skips a default action for process 1, as in a container, so
/// that process exits with 128 plus the signal's number instead. A signal handler may call it.
void use_default_action(int signal) noexcept;
/// Calls `use_default_action` for SIGINT and SIGTERM, unless they are ignored.
void let_interrupts_end_process() noexcept;

/// From now on, the first SIGINT or SIGTERM only sets `was_interrupted`. A second one ends the process.
void catch_interrupts();
/// Lets the first signal end the process again, as it should while a question waits for its answer.
void stop_catching_interrupts();
bool was_interrupted();

}  // namespace peerq::tool
