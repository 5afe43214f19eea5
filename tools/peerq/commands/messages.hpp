#pragma once
// How the commands that do not receive a message show it.

#include "tools/peerq/tool.hpp"

namespace peerq::tool {

struct SummaryFormat {
  /// Adds the log entry as of which the message was read.
  bool stale = false;
  /// Leaves only the sender's attributes in `attributes`, and gives what peerq has added keys of its own.
  bool split_attributes = false;
};

Json summary_as_json(const MessageSummary& message, SummaryFormat format);

/// How often the message was received; for a dead letter, in the queue where it failed.
std::uint32_t receives_to_show(const MessageSummary& message);

/// Printable text of about `size` bytes at most, cut between characters. An empty text becomes `-`.
std::string table_excerpt(std::string_view text, std::size_t size);

}  // namespace peerq::tool
