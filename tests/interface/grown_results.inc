// A result struct that has got new fields is bound like a tuple. That must not change what a binding refers
// to, or make another library prefer its conversion of tuples to a program's own.

#include <fmt/chrono.h>
#include <fmt/ranges.h>

#include <catch2/catch_tostring.hpp>
#include <nlohmann/json.hpp>
#include <type_traits>

#include "peerq/backup.hpp"

void bind(peerq::Inspection& found, const peerq::Inspection& constant) {
  auto& [a, b, id, d, e, f, g, h, i, j] = found;
  const auto& [k, l, constant_id, n, o, p, q, r, s, t] = constant;
  auto [u, v, moved_id, w, x, y, z, y2, z2, damages] = std::move(found);
  static_assert(std::is_same_v<decltype(id), std::string> && std::is_same_v<decltype(moved_id), std::string>);
  static_assert(std::is_same_v<decltype(constant_id), const std::string>);
  static_assert(std::is_same_v<decltype(damages), std::vector<peerq::DamagedPlace>>);
}

/// Binds the first released fields to their values, and writes through a binding.
constexpr bool binds_in_order() {
  peerq::QueueStatistics of{.ready = 1, .delayed = 2, .redriven = 3, .at_rate_limit = true, .duplicates = 4};
  auto& [ready, delayed, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, redriven, u, v, w, x, is_limited,
         missing] = of;
  ready += 10;
  return of.ready == 11 && delayed == 2 && redriven == 3 && is_limited && &missing == &of.missing_shards;
}
static_assert(binds_in_order());

// With this formatter, fmt can format every field of `QueueStatistics`.
template <>
struct fmt::formatter<std::optional<peerq::Milliseconds>> : fmt::formatter<bool> {
  auto format(const std::optional<peerq::Milliseconds>& age, auto& context) const {
    return fmt::formatter<bool>::format(age.has_value(), context);
  }
};

template <class Char>
struct fmt::formatter<peerq::QueueStatistics, Char> : fmt::formatter<std::uint64_t, Char> {
  auto format(const peerq::QueueStatistics& of, auto& context) const {
    return fmt::formatter<std::uint64_t, Char>::format(of.ready, context);
  }
};

template <>
struct fmt::formatter<peerq::MessageSummary> : fmt::formatter<std::string> {
  auto format(const peerq::MessageSummary& of, auto& context) const {
    return fmt::formatter<std::string>::format(of.body, context);
  }
};

namespace peerq {
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(QueueStatistics, ready, delayed)
std::ostream& operator<<(std::ostream& out, const Inspection& of) { return out << of.format; }
}  // namespace peerq

template <>
struct nlohmann::adl_serializer<peerq::MessageSummary> {
  static void to_json(json& out, const peerq::MessageSummary& of) { out = of.body; }
};

template <>
struct Catch::StringMaker<peerq::QueueStatistics> {
  static std::string convert(const peerq::QueueStatistics& of) { return std::to_string(of.ready); }
};

std::string convert(const peerq::QueueStatistics& counters, const peerq::MessageSummary& message,
                    const peerq::Inspection& found) {
  const nlohmann::json both{counters, message};
  return fmt::format("{} {}", both.at(0).get<peerq::QueueStatistics>(), message) +
         Catch::Detail::stringify(counters) + Catch::Detail::stringify(found);
}
