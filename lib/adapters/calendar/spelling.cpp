#include "adapters/calendar/spelling.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <array>
#include <optional>
#include <sstream>
#include <utility>
#include <vector>

#include "peerq/base/input.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::calendar {

namespace {

/// `text` is a duration. A unit alone means one of it.
std::optional<std::string> standard_interval(const std::string& text) {
  auto interval = detail::input::read_duration(text);
  if (!interval && text.find_first_of("0123456789") == text.npos)
    interval = detail::input::read_duration("1" + text);
  if (!interval || *interval < limits::schedule_interval_min || *interval > limits::schedule_interval_max)
    return std::nullopt;
  constexpr std::array<std::pair<std::int64_t, char>, 4> units{
      {{86'400'000, 'd'}, {3'600'000, 'h'}, {60'000, 'm'}, {1'000, 's'}}};
  for (const auto& [length, letter] : units) {
    if (interval->count() % length == 0) return fmt::format("every {}{}", interval->count() / length, letter);
  }
  return std::nullopt;
}

std::optional<std::string> standard_macro(std::string_view word) {
  if (word == "midnight") return "@daily";
  if (word == "annually") return "@yearly";
  for (const std::string_view known : {"hourly", "daily", "weekly", "monthly", "yearly"}) {
    if (word == known) return fmt::format("@{}", word);
  }
  return std::nullopt;
}

/// Cuts the names of months and weekdays to three letters.
std::string with_short_names(std::string field) {
  constexpr std::string_view letters = "abcdefghijklmnopqrstuvwxyz";
  constexpr std::string_view names =
      " january february march april june july august september october november december"
      " monday tuesday wednesday thursday friday saturday sunday";
  for (std::size_t at = 0; (at = field.find_first_of(letters, at)) != field.npos;) {
    const std::string word = field.substr(at, field.find_first_not_of(letters, at) - at);
    const bool is_name = word.size() > 3 && names.contains(" " + word);
    if (is_name) field.erase(at + 3, word.size() - 3);
    at += is_name ? 3 : word.size();
  }
  return field;
}

/// `a/n` steps from `a` to the field's `last` value.
std::string with_full_ranges(std::string field, unsigned last) {
  for (std::size_t slash = 0; (slash = field.find('/', slash)) != field.npos; ++slash) {
    const std::size_t begin = field.rfind(',', slash) + 1;
    const std::string start = field.substr(begin, slash - begin);
    if (start.empty() || start.find_first_of("*-/") != start.npos) continue;
    const std::string end = fmt::format("-{}", last);
    field.insert(slash, end);
    slash += end.size();
  }
  return field;
}

std::optional<std::string> standard_cron(const std::string& text) {
  constexpr std::array<unsigned, 5> last_values{59, 23, 31, 12, 6};
  std::vector<std::string> fields;
  std::istringstream words(text);
  for (std::string word; words >> word;) {
    if (!fields.empty() && (fields.back().ends_with(',') || word.starts_with(',')))
      fields.back() += word;
    else
      fields.push_back(word);
  }
  if (fields.size() != last_values.size()) return std::nullopt;
  for (std::size_t i = 0; i < fields.size(); ++i) {
    const bool is_any_day = fields[i] == "?" && (i == 2 || i == 4);
    fields[i] = is_any_day ? "*" : with_full_ranges(with_short_names(fields[i]), last_values[i]);
  }
  return fmt::format("{}", fmt::join(fields, " "));
}

}  // namespace

std::string standard_specification(std::string_view text) {
  if (text.size() > limits::schedule_specification_size_max) return std::string(text);
  const std::string clean = detail::input::folded(text);
  const std::string bare = clean.substr(clean.starts_with('@') ? 1 : 0);
  if (bare.starts_with("every ")) return standard_interval(bare.substr(6)).value_or(std::string(text));
  auto standard = standard_macro(bare);
  if (!standard) standard = standard_cron(clean);
  // The calendar then refuses an unsuitable duration as an interval, and not as a cron expression.
  if (!standard && detail::input::read_duration(clean))
    standard = standard_interval(clean).value_or("every " + clean);
  return standard.value_or(std::string(text));
}

}  // namespace peerq::calendar
