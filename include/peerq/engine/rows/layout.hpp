#pragma once
// The byte layouts of keys and rows. Each row lists its fields once, in `layout(archive, row)`, and the
// archives here write and read them. Keys are big-endian, so that their bytes sort like the keys; values are
// little-endian.
// New fields go at the end of a row and are written only if one differs from its default (`more`), so a row
// that uses nothing new keeps its old bytes.
// **Source** docs/contributing/storage.md, state tables.
#include "peerq/base/header_begin.ipp"

#include <bit>
#include <concepts>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <type_traits>

#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"

namespace peerq::engine {
inline namespace v1 {

namespace detail {

/// A reference to the number inside an id or a time, or to the value itself.
template <class T>
constexpr auto& number_in(T& value) noexcept {
  if constexpr (requires { value.value; }) {
    return value.value;
  } else if constexpr (requires { value.us; }) {
    return value.us;
  } else if constexpr (requires { value.ms; }) {
    return value.ms;
  } else {
    return value;
  }
}

template <class Number>
constexpr auto to_unsigned(Number number) noexcept {
  if constexpr (std::is_same_v<Number, bool>) {
    return static_cast<std::uint8_t>(number);
  } else if constexpr (std::is_enum_v<Number>) {
    return static_cast<std::make_unsigned_t<std::underlying_type_t<Number>>>(number);
  } else {
    return static_cast<std::make_unsigned_t<Number>>(number);
  }
}

/// Converts between the processor's byte order and the stored one.
template <bool big_endian, std::unsigned_integral U>
constexpr U in_stored_order(U number) noexcept {
  if constexpr (big_endian == (std::endian::native == std::endian::big)) return number;
  return static_cast<U>(__builtin_bswap64(number) >> (64 - 8 * sizeof(U)));
}

/// Like `Writer`, but collects numbers and appends them together, which is several times faster. The string
/// is complete after `flush`.
template <bool big_endian>
class BufferedWriter {
 public:
  static constexpr bool reading = false;
  explicit BufferedWriter(std::string& out) noexcept : out_(&out) {}

  template <class T>
  void field(const T& value) {
    const auto stored = in_stored_order<big_endian>(to_unsigned(number_in(value)));
    if (used_ + sizeof(stored) > sizeof(buffer_)) flush();
    std::memcpy(buffer_ + used_, &stored, sizeof(stored));
    used_ += sizeof(stored);
  }
  void text(std::string_view value) {
    field(static_cast<std::uint32_t>(value.size()));
    rest(value);
  }
  void rest(std::string_view value) {
    flush();
    out_->append(value);
  }
  bool more(bool needed) const noexcept { return needed; }

  void flush() {
    if (used_ > 0) out_->append(buffer_, used_);
    used_ = 0;
  }

 private:
  std::string* out_;
  std::size_t used_ = 0;
  char buffer_[128];
};

/// The size of a list (4 bytes), whose items take at least `item_bytes` each. A reader resizes the list.
void layout_size(auto& archive, auto& list, [[maybe_unused]] std::size_t item_bytes) {
  auto count = static_cast<std::uint32_t>(list.size());
  archive.field(count);
  if constexpr (std::remove_reference_t<decltype(archive)>::reading) {
    if (count > archive.remaining() / item_bytes) count = 0;  // leftover bytes fail the decoding
    list.resize(count);
  }
}

}  // namespace detail

/// Appends fields to a string. `big_endian` for keys. Signed numbers in keys must not be negative.
template <bool big_endian>
class Writer {
 public:
  static constexpr bool reading = false;
  explicit Writer(std::string& out) noexcept : out_(&out) {}

  template <class T>
  void field(const T& value) {
    const auto stored = detail::in_stored_order<big_endian>(detail::to_unsigned(detail::number_in(value)));
    out_->append(reinterpret_cast<const char*>(&stored), sizeof(stored));
  }
  /// Length (4 bytes), then the bytes.
  void text(std::string_view value) {
    field(static_cast<std::uint32_t>(value.size()));
    out_->append(value);
  }
  /// Writes the last field of a key or row, without a length.
  void rest(std::string_view value) { out_->append(value); }
  /// Whether to write fields that a later format added. `needed` says that one of them differs from its
  /// default.
  bool more(bool needed) const noexcept { return needed; }

 private:
  std::string* out_;
};

/// Reads fields back. If the input is too short, `ok()` becomes false and the remaining fields keep their
/// values.
template <bool big_endian>
class Reader {
 public:
  static constexpr bool reading = true;
  explicit Reader(Bytes in) noexcept : in_(in) {}

  template <class T>
  void field(T& value) {
    auto& number = detail::number_in(value);
    using Number = std::remove_cvref_t<decltype(number)>;
    decltype(detail::to_unsigned(number)) raw{};
    if (get(raw)) number = static_cast<Number>(raw);
  }
  void text(std::string& value) {
    std::uint32_t size = 0;
    if (!get(size) || size > in_.size()) return refuse();
    value.assign(as_text(in_.first(size)));
    in_ = in_.subspan(size);
  }
  void rest(std::string& value) {
    value.assign(as_text(in_));
    in_ = {};
  }

  bool more(bool) const noexcept { return ok_ && !in_.empty(); }
  /// Marks the input as invalid.
  void refuse() noexcept { ok_ = false; }

  /// Everything was read and nothing is left over.
  bool finished() const noexcept { return ok_ && in_.empty(); }
  bool ok() const noexcept { return ok_; }
  std::size_t remaining() const noexcept { return in_.size(); }

 private:
  template <std::unsigned_integral U>
  bool get(U& number) noexcept {
    if (!ok_ || in_.size() < sizeof(U)) {
      refuse();
      return false;
    }
    U stored = 0;
    std::memcpy(&stored, in_.data(), sizeof(U));
    in_ = in_.subspan(sizeof(U));
    number = detail::in_stored_order<big_endian>(stored);
    return true;
  }

  Bytes in_;
  bool ok_ = true;
};

using KeyWriter = Writer<true>;
using KeyReader = Reader<true>;
using RowWriter = Writer<false>;
using RowReader = Reader<false>;

/// Appends the key's bytes, which sort like the keys.
template <class Row>
void encode_key(const typename Row::Key& key, std::string& out) {
  detail::BufferedWriter<true> writer(out);
  Row::Key::layout(writer, key);
  writer.flush();
}

template <class Row>
void encode_row(const Row& row, std::string& out) {
  detail::BufferedWriter<false> writer(out);
  Row::layout(writer, row);
  writer.flush();
}

/// False when the bytes are not a key of this table.
template <class Row>
[[nodiscard]] bool decode_key(Bytes in, typename Row::Key& key) {
  KeyReader reader(in);
  Row::Key::layout(reader, key);
  return reader.finished();
}

/// False when the bytes are not a row of this table.
template <class Row>
[[nodiscard]] bool decode_row(Bytes in, Row& row) {
  RowReader reader(in);
  Row::layout(reader, row);
  return reader.finished();
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
