#pragma once
// Situations whose rules change with entry version 9. An older entry must keep its meaning, so the golden
// logs of the fourth release contain them under the old rules, and those of the fifth under the new ones. The
// upgrade soak repeats them while versions are mixed. They need the API of the fourth release. Both functions
// throw when a call fails.

#include <peerq/peerq.hpp>
#include <string>

namespace compatibility {

/// Goes through the situations in new queues whose names begin with `prefix`. A cluster that does not
/// support topics yet gets only those that need neither topics nor unique messages.
void exercise_corrected_rules(peerq::QueueService& service, const std::string& prefix);

/// Prints what has become of the messages, without the ids and times that differ from run to run.
void print_rule_outcomes(peerq::QueueService& service, const std::string& prefix);

}  // namespace compatibility
