#pragma once
// Commands that are made and compared by their layouts, so that a new command or field needs no new sample.

#include <functional>
#include <string>
#include <vector>

#include "peerq/engine/commands/command.hpp"

namespace peerq::test {

/// What a command says, independent of the memory that it points to.
struct CommandValues {
  explicit CommandValues(const engine::CommandBody& body);

  /// The name of the command's type, and all fields but the options of a queue.
  std::string text;
  std::vector<QueueOptions> options;

  friend bool operator==(const CommandValues&, const CommandValues&) = default;
};

struct CommandVariant {
  engine::CommandBody body;
  /// Each owns what one view of `body` points to. Calling it overwrites that.
  std::vector<std::function<void()>> buffers;
};

/// Every command with its defaults, and with each field set in turn; an enum takes each of its values. All
/// this is done once with empty lists, and once with one item in each list.
std::vector<CommandVariant> command_variants();

}  // namespace peerq::test
