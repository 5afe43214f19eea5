// Help texts.

#include "tool.hpp"

namespace peerq::tool {

CLI::App* examples(CLI::App* command, std::initializer_list<std::string_view> lines) {
  std::string text = "Examples:";
  for (const std::string_view line : lines) text.append("\n  ").append(line);
  return command->footer(text);
}

}  // namespace peerq::tool
