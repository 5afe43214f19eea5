// Prints results to standard output, as tables or as JSON.

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <iostream>

#include "peerq/base/encoding.hpp"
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

/// Whether a character that begins with this byte may need an escape: in JSON, or as a control of Unicode.
constexpr auto may_need_escape = [] {
  std::array<bool, 256> table{};
  for (std::size_t byte = 0; byte < table.size(); ++byte)
    table[byte] = byte < 0x20 || byte == '"' || byte == '\\' || byte == 0x7f || byte == 0xc2 || byte == 0xe2;
  return table;
}();

/// JSON itself leaves DEL and the controls of Unicode as they are. `printable` escapes the latter as JSON
/// does.
void append_json_string(std::string& out, std::string_view utf8) {
  constexpr std::string_view short_escapes = "\"\\\n\t\r\b\f";
  constexpr std::string_view their_letters = "\"\\ntrbf";
  out += '"';
  for (;;) {
    const auto special =
        std::find_if(utf8.begin(), utf8.end(), [](unsigned char c) { return may_need_escape[c]; });
    const auto plain = static_cast<std::size_t>(special - utf8.begin());
    out.append(utf8.data(), plain);
    utf8.remove_prefix(plain);
    if (utf8.empty()) break;
    const auto byte = static_cast<unsigned char>(utf8.front());
    const std::size_t length = byte < 0x80 ? 1 : detail::first_character(utf8).length;
    if (byte >= 0x80) {
      out += printable(utf8.substr(0, length));
    } else if (const auto at = std::ranges::find(short_escapes, utf8.front()); at != short_escapes.end()) {
      out += '\\';
      out += their_letters[static_cast<std::size_t>(at - short_escapes.begin())];
    } else {
      out += fmt::format("\\u{:04x}", byte);
    }
    utf8.remove_prefix(length);
  }
  out += '"';
}

void append_json_text(std::string& out, const std::string& text) {
  if (detail::is_utf8(text)) return append_json_string(out, text);
  const std::string replaced = Json(text).dump(-1, ' ', false, Json::error_handler_t::replace);
  append_json_string(out, Json::parse(replaced).get_ref<const std::string&>());
}

/// Like `dump`, which is several times slower for the bodies of messages.
void append_json(std::string& out, const Json& value) {
  if (value.is_string()) return append_json_text(out, value.get_ref<const std::string&>());
  if (!value.is_structured() || value.empty()) {
    out += value.dump();
    return;
  }
  out += value.is_object() ? '{' : '[';
  for (auto item = value.begin(); item != value.end(); ++item) {
    if (value.is_object()) {
      append_json_text(out, item.key());
      out += ':';
    }
    append_json(out, *item);
    out += ',';
  }
  out.back() = value.is_object() ? '}' : ']';
}

}  // namespace

std::string json_text(const Json& value) {
  std::string text;
  append_json(text, value);
  return text;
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
