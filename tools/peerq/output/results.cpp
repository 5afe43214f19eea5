// Prints results to standard output, as tables or as JSON.

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <iostream>

#include "peerq/base/encoding.hpp"
#include "peerq/detail/unicode_controls.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

namespace {

std::string cell_text(const Json& value) {
  return printable(value.is_string() ? value.get<std::string>() : json_text(value));
}

/// The columns that `text` takes on a terminal, which fmt reveals by how much it pads.
std::size_t cell_width(const std::string& text) {
  const std::size_t padding = fmt::formatted_size("{:<{}}", text, text.size()) - text.size();
  return text.size() - padding;
}

}  // namespace

/// JSON itself leaves DEL and the controls of Unicode as they are.
std::string json_text(const Json& value) {
  std::string text = value.dump(-1, ' ', false, Json::error_handler_t::replace);
  std::string escaped;
  std::size_t copied = 0;
  for (std::size_t at = 0;;) {
    // JSON text has no NUL that would end the search early.
    at += std::strcspn(text.c_str() + at, detail::first_bytes_of_del_and_unicode_controls);
    if (at == text.size()) break;
    const auto [code, length] = detail::first_character(std::string_view(text).substr(at));
    if (code == 0x7f || detail::is_unicode_control(code)) {
      escaped.append(text, copied, at - copied);
      escaped += fmt::format("\\u{:04x}", static_cast<std::uint32_t>(code));
      copied = at + length;
    }
    at += length;
  }
  if (copied == 0) return text;
  escaped.append(text, copied);
  return escaped;
}

std::string body_for_output(std::string_view body) {
  static const bool is_terminal = ::isatty(STDOUT_FILENO) == 1;
  if (!is_terminal) return std::string(body);
  std::string out;
  for (std::size_t end = 0; (end = body.find_first_of("\n\t")) != std::string_view::npos;) {
    out += printable(body.substr(0, end)) + body[end];
    body.remove_prefix(end + 1);
  }
  return out + printable(body);
}

void print(const Common& common, const std::vector<Json>& rows) {
  if (common.json) {
    for (const Json& row : rows) std::cout << json_text(row) << '\n';
    return;
  }
  if (rows.empty()) return;
  std::vector<std::vector<std::string>> cells(1);
  for (const auto& [name, value] : rows.front().items()) cells[0].push_back(printable(name));
  for (const Json& row : rows) {
    auto& line = cells.emplace_back();
    for (const Json& value : row) line.push_back(cell_text(value));
  }
  std::vector<std::size_t> widths;
  for (const auto& line : cells) {
    widths.resize(std::max(widths.size(), line.size()));
    for (std::size_t i = 0; i + 1 < line.size(); ++i) widths[i] = std::max(widths[i], cell_width(line[i]));
  }
  for (const auto& line : cells) {
    for (std::size_t i = 0; i + 1 < line.size(); ++i)
      std::cout << fmt::format("{:<{}}  ", line[i], widths[i]);
    std::cout << line.back() << '\n';
  }
}

void print(const Common& common, const Json& one) {
  if (common.json) {
    std::cout << json_text(one) << '\n';
    return;
  }
  std::size_t width = 0;
  for (const auto& [name, value] : one.items()) width = std::max(width, cell_width(printable(name)));
  for (const auto& [name, value] : one.items())
    std::cout << fmt::format("{:<{}}  {}\n", printable(name), width, cell_text(value));
}

void say(const Common& common, std::string_view text) {
  if (common.json) return;
  for (std::size_t end = 0; (end = text.find('\n')) != std::string_view::npos; text.remove_prefix(end + 1))
    std::cout << printable(text.substr(0, end)) << '\n';
  std::cout << printable(text) << '\n';
}

void say(const Common& common, std::string_view text, const Json& same) {
  if (common.json) print(common, same);
  say(common, text);
}

std::string text_of(std::chrono::system_clock::time_point time) { return detail::rfc3339_text(time); }

}  // namespace peerq::tool
