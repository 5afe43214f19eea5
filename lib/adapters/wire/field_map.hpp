#pragma once
// Writes and reads a struct of the schema from one list of its fields. The list is an overload of
// `map_fields`, which pairs the accessors of each field with a value:
//
//   template <ReaderOf<schema::Origin> In, class Out>
//   void map_fields(auto io, auto& origin) {
//     io.field(&In::getSession, &Out::setSession, origin.session);
//   }
//
// `io` is a `FieldWriter` or a `FieldReader`. Texts, lists and nested structs are written in the order of the
// list, so a new one goes last. What every send, receive and delete carries is written and read by hand.

#include <algorithm>
#include <array>
#include <chrono>
#include <concepts>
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
#include "adapters/wire/protocol_reading.hpp"
#include "adapters/wire/segment.hpp"

namespace peerq::wire {

template <class In, class Schema>
concept ReaderOf = std::same_as<In, typename Schema::Reader>;

/// What the readers of one head or entry share.
struct Reading {
  /// The size of the head or entry.
  std::size_t words = 0;
  /// The bytes after the head, if its kind has payloads.
  PayloadReader* payloads = nullptr;
  /// Owns the lists that decoded commands point to.
  std::vector<std::shared_ptr<const void>>* lists = nullptr;
};

template <class Out>
void write_fields(Out to, const auto&... values);
/// The values must have their defaults. **Errors** throws `Malformed`, or what Cap'n Proto throws.
template <class In>
void read_fields(In from, const Reading& reading, auto&... values);

/// See `FieldReader` for the methods.
template <class Out>
struct FieldWriter {
  static constexpr bool reads = false;

  /// An empty blob or list is a null pointer, unless it is written with the result of this method.
  FieldWriter even_empty() const { return {to, true}; }

  template <class Number>
  void field(auto, void (Out::*set)(Number), const auto& value) {
    (to.*set)(static_cast<Number>(number_of(value)));
  }
  void negated(auto get, auto set, bool value) { field(get, set, !value); }
  void enumeration(auto get, auto set, auto value, auto, const char*) { field(get, set, value); }
  void payload(auto get, auto set, const SharedBytes& bytes) { field(get, set, bytes.size()); }
  void blob(auto, auto init, const auto& value) {
    const Bytes bytes = bytes_of(value);
    if (!bytes.empty() || writes_empty) fill((to.*init)(list_size(bytes)), bytes);
  }
  void row(auto get, auto init, const auto& value) { even_empty().blob(get, init, row_bytes(value)); }
  void nested(auto, auto init, const auto&... values) { write_fields((to.*init)(), values...); }
  void list(auto, auto init, const auto& items, std::optional<std::size_t> = {}) {
    if (items.empty() && !writes_empty) return;
    auto out = (to.*init)(list_size(items));
    for (unsigned i = 0; i < out.size(); ++i) {
      if constexpr (std::is_arithmetic_v<decltype(out[i])>) {
        out.set(i, number_of(items[i]));
      } else if constexpr (requires { out[i].size(); }) {
        fill(out.init(i, list_size(items[i])), bytes_of(items[i]));
      } else {
        write_fields(out[i], items[i]);
      }
    }
  }

  bool has(auto, const auto& value) const { return static_cast<bool>(value); }
  bool flag(auto get, auto set, const auto& value) {
    field(get, set, value.has_value());
    return value.has_value();
  }
  const auto& present(const auto& value) const { return *value; }
  std::size_t room_for(std::size_t) const { return 0; }
  void check(bool, const char*) const {}

  Out to;
  bool writes_empty = false;

 private:
  static auto number_of(const auto& value) { return engine::detail::number_in(value); }
  static auto number_of(SteadyTime time) { return time.ns; }
  template <class Count, class Period>
  static auto number_of(std::chrono::duration<Count, Period> duration) {
    return duration.count();
  }
  static Bytes bytes_of(Bytes bytes) { return bytes; }
  static Bytes bytes_of(std::string_view text) { return as_bytes(text); }
  static Bytes bytes_of(const SharedBytes& bytes) { return bytes.bytes(); }
  static Bytes bytes_of(std::span<const PublicKey> keys) { return std::as_bytes(keys); }
};

template <class In>
struct FieldReader {
  static constexpr bool reads = true;

  FieldReader even_empty() const { return *this; }

