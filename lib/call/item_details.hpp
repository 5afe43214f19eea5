#pragma once
// The reply to an item has only an error code. If some parts of a split batch fail, the request succeeds, and
// the otherwise unused detail of its result has one line for each item. Older clients ignore it.

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

namespace peerq::node {

inline std::string join_item_details(const std::vector<std::string>& details) {
  std::string lines;
  for (const std::string& detail : details) {
    for (const char letter : detail) lines += letter == '\n' ? ' ' : letter;
    lines += '\n';
  }
  return lines;
}

/// Removes the next item's detail from `lines` and returns it. It is empty if no line is left.
inline std::string_view take_item_detail(std::string_view& lines) {
  const std::string_view detail = lines.substr(0, lines.find('\n'));
  lines.remove_prefix(std::min(lines.size(), detail.size() + 1));
  return detail;
}

}  // namespace peerq::node
