#pragma once
// Shared by the commands that create and show topics. The tool reads a topic's options as those of a queue,
// since they have the same names and values.

#include <vector>

#include "peerq/detail/declaration_support.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

/// The options of a queue that would be stored like the topic.
QueueOptions options_like(const TopicDescription& topic);
/// Names every option, so that declaring a topic that has others fails.
TopicOptions topic_options_of(const QueueOptions& options);

/// Prints a row for each topic.
void print_topics(const Common& common, const std::vector<TopicDescription>& topics);

}  // namespace peerq::tool
