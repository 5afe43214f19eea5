#pragma once
// The parameters of a queue as command line options, and as the tool prints them.

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "peerq/base/queue_option_table.hpp"
#include "peerq/base/queue_options.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

/// The parameters that were given, to be applied to the defaults or to a queue's current options.
struct Edits {
  std::vector<std::function<void(QueueOptions&)>> named;
  /// Like any defaults, those of SQS apply only to a new queue.
  bool has_sqs_defaults = false;
};
using ParameterWarning = std::function<void(const std::string&)>;

/// Adds an option for each parameter. Those that are fixed at creation, and the defaults in the help, are
/// added only if the command `creates` a queue. `warning` is told about values that are not used as given.
std::shared_ptr<Edits> add_parameters(CLI::App& command, bool creates, const ParameterWarning& warning);

/// Adds the options that a topic has.
std::shared_ptr<Edits> add_topic_parameters(CLI::App& command);

QueueOptions edited(QueueOptions options, const Edits& edits);
/// The options of a queue that the command creates.
QueueOptions options_of_new_queue(QueueOptions defaults, const Edits& edits);

/// "shared" or "spread"; null for an `interval` or `memory` queue, which only its home stores.
Json placement_of(const QueueOptions& options);

/// All parameters, named as their options with `_` for `-`. Durations are in milliseconds.
Json parameters_of(const QueueOptions& options);

/// Such as `--retry-base`.
std::string flag_of(const detail::QueueOption& option);

}  // namespace peerq::tool
