// Reads points in time, weekdays and delivery windows.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <sstream>
#include <utility>

#include "peerq/base/input.hpp"
#include "peerq/detail/parameters.hpp"

namespace peerq::detail::input {

namespace {

constexpr std::array<std::string_view, 7> weekday_names{"monday", "tuesday",  "wednesday", "thursday",
                                                        "friday", "saturday", "sunday"};

/// Reads a text from left to right. After a mismatch it stays failed.
class TimeScanner {
 public:
  explicit TimeScanner(std::string_view text) : rest_(text) {}

  bool skip(std::string_view word) {
    if (!rest_.starts_with(word)) return false;
    rest_.remove_prefix(word.size());
    return true;
  }
  void skip_spaces() { rest_.remove_prefix(std::min(rest_.find_first_not_of(' '), rest_.size())); }
  void require(bool condition) { failed_ = failed_ || !condition; }
  std::string_view digits(std::size_t most) {
    const auto found = rest_.substr(0, std::min(rest_.find_first_not_of("0123456789"), most));
    rest_.remove_prefix(found.size());
    return found;
  }
  /// A number of `fewest` to `most` digits that is at most `max`.
  int number(std::size_t fewest, std::size_t most, int max) {
    const std::string_view found = digits(most);
    int value = 0;
    for (const char digit : found) value = value * 10 + (digit - '0');
    require(found.size() >= fewest && value <= max);
    return value;
  }
  bool failed() const { return failed_; }
  std::string_view rest() const { return rest_; }

