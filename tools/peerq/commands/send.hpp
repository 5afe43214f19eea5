#pragma once
// Shared by the commands that describe a message: `send` and `schedule set`.

#include "tools/peerq/tool.hpp"

namespace peerq::tool {

/// The options that a sent and a scheduled message have in common.
class MessageArguments {
 public:
  /// This object must outlive the parse.
  void add_to(CLI::App& command);
  SendOptions send_options() const;

 private:
  SendOptions options_;
  unsigned priority_ = limits::priority_default;
  std::optional<std::int64_t> time_to_live_ms_;
  std::vector<std::string> attributes_;
};

/// The exact bytes of a file, or of standard input for `-`.
std::string read_message_body(const std::string& path);

}  // namespace peerq::tool
