// Options that are repeated, or have the form KEY=VALUE.

#include "tool.hpp"

#include <fmt/format.h>

namespace peerq::tool {

CLI::Option* take_one_each(CLI::Option* option) { return option->allow_extra_args(false)->default_str(""); }

std::pair<std::string, std::string> pair_of(const std::string& text, std::string_view form) {
  const std::size_t equals = text.find('=');
  if (equals == std::string::npos) refuse_usage(fmt::format("{}, not {}", form, text));
  return {text.substr(0, equals), text.substr(equals + 1)};
}

}  // namespace peerq::tool