 private:
  std::string_view rest_;
  bool failed_ = false;
};

/// Rounded up, so that nothing happens before the given time.
Milliseconds scan_second_fraction(TimeScanner& in) {
  if (!in.skip(".") && !in.skip(",")) return {};
  std::string digits(in.digits(std::string_view::npos));
  in.require(!digits.empty());
  const bool finer = digits.find_first_not_of('0', 3) != std::string::npos;
  digits.resize(3, '0');
  return Milliseconds(std::stoi(digits) + (finer ? 1 : 0));
}

std::chrono::minutes scan_utc_offset(TimeScanner& in) {
  if ((in.skip("z") || in.skip("utc") || in.skip("gmt")) && in.rest().empty()) return {};
  const bool west = in.skip("-");
  in.require(west || in.skip("+"));
  int minutes = in.number(2, 2, 23) * 60;
  if (in.skip(":") || !in.rest().empty()) minutes += in.number(2, 2, 59);
  return std::chrono::minutes(west ? -minutes : minutes);
}

/// `9:00`, `09:00`, `9am` or `5:30 pm`; `24:00` is midnight.
std::chrono::minutes scan_time_of_day(TimeScanner& in) {
  in.skip_spaces();
  int hour = in.number(1, 2, 24);
  const bool has_minutes = in.skip(":");
  const int minute = has_minutes ? in.number(1, 2, hour == 24 ? 0 : 59) : 0;
  if (has_minutes) in.skip(":00");
  in.skip_spaces();
  const std::string_view rest = in.rest();
  const bool word_ends = rest.size() <= 2 || rest[2] < 'a' || rest[2] > 'z';  // not America/Lima
  if (word_ends && (in.skip("am") || in.skip("pm"))) {
    in.require(hour >= 1 && hour <= 12);
    hour = hour % 12 + (rest[0] == 'p' ? 12 : 0);
    in.skip_spaces();
  } else {
    in.require(has_minutes);
  }
  return std::chrono::minutes(hour % 24 * 60 + minute);
}

/// Monday is 0. Two letters are enough to name a day.
std::optional<unsigned> weekday_index(std::string_view name) {
  if (name.ends_with("days")) name.remove_suffix(1);
  for (unsigned day = 0; day < weekday_names.size(); ++day) {
    if (name.size() >= 2 && weekday_names[day].starts_with(name)) return day;
  }
  return std::nullopt;
}

/// The bits of one day, one range or one collective word; 0 if `item` is none of these.
unsigned weekday_bits(std::string_view item) {
  if (item == "weekdays") return 0x1F;
  if (item == "weekend" || item == "weekends") return 0x60;
  if (item == "daily" || item == "all") return 0x7F;
  const std::size_t dash = item.find('-');
  const auto first = weekday_index(item.substr(0, dash));
  const auto last = dash == item.npos ? first : weekday_index(item.substr(dash + 1));
  if (!first || !last) return 0;
  unsigned bits = 1U << *last;
  for (unsigned day = *first; day != *last; day = (day + 1) % 7) bits |= 1U << day;
  return bits;
}

/// Folded, with every way to write a range replaced by a hyphen without spaces.
std::string with_plain_ranges(std::string_view text) {
  std::string out = folded(text);
  for (const std::string_view form : {"\xE2\x80\x93", " to ", "..", " -", "- "}) {
    for (std::size_t at = 0; (at = out.find(form)) != out.npos;) out.replace(at, form.size(), "-");
  }
  return out;
}

/// The spelling that `word`, a part of the folded `text`, has in `text`.
std::string original_spelling(std::string_view text, const std::string& word) {
  for (std::size_t at = 0; at + word.size() <= text.size(); ++at) {
    if (folded(text.substr(at, word.size())) == word) return std::string(text.substr(at, word.size()));
  }
  return word;
}

}  // namespace

Result<Milliseconds> read_time(std::string_view text) {
  using namespace std::chrono;
  const std::string clean = folded(text);
  TimeScanner in(clean);
  const year the_year(in.number(4, 4, 9'999));
  in.require(in.skip("-"));
  const month the_month(static_cast<unsigned>(in.number(1, 2, 99)));
  in.require(in.skip("-"));
  const year_month_day date(the_year, the_month, day(static_cast<unsigned>(in.number(1, 2, 99))));
  if (!in.failed() && !date.ok()) return unreadable(text, "is not a day of the calendar (year-month-day)");
  if (!in.failed() && in.rest().empty())
    return unreadable(text, fmt::format("needs a time of day and a zone, as in {}T09:00:00Z", clean));
  in.require(in.skip("t") || in.skip(" "));
  in.skip_spaces();
  Milliseconds time = hours(in.number(1, 2, 23));
  in.require(in.skip(":"));
  time += minutes(in.number(2, 2, 59));
  if (in.skip(":")) {
    time += seconds(in.number(2, 2, 60));
    time += scan_second_fraction(in);
  }
  in.skip_spaces();
  if (!in.failed() && in.rest().empty())
    return unreadable(text, "needs a zone: add Z for UTC, or an offset such as +01:00");
  time -= scan_utc_offset(in);
  if (in.failed() || !in.rest().empty())
    return unreadable(text, "is not a time such as 2030-01-31T09:00:00Z or 2030-01-31 10:00+01:00");
  time += sys_days(date).time_since_epoch();
  // The system clock counts nanoseconds, and overflows in 2262.
  if (time < Milliseconds(0) || the_year > year(2'261))
    return unreadable(text, "must be in the years 1970 to 2261");
  return time;
}

Result<std::uint8_t> read_weekdays(std::string_view text) {
  std::string clean = with_plain_ranges(text);
  std::replace(clean.begin(), clean.end(), ',', ' ');
  std::istringstream items(clean);
  unsigned days = 0;
  bool known = true;
  for (std::string item; known && items >> item;) {
    known = weekday_bits(item) != 0;
    days |= weekday_bits(item);
  }
  if (!known || days == 0) return unreadable(text, "is not a list of weekdays such as mon-fri or sat,sun");
  return static_cast<std::uint8_t>(days);
}

Result<DeliveryWindow> read_window(std::string_view text) {
  const std::string clean = with_plain_ranges(text);
  // The times begin at the first word that starts with a digit. Days and a zone may stand on either side.
  std::size_t times = clean.find_first_of("0123456789");
  while (times != clean.npos && times != 0 && clean[times - 1] != ' ')
    times = clean.find_first_of("0123456789", times + 1);
  times = std::min(times, clean.size());
  TimeScanner in(std::string_view(clean).substr(times));
  DeliveryWindow window;
  window.from = scan_time_of_day(in);
  in.require(in.skip("-"));
  window.to = scan_time_of_day(in);
  if (in.failed())
    return unreadable(text, "is not a window such as 09:00-17:00 or '22:00-06:00 Europe/Berlin mon-fri'");
  std::istringstream words{clean.substr(0, times) + std::string(in.rest())};
  std::string zone;
  std::string days;
  for (std::string word; words >> word;) {
    // No zone has a comma in its name, or begins with the name of a day.
    const std::string start = word.substr(0, word.find('-'));
    if (zone.empty() && !word.contains(',') && weekday_bits(start) == 0)
      zone = word;
    else
      days += (days.empty() ? "" : " ") + word;
  }
  if (!zone.empty()) window.zone = original_spelling(text, zone);
  if (days.empty()) return window;
  const auto bits = read_weekdays(days);
  if (!bits) return bits.error();
  window.days = *bits;
  return window;
}

std::string window_text(const DeliveryWindow& window) {
  const auto from = window.from.count();
  const auto to = window.to.count();
  std::string out =
      fmt::format("{:02}:{:02}-{:02}:{:02} {}", from / 60, from % 60, to / 60 % 24, to % 60, window.zone);
  if (window.days == DeliveryWindow().days) return out;
  char before = ' ';
  for (std::size_t day = 0; day < weekday_names.size(); ++day) {
    if ((window.days >> day & 1U) == 0) continue;
    out += std::exchange(before, ',');
    out += weekday_names[day].substr(0, 3);
  }
  return out;
}

}  // namespace peerq::detail::input
