#include "peerq/base/input.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <span>

#include "os/parsing.hpp"

namespace peerq::detail::input {

namespace {

struct Unit {
  std::string_view names;  ///< separated by spaces
  std::uint64_t size;
};

constexpr std::array<Unit, 6> duration_units{{{"ms millisecond milliseconds", 1},
                                              {"s sec second seconds", 1'000},
                                              {"m min minute minutes", 60'000},
                                              {"h hour hours", 3'600'000},
                                              {"d day days", 86'400'000},
                                              {"w week weeks", 604'800'000}}};
constexpr std::array<Unit, 5> size_units{{{"b", 1},
                                          {"kb k kib", 1ULL << 10},
                                          {"mb m mib", 1ULL << 20},
                                          {"gb g gib", 1ULL << 30},
                                          {"tb t tib", 1ULL << 40}}};
constexpr std::array<Unit, 1> count_units{{{"k", 1'000}}};

/// Returns `bare` for an empty name and 0 for an unknown one.
std::uint64_t size_of_unit(std::span<const Unit> units, std::string_view name, std::uint64_t bare) {
  if (name.empty()) return bare;
  for (const Unit& unit : units) {
    if (fmt::format(" {} ", unit.names).contains(fmt::format(" {} ", name))) return unit.size;
  }
  return 0;
}

/// Removes the leading characters of `rest` that are in `set`, and returns them.
std::string_view take_span(std::string_view& rest, std::string_view set) {
  const std::string_view span = rest.substr(0, rest.find_first_not_of(set));
  rest.remove_prefix(span.size());
  return span;
}

bool has_digit_at(std::string_view text, std::size_t at) {
  return at < text.size() && text[at] >= '0' && text[at] <= '9';
}

/// A number as it was typed, and the word after it.
struct Quantity {
  /// Without the decimal point, which stood before the last `places` of them.
  std::string digits;
  std::size_t places = 0;
  std::string_view unit;

  /// The text has no decimal point, because `strtod` takes that from the locale.
  double value() const { return std::strtod(fmt::format("{}e-{}", digits, places).c_str(), nullptr); }
};

/// Removes a number, its unit and the spaces after them from `rest`. None if `rest` starts with no number.
std::optional<Quantity> take_quantity(std::string_view& rest) {
  Quantity out;
  out.digits = take_span(rest, "0123456789");
  if (take_span(rest, ".").size() > 1) return std::nullopt;
  const std::string_view fraction = take_span(rest, "0123456789");
  out.digits += fraction;
  out.places = fraction.size();
  if (out.digits.empty()) return std::nullopt;
  take_span(rest, " ");
  out.unit = take_span(rest, "abcdefghijklmnopqrstuvwxyz%");
  take_span(rest, " ");
  return out;
}

/// The quantity that is all of `text`.
std::optional<Quantity> only_quantity(std::string_view text) {
  auto quantity = take_quantity(text);
  return text.empty() ? quantity : std::nullopt;
}

Error not_a_value(std::string_view text, std::string_view kind) {
  if (folded(text).starts_with('-')) return unreadable(text, "must not be negative");
  return unreadable(text, fmt::format("is not {}", kind));
}

/// A quantity times its unit, computed without floating point so that large values stay exact.
struct Product {
  std::uint64_t whole = 0;
  bool exact = true;
};

Result<Product> multiply(std::string_view text, const Quantity& quantity, std::uint64_t unit) {
  const std::string digits = "0" + quantity.digits;
  const std::size_t point = digits.size() - quantity.places;
  Product out;
  std::uint64_t carry = 0;  // less than `unit`, which is at most 2^40
  for (std::size_t i = digits.size(); i > point; --i) {
    carry += static_cast<std::uint64_t>(digits[i - 1] - '0') * unit;
    out.exact = out.exact && carry % 10 == 0;
    carry /= 10;
  }
  if (std::from_chars(digits.data(), digits.data() + point, out.whole).ec != std::errc() ||
      __builtin_mul_overflow(out.whole, unit, &out.whole) ||
      __builtin_add_overflow(out.whole, carry, &out.whole))
    return unreadable(text, "is too large");
  return out;
}

/// A count, or a size, which may lose a fraction of a byte as in 1.1KB.
Result<std::uint64_t> read_whole(std::string_view text, std::span<const Unit> units, std::string_view kind) {
  const std::string clean = folded(text);
  const auto quantity = only_quantity(clean);
  const std::uint64_t unit = quantity ? size_of_unit(units, quantity->unit, 1) : 0;
  // In much of the world 1.000 is a thousand.
  if (unit == 0 || (unit == 1 && quantity->places == 3)) return not_a_value(text, kind);
  const auto product = multiply(text, *quantity, unit);
  if (!product) return product.error();
  // Nothing is rounded to 0, which often means "no limit".
  if (!product->exact && (unit < 1'024 || product->whole == 0)) return not_a_value(text, kind);
  return product->whole;
}

/// A port has at least three digits here, so that a name may end in a time of day, or in a small number.
bool ends_in_port(std::string_view name) {
  const std::size_t colon = name.find_last_not_of("0123456789");
  if (colon == name.npos || name[colon] != ':') return false;
  const std::size_t digits = name.size() - colon - 1;
  return digits >= 3 && digits <= 5;
}

}  // namespace

std::string folded(std::string_view text) {
  std::string out(os::trimmed(text, " \t\r\n"));
  std::ranges::replace_if(out, [](char c) { return c == '\t' || c == '\r' || c == '\n'; }, ' ');
  for (char& c : out) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  return out;
}

Error unreadable(std::string_view text, std::string_view problem) {
  return {errc::invalid_argument, fmt::format("'{}' {}", text, problem)};
}

bool is_none(std::string_view text) { return folded(text) == "none"; }

Result<std::uint64_t> read_number(std::string_view text, std::uint64_t min, std::uint64_t max) {
  auto number = read_whole(text, count_units, "a whole number such as 20, 1500 or 100k");
  if (!number || (*number >= min && *number <= max)) return number;
  return unreadable(text, fmt::format("must be between {} and {}", min, max));
}

Result<double> read_decimal(std::string_view text) {
  const std::string clean = folded(text);
  auto quantity = only_quantity(clean);
  if (!quantity || (!quantity->unit.empty() && quantity->unit != "%"))
    return not_a_value(text, "a number such as 2, 0.25 or 25%");
  if (quantity->unit == "%") quantity->places += 2;
  return quantity->value();
}

Result<Milliseconds> read_duration(std::string_view text, Milliseconds bare_unit) {
  constexpr std::string_view kind = "a duration such as 250ms, 30s, 1h30m or 7d (units: ms, s, m, h, d, w)";
  // Far beyond every limit, and small enough to be added to a clock that counts nanoseconds.
  constexpr std::uint64_t longest = 36'500 * 86'400'000ULL;
  const std::string clean = folded(text);
  std::string_view rest = clean;
  std::uint64_t total = 0;
  std::uint64_t previous_unit = 0;
  do {
    const auto part = take_quantity(rest);
    if (!part) return not_a_value(text, kind);
    const bool bare = part->unit.empty() && previous_unit == 0 && rest.empty();
    if (bare && part->value() == 0) return Milliseconds(0);
    if (bare && bare_unit == Milliseconds(0))
      return unreadable(text, fmt::format("needs a unit, as in {0}ms, {0}s, {0}m, {0}h or {0}d", clean));
    const auto unit =
        size_of_unit(duration_units, part->unit, bare ? static_cast<std::uint64_t>(bare_unit.count()) : 0);
    if (unit == 0) return not_a_value(text, kind);
    if (part->unit == "m" && previous_unit == 0 && rest.empty() && text.contains('M')) {
      return unreadable(text, fmt::format("is ambiguous; write {:g}m for minutes or {:g}d for months",
                                          part->value(), part->value() * 30));
    }
    // In 1m30d the m is meant as a month, and 5m5m is a slip.
    if (previous_unit != 0 && unit >= previous_unit)
      return unreadable(text, "must name each unit once, the largest first, as in 1h30m (m is minutes)");
    previous_unit = unit;
    const auto product = multiply(text, *part, unit);
    if (!product) return product.error();
    if (!product->exact) return unreadable(text, "is not a whole number of milliseconds");
    if (product->whole > longest - total) return unreadable(text, "is too long: more than 100 years");
    total += product->whole;
  } while (!rest.empty());
  return Milliseconds(static_cast<Milliseconds::rep>(total));
}

Result<std::uint64_t> read_size(std::string_view text) {
  return read_whole(text, size_units, "a size such as 512, 64KB or 1.5GB");
}

Result<double> read_rate(std::string_view text) {
  constexpr std::string_view kind = "a rate such as 10, 0.5, 100/s or 30/m";
  const std::string clean = folded(text);
  if (clean == "none" || clean == "unlimited") return 0.0;
  const std::size_t slash = clean.find('/');
  const auto quantity = only_quantity(std::string_view(clean).substr(0, slash));
  const std::uint64_t unit = quantity ? size_of_unit(count_units, quantity->unit, 1) : 0;
  if (unit == 0) return not_a_value(text, kind);
  const double events = quantity->value() * static_cast<double>(unit);
  if (slash == clean.npos) return events;
  const std::string period = folded(clean.substr(slash + 1));
  const auto length = read_duration(has_digit_at(period, 0) ? period : "1" + period);
  if (!length || *length == Milliseconds(0)) return not_a_value(text, kind);
  return events * 1'000 / static_cast<double>(length->count());
}

Result<std::uint32_t> read_whole_rate(std::string_view text) {
  const auto rate = read_rate(text);
  if (!rate) return rate.error();
  if (*rate > std::numeric_limits<std::uint32_t>::max()) return unreadable(text, "is too large");
  if (*rate != std::floor(*rate))
    return unreadable(text, "is not a whole number per second, such as 1, 50/s or 600/m");
  return static_cast<std::uint32_t>(*rate);
}

Result<std::size_t> read_word(std::string_view text, const std::vector<std::string>& words) {
  const auto joined = [](std::string word) {
    std::replace_if(word.begin(), word.end(), [](char c) { return c == '-' || c == ' '; }, '_');
    return word;
  };
  const std::string wanted = joined(folded(text));
  for (std::size_t i = 0; i < words.size(); ++i) {
    if (joined(words[i]) == wanted) return i;
  }
  return unreadable(text, fmt::format("is not one of {}", fmt::join(words, ", ")));
}

Result<std::string> read_path(std::string_view text) {
  const std::string_view first = text.substr(0, text.find('/'));
  const bool has_scheme = first.ends_with(':') && first != text;
  const bool has_port = ends_in_port(first);
  std::error_code unused;
  if ((!has_scheme && !has_port && !first.starts_with('~')) || std::filesystem::exists(text, unused))
    return std::string(text);
  constexpr std::string_view problem =
      "is an address, not a local path; to reach a server, use connect or --server";
  if (has_scheme) return unreadable(std::string(first) + "//...", problem);
  if (has_port) {
    const std::string_view without_login = first.substr(first.rfind('@') + 1);
    return unreadable(without_login, fmt::format("{}; for a path of this name, begin it with ./", problem));
  }
  if (first != "~") return unreadable(text, "names another user's home directory; write the full path");
  const char* const home = std::getenv("HOME");
  if (home == nullptr || *home == '\0')
    return unreadable(text, "needs HOME, which is not set; write the full path");
  return home + std::string(text.substr(1));
}

std::string standard_address(std::string_view text, bool uses_tls) {
  text = os::trimmed(text, " \t\r\n");
  if (text.starts_with('/')) return fmt::format("shm://{}", text);
  const std::size_t mark = text.find("://");
  std::string scheme = uses_tls ? "tls" : "tcp";
  std::string_view rest = text;
  if (mark != text.npos) {
    scheme = folded(text.substr(0, mark));
    rest.remove_prefix(mark + 3);
  } else if (const auto colon = text.rfind(':'); colon == text.npos || !has_digit_at(text, colon + 1)) {
    return std::string(text);
  }
  const bool has_port = scheme == "tcp" || scheme == "tls";
  if (!has_port && scheme != "shm" && scheme != "inproc") return std::string(text);
  if (has_port && rest.ends_with('/')) rest.remove_suffix(1);
  // The host keeps its spelling: peers compare their addresses with those that they stored.
  return fmt::format("{}://{}", scheme, rest);
}

std::string size_text(std::uint64_t bytes) {
  constexpr std::array names{"", "KB", "MB", "GB", "TB"};
  std::size_t unit = 0;
  for (; bytes != 0 && bytes % 1'024 == 0 && unit + 1 < names.size(); ++unit) bytes /= 1'024;
  return fmt::format("{}{}", bytes, names[unit]);
}

}  // namespace peerq::detail::input
