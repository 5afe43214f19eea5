#pragma once
// The bytes of a command that has no schema (docs/contributing/wire_formats.md, row commands). They follow
// from its layout.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "adapters/wire/entry_columns.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/fields.hpp"

namespace peerq::wire {

template <class Body>
concept RowCommand = Body::traits.row_kind != 0;

/// The lists that decoded commands point to.
using RowCommandLists = std::vector<std::shared_ptr<const void>>;

class CommandFieldWriter {
 public:
  explicit CommandFieldWriter(std::string& out) noexcept : out_(out) {}

  void operator()(std::string_view text) { out_.text(text); }
  void operator()(Bytes bytes) { out_.text(as_text(bytes)); }
  void operator()(const PublicKey& key) { out_.rest(as_text(Bytes(key))); }
  void operator()(Rights rights) { out_.field(rights.bits()); }
  /// Which buffer holds a payload matters only inside a process.
  void operator()(const SharedBytes*) {}
  template <class T>
  void operator()(const std::span<const T>& items) {
    out_.field(static_cast<std::uint32_t>(items.size()));
    for (const T& item : items) (*this)(item);
  }
  template <class T>
  void operator()(const std::optional<T>& value) {
    out_.field(value.has_value());
    if (value) (*this)(*value);
  }
  template <class T>
  void operator()(const T& value) {
    if constexpr (engine::HasFields<T>) {
      engine::for_each_field(value, *this);
    } else if constexpr (engine::HasRowLayout<T>) {
      out_.text(row_bytes(value));
    } else {
      out_.field(value);
    }
  }

 private:
  engine::RowWriter out_;
};

/// Texts and bytes become views of the input, which is untrusted.
class CommandFieldReader {
 public:
  CommandFieldReader(Bytes in, RowCommandLists& lists) noexcept : in_(in), lists_(lists) {}

  bool ok() const noexcept { return ok_; }
  bool at_end() const noexcept { return in_.empty(); }

  void operator()(std::string_view& text) { text = as_text(take_sized()); }
  void operator()(Bytes& bytes) { bytes = take_sized(); }
  void operator()(PublicKey& key) { std::ranges::copy(take(key.size()), key.begin()); }
  void operator()(Rights& rights) {
    const auto bits = number<std::uint8_t>();
    rights = Rights::of_bits(bits);
    expect(rights.bits() == bits);
  }
  void operator()(const SharedBytes*&) {}
  template <class T>
  void operator()(std::span<const T>& items) {
    const auto count = number<std::uint32_t>();
    const auto list = std::make_shared<std::vector<T>>();
    // The list grows with what is read, so a false count reserves no memory.
    while (ok_ && list->size() < count) (*this)(list->emplace_back());
    lists_.push_back(list);
    items = *list;
  }
  template <class T>
  void operator()(std::optional<T>& value) {
    value.reset();
    if (number<bool>()) (*this)(value.emplace());
  }
  template <class T>
  void operator()(T& value) {
    if constexpr (engine::HasFields<T>) {
      engine::for_each_field(value, *this);
    } else if constexpr (engine::HasRowLayout<T>) {
      expect(engine::decode_row(take_sized(), value));
    } else {
      value = number<T>();
      if constexpr (std::is_enum_v<T>) expect(engine::is_enumerator(value));
    }
  }

 private:
  void expect(bool condition) noexcept { ok_ = ok_ && condition; }
  Bytes take(std::size_t size) noexcept {
    expect(size <= in_.size());
    if (!ok_) return {};
    const Bytes taken = in_.first(size);
    in_ = in_.subspan(size);
    return taken;
  }
  Bytes take_sized() { return take(number<std::uint32_t>()); }
  template <class T>
  T number() {
    T value{};
    engine::RowReader(take(sizeof value)).field(value);
    return value;
  }

  Bytes in_;
  RowCommandLists& lists_;
  bool ok_ = true;
};

template <class Body>
std::vector<std::string> bytes_of_each_field(const Body& body) {
  std::vector<std::string> fields;
  engine::for_each_field(body, [&fields](const auto& field) {
    CommandFieldWriter write(fields.emplace_back());
    write(field);
  });
  return fields;
}

/// Leaves out the last fields while they have their defaults, so that a command keeps its bytes when a later
/// version appends a field.
template <class Body>
std::string encode_fields(const Body& body) {
  std::vector<std::string> fields = bytes_of_each_field(body);
  const std::vector<std::string> defaults = bytes_of_each_field(Body{});
  while (!fields.empty() && fields.back() == defaults[fields.size() - 1]) fields.pop_back();
  std::string bytes;
  for (const std::string& field : fields) bytes += field;
  return bytes;
}

/// `body` must have its defaults. Returns false if the bytes are malformed or have an unknown field.
template <class Body>
[[nodiscard]] bool decode_fields(Bytes bytes, Body& body, RowCommandLists& lists) {
  CommandFieldReader read(bytes, lists);
  engine::for_each_field(body, [&read](auto& field) {
    if (!read.at_end()) read(field);
  });
  return read.ok() && read.at_end();
}

}  // namespace peerq::wire
