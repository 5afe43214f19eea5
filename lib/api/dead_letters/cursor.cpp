#include "api/dead_letters/cursor.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <type_traits>
#include <utility>

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/partition.hpp"

namespace peerq::detail {
namespace {

constexpr int cursor_base = 36;
constexpr std::size_t cursor_head_numbers = 8;
constexpr std::size_t cursor_lane_numbers = 3;

void visit_cursor_numbers(auto& cursor, auto visit) {
  const auto each = [&visit](auto&... numbers) { (visit(numbers), ...); };
  each(cursor.use, cursor.queue.value, cursor.total, cursor.examined, cursor.action, cursor.done,
       cursor.failed, cursor.last_error);
  for (auto& lane : cursor.lanes) each(lane.part, lane.end.value, lane.position);
}

std::string cursor_digits(std::uint64_t number) {
  std::array<char, 16> digits{};
  return {digits.data(),
          std::to_chars(digits.data(), digits.data() + digits.size(), number, cursor_base).ptr};
}

}  // namespace

ScanCursor ScanCursor::restarted(Use new_use) const {
  ScanCursor start{.use = new_use, .queue = queue, .total = total, .lanes = lanes};
  for (Lane& lane : start.lanes) lane.position = start.is_oldest_first() ? 0 : lane.end.number();
  return start;
}

std::string ScanCursor::text() const {
  std::string out;
  visit_cursor_numbers(
      *this, [&out](auto number) { out += cursor_digits(static_cast<std::uint64_t>(number)) + '.'; });
  return out + cursor_digits(static_cast<std::uint32_t>(engine::partition_hash(as_bytes(out))));
}

std::optional<ScanCursor> ScanCursor::parse(std::string_view text) {
  const auto numbers = static_cast<std::size_t>(std::ranges::count(text, '.'));
  if (numbers < cursor_head_numbers) return std::nullopt;
  const std::size_t lane_count = (numbers - cursor_head_numbers) / cursor_lane_numbers;
  if (lane_count > std::size_t{limits::partitions_max} * limits::lane_count) return std::nullopt;
  ScanCursor cursor;
  cursor.lanes.resize(lane_count);
  std::string_view rest = text;
  visit_cursor_numbers(cursor, [&rest](auto& field) {
    const std::size_t length = rest.find('.');
    std::uint64_t number = 0;
    std::from_chars(rest.data(), rest.data() + length, number, cursor_base);
    field = static_cast<std::remove_reference_t<decltype(field)>>(number);
    rest.remove_prefix(length + 1);
  });
  // Bad digits, a number out of range and a wrong checksum all give another text.
  if (cursor.text() != text) return std::nullopt;
  const auto is_valid = [](const Lane& lane) { return lane.position <= lane.end.number(); };
  if (!std::ranges::all_of(cursor.lanes, is_valid)) return std::nullopt;
  // A repeated lane would multiply the work of a step.
  const auto is_out_of_order = [](const Lane& first, const Lane& second) {
    return std::pair(first.part, first.end.lane()) >= std::pair(second.part, second.end.lane());
  };
  if (std::ranges::adjacent_find(cursor.lanes, is_out_of_order) != cursor.lanes.end()) return std::nullopt;
  return cursor;
}

}  // namespace peerq::detail
