// What the tool does only on a terminal.

#include <unistd.h>

#include <iostream>

#include "tool.hpp"

namespace peerq::tool {

bool asks_for_confirmation(const Common& common) {
  return !common.yes && ::isatty(STDIN_FILENO) == 1 && ::isatty(STDERR_FILENO) == 1;
}

void confirm(const Common& common, std::string_view question) {
  if (!asks_for_confirmation(common)) return;
  std::cerr << printable(question) << " [y/N] " << std::flush;
  std::string answer;
  if (!std::getline(std::cin, answer)) std::cerr << '\n';
  answer = CLI::detail::to_lower(CLI::detail::trim_copy(answer));
  if (answer != "y" && answer != "yes")
    throw Failure{.error = {errc::cancelled, "not confirmed; nothing was changed"}, .detail_only = true};
}

}  // namespace peerq::tool
