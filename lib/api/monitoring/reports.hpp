#pragma once
// The bytes in which readiness, metrics and their options travel (docs/contributing/wire_formats.md,
// reports).

#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "peerq/base/bytes.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/detail/result_fields.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::detail {

/// The most items of a list. That many queues with the longest names take 28 MB, which fits into an answer.
inline constexpr std::size_t report_list_max = limits::queues_max;

/// Writes a value to an `engine::RowWriter`, or reads it from an `engine::RowReader`.
template <class Archive>
class ReportCodec {
 public:
  explicit ReportCodec(Archive& archive) noexcept : archive_(archive) {}

  template <class T>
  void transfer(T& value) {
    if constexpr (std::is_integral_v<T>) {
      archive_.field(value);
    } else if constexpr (std::is_enum_v<T>) {
      auto number = std::to_underlying(value);
      archive_.field(number);
      value = static_cast<T>(number);
    } else {
      transfer_struct(value);
    }
  }
  void transfer(std::string& text) { archive_.text(text); }

  void transfer(Error& error) {
    transfer(error.code);
    transfer(error.detail);
  }

  void transfer(std::chrono::system_clock::time_point& time) {
    std::chrono::nanoseconds since_epoch = time.time_since_epoch();
    transfer(since_epoch);
    time = std::chrono::system_clock::time_point(
        std::chrono::duration_cast<std::chrono::system_clock::duration>(since_epoch));
  }

  template <class Count, class Period>
  void transfer(std::chrono::duration<Count, Period>& duration) {
    std::int64_t count = duration.count();
    archive_.field(count);
    duration = std::chrono::duration<Count, Period>(count);
  }

  template <class T>
  void transfer(std::optional<T>& optional) {
    bool is_set = optional.has_value();
    archive_.field(is_set);
    if (!is_set) return;
    T value = optional.value_or(T());
    transfer(value);
    optional = value;
  }

  template <class T, std::size_t size>
  void transfer(std::array<T, size>& items) {
    for (T& item : items) transfer(item);
  }

  template <class T>
  void transfer(std::vector<T>& items) {
    auto count = static_cast<std::uint32_t>(items.size());
    archive_.field(count);
    if constexpr (Archive::reading) {
      if (count > report_list_max) archive_.refuse();
      while (items.size() < count && archive_.ok()) transfer(items.emplace_back());
    } else {
      for (T& item : items) transfer(item);
    }
  }

 private:
  /// A struct has a length, so that versions with more or fewer fields can read each other's.
  template <class Struct>
  void transfer_struct(Struct& value) {
    std::string bytes;
    if constexpr (Archive::reading) {
      archive_.text(bytes);
      Archive reader(as_bytes(bytes));
      for_each_result_field(value, [&reader](const auto& field) {
        if (reader.remaining() != 0) ReportCodec(reader).transfer(field.value);
      });
      if (!reader.ok()) archive_.refuse();
    } else {
      Archive writer(bytes);
      for_each_result_field(value,
                            [&writer](const auto& field) { ReportCodec(writer).transfer(field.value); });
      archive_.text(bytes);
    }
  }

  Archive& archive_;
};

template <class Report>
std::string encode_report(Report report) {
  std::string bytes;
  engine::RowWriter writer(bytes);
  ReportCodec<engine::RowWriter>(writer).transfer(report);
  return bytes;
}

/// **Errors** frame_invalid.
template <class Report>
Result<Report> decode_report(Bytes bytes) {
  Report report;
  engine::RowReader reader(bytes);
  ReportCodec<engine::RowReader>(reader).transfer(report);
  if (!reader.finished()) return Error(errc::frame_invalid, "malformed monitoring data");
  return report;
}

}  // namespace peerq::detail