  /// A number, an id, a time, or an enumeration that may have any value.
  void field(auto get, auto, auto& value) { take((from.*get)(), value); }
  void negated(auto get, auto, bool& value) { value = !(from.*get)(); }
  /// A number above `last` is malformed.
  template <class Enum>
  void enumeration(auto get, auto, Enum& value, Enum last, const char* what) {
    value = enumerator((from.*get)(), last, what);
  }
  /// The field has only the size. The bytes follow the head.
  void payload(auto get, auto, SharedBytes& bytes) { bytes = reading.payloads->take((from.*get)()); }
  /// A text or bytes. A view points into the input, and an array must have the right size.
  void blob(auto get, auto, auto& value) { take((from.*get)(), value); }
  /// Bytes in the layout of the tables.
  void row(auto get, auto, auto& value) { read_row((from.*get)(), value); }
  void nested(auto get, auto, auto&... values) { read_fields((from.*get)(), reading, values...); }
  /// By default, the list may have as many elements as the input has room for.
  template <class Item>
  void list(auto get, auto, std::vector<Item>& items, std::optional<std::size_t> max = {}) {
    const auto in = (from.*get)();
    using Element = capnp::ListElementType<capnp::FromReader<decltype(in)>>;
    if constexpr (capnp::kind<Element>() == capnp::Kind::STRUCT) {
      if (!max) max = room_for(schema_words<Element>);
    }
    require(in.size() <= max.value_or(reading.words), "a list is too long");
    items.resize(in.size());
    for (unsigned i = 0; i < in.size(); ++i) take(in[i], items[i]);
  }
  template <class Item>
  void list(auto get, auto init, std::span<const Item>& items, std::optional<std::size_t> max = {}) {
    std::vector<Item> read;
    list(get, init, read, max);
    keep(items, std::move(read));
  }

  /// Returns whether a pointer is set. The writer returns its second argument instead.
  bool has(auto is_set, bool) const { return (from.*is_set)(); }
  /// Likewise. If the result is true, `value` is not empty.
  template <class T>
  bool has(auto is_set, std::optional<T>& value) const {
    if ((from.*is_set)()) value.emplace();
    return value.has_value();
  }
  /// Like `has`, for a `Bool` that says whether other fields are meant.
  bool flag(auto get, auto, auto& value) const { return has(get, value); }
  /// Returns the contents of an optional value that other fields have announced.
  auto& present(auto& value) const { return value.emplace(); }
  /// The bound for a list of structs that have grown. Older senders write elements of `words_min`.
  std::size_t room_for(std::size_t words_min) const { return reading.words / words_min; }
  void check(bool condition, const char* what) const { require(condition, what); }

  In from;
  const Reading& reading;

 private:
  template <class From, class T>
  void take(From in, T& value) const {
    if constexpr (std::is_arithmetic_v<T> || std::is_enum_v<T>) {
      value = static_cast<T>(in);
    } else if constexpr (std::is_arithmetic_v<From>) {
      value = T{in};
    } else if constexpr (std::is_same_v<From, capnp::Text::Reader>) {
      value = from_text(in);
    } else if constexpr (std::is_same_v<From, capnp::Data::Reader>) {
      assign(from_data(in), value);
    } else {
      read_fields(in, reading, value);
    }
  }
  /// Points `view` to the items, which `Reading::lists` then owns.
  template <class Item>
  std::span<Item> keep(std::span<const Item>& view, std::vector<Item> items) const {
    const auto kept = std::make_shared<std::vector<Item>>(std::move(items));
    reading.lists->push_back(kept);
    view = *kept;
    return *kept;
  }
  static void assign(Bytes bytes, Bytes& to) { to = bytes; }
  static void assign(Bytes bytes, std::string& to) { to = as_text(bytes); }
  static void assign(Bytes bytes, SharedBytes& to) { to = SharedBytes::copy(bytes); }
  void assign(Bytes bytes, std::span<const PublicKey>& to) const {
    require(bytes.size() % sizeof(PublicKey) == 0, "wrong key size");
    const auto keys = keep(to, std::vector<PublicKey>(bytes.size() / sizeof(PublicKey)));
    std::ranges::copy(bytes, std::as_writable_bytes(keys).begin());
  }
  template <std::size_t Size>
  static void assign(Bytes bytes, std::array<std::byte, Size>& to) {
    require(bytes.size() == Size, "wrong field length");
    std::ranges::copy(bytes, to.begin());
  }
};

template <class Out>
void write_fields(Out to, const auto&... values) {
  map_fields<typename Out::Builds::Reader, Out>(FieldWriter<Out>{to}, values...);
}

template <class In>
void read_fields(In from, const Reading& reading, auto&... values) {
  map_fields<In, typename In::Reads::Builder>(FieldReader<In>{from, reading}, values...);
}

template <ReaderOf<schema::Kick::Id> In, class Out>
void map_fields(auto io, auto& id) {
  io.field(&In::getIncarnation, &Out::setIncarnation, id.incarnation);
  io.field(&In::getSequence, &Out::setSequence, id.sequence);
}

}  // namespace peerq::wire
