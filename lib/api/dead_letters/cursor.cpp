#include "api/dead_letters/cursor.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <type_traits>
#include <utility>

#include "peerq/base/assert.hpp"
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

void visit_cursor_extension(auto& cursor, auto visit) {
  visit(cursor.is_parked);
  for (auto& lane : cursor.lanes) visit(lane.last_parked.ms);
  for (auto& deferred : cursor.deferred) {
    visit(deferred.source.value);
    for (auto& position : deferred.positions) visit(position);
  }
}

std::string cursor_digits(std::uint64_t number) {
  std::array<char, 16> digits{};
  return {digits.data(),
          std::to_chars(digits.data(), digits.data() + digits.size(), number, cursor_base).ptr};
}

}  // namespace

ScanCursor::Positions ScanCursor::positions() const {
  Positions positions(lanes.size());
  std::ranges::transform(lanes, positions.begin(), &Lane::position);
  return positions;
}

void ScanCursor::set_positions(const Positions& positions) {
  PEERQ_ASSERT(positions.size() == lanes.size());
  for (std::size_t i = 0; i < lanes.size(); ++i) lanes[i].position = positions[i];
}

bool ScanCursor::is_at_end(const Positions& positions) const {
  return std::ranges::equal(lanes, positions, {}, [this](const Lane& lane) { return final_position(lane); });
}

std::size_t ScanCursor::deferred_max() const noexcept {
  constexpr std::size_t sources_max = 100;
  constexpr std::size_t numbers_max = 4'096;
  return use == Use::retry ? std::min(sources_max, numbers_max / (1 + lanes.size())) : 0;
}

ScanCursor ScanCursor::restarted(Use new_use) const {
  ScanCursor start{.use = new_use, .queue = queue, .total = total, .lanes = lanes, .is_parked = is_parked};
  for (Lane& lane : start.lanes) lane.position = start.is_oldest_first() ? 0 : lane.end.number();
  return start;
}

std::string ScanCursor::text() const {
  std::string out;
  visit_cursor_numbers(
      *this, [&out](auto number) { out += cursor_digits(static_cast<std::uint64_t>(number)) + '.'; });
  if (is_parked || !deferred.empty()) {
    visit_cursor_extension(
        *this, [&out](auto number) { out += cursor_digits(static_cast<std::uint64_t>(number)) + '_'; });
  }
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
  const auto read = [&rest](auto& field) {
    const std::size_t length = rest.find_first_of("._");
    std::uint64_t number = 0;
    std::from_chars(rest.data(), rest.data() + length, number, cursor_base);
    field = static_cast<std::remove_reference_t<decltype(field)>>(number);
    rest.remove_prefix(length + 1);
  };
  visit_cursor_numbers(cursor, read);
  // The extension has one row of this size for the cursor itself, and one for each deferred source.
  const std::size_t rows = static_cast<std::size_t>(std::ranges::count(text, '_')) / (1 + lane_count);
  if (rows > 1 + cursor.deferred_max()) return std::nullopt;
  if (rows != 0) {
    cursor.deferred.resize(rows - 1, {.positions = Positions(lane_count)});
    visit_cursor_extension(cursor, read);
  }
  // Bad digits, a number out of range and a wrong checksum all give another text.
  if (cursor.text() != text) return std::nullopt;
  const auto is_inside = [](std::uint64_t position, const Lane& lane) {
    return position <= lane.end.number();
  };
  const auto are_valid = [&](const Positions& positions) {
    return std::ranges::equal(positions, cursor.lanes, is_inside);
  };
  if (!are_valid(cursor.positions()) ||
      !std::ranges::all_of(cursor.deferred, are_valid, &Deferred::positions))
    return std::nullopt;
  // A repeated lane would multiply the work of a step.
  const auto is_out_of_order = [](const Lane& first, const Lane& second) {
    return std::pair(first.part, first.end.lane()) >= std::pair(second.part, second.end.lane());
  };
  if (std::ranges::adjacent_find(cursor.lanes, is_out_of_order) != cursor.lanes.end()) return std::nullopt;
  return cursor;
}

}  // namespace peerq::detail
