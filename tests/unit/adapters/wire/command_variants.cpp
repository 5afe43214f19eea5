#include "unit/adapters/wire/command_variants.hpp"

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <type_traits>
#include <typeinfo>
#include <utility>
#include <variant>

#include "adapters/wire/entry_columns.hpp"
#include "peerq/engine/commands/fields.hpp"
#include "unit/adapters/wire/samples.hpp"

namespace peerq::test {
namespace {

struct CommandFieldPrinter {
  void operator()(std::string_view text) const { out.text.append(" \"").append(text).append("\""); }
  void operator()(const std::string& text) const { (*this)(std::string_view(text)); }
  void operator()(Rights rights) const { (*this)(rights.bits()); }
  void operator()(const QueueOptions& options) const { out.options.push_back(options); }
  void operator()(const SharedBytes*) const {}
  template <class T>
  void operator()(const T& value) const {
    if constexpr (engine::HasFields<T>) {
      out.text += " {";
      engine::for_each_field(value, *this);
      out.text += " }";
    } else if constexpr (engine::HasRowLayout<T>) {
      (*this)(as_bytes(wire::row_bytes(value)));
    } else if constexpr (requires { value.begin(); }) {
      out.text += " [";
      for (const auto& item : value) (*this)(item);
      out.text += " ]";
    } else if constexpr (requires { value.has_value(); }) {
      (*this)(value.has_value());
      if (value) (*this)(*value);
    } else {
      out.text += ' ';
      out.text += std::to_string(static_cast<std::int64_t>(engine::detail::number_in(value)));
    }
  }

  CommandValues& out;
};

/// An archive that sets every number of a row to 1, and so gives each list one item.
struct RowOfOnes {
  static constexpr bool reading = true;
  static void field(auto& value) {
    auto& number = engine::detail::number_in(value);
    number = static_cast<std::remove_reference_t<decltype(number)>>(1);
  }
  static void text(std::string& value) { value = "one"; }
  static bool ok() { return true; }
  static void refuse() { FAIL("a row of ones is invalid"); }
};

/// Counts the changes that it could make to a command, and makes the one with the number `chosen`.
class CommandFieldSetter {
 public:
  CommandFieldSetter(CommandVariant& out, std::size_t list_size, std::size_t chosen)
      : out_(out), list_size_(list_size), chosen_(chosen) {}

  std::size_t changes() const { return changes_; }

  void operator()(bool& flag) { offer(flag, !flag); }
  void operator()(std::string& text) { offer(text, "changed"); }
  void operator()(std::string_view& text) { offer(text, as_text(keep_text("changed"))); }
  void operator()(Bytes& bytes) { offer(bytes, keep_text("sixteen-bytes-ok")); }
  void operator()(PublicKey& key) { offer(key.back(), std::byte{7}); }
  /// Half an id is no id.
  void operator()(MessageId& id) { offer(id, MessageId{QueueId(wide), Sequence{wide + 1}}); }
  void operator()(QueueOptions& options) { offer(options, unusual_options()); }
  void operator()(const SharedBytes*&) {}
  void operator()(Rights& rights) {
    for (unsigned bit = 1; bit < 256; bit *= 2)
      offer(rights, Rights::of_bits(static_cast<std::uint8_t>(bit)));
  }
  template <class T>
  void operator()(std::optional<T>& value) {
    offer(value, T{});
    const bool is_done = changes_ >= chosen_;
    T inner{};
    (*this)(inner);
    if (!is_done && changes_ >= chosen_) value = inner;
  }
  template <class T>
  void operator()(std::vector<T>& items) {
    items.resize(list_size_);
    for (T& item : items) (*this)(item);
  }
  template <class T>
  void operator()(std::span<const T>& view) {
    std::vector<T> items;
    (*this)(items);
    view = keep(std::move(items));
  }
  template <class T>
  void operator()(T& value) {
    if constexpr (engine::HasFields<T>) {
      set_struct(value);
    } else if constexpr (engine::HasRowLayout<T>) {
      RowOfOnes ones;
      T row;
      T::layout(ones, row);
      offer(value, row);
    } else if constexpr (std::is_enum_v<T>) {
      for (unsigned number = 0; number < 256; ++number) {
        if (engine::is_enumerator(static_cast<T>(number))) offer(value, static_cast<T>(number));
      }
    } else {
      auto& number = engine::detail::number_in(value);
      offer(number, static_cast<std::remove_reference_t<decltype(number)>>(wide));
    }
  }

 private:
  /// No byte is 0, so an encoding that is too narrow changes it.
  static constexpr std::uint64_t wide = 0x1122'3344'5566'7708;

  void offer(auto& field, const auto& value) {
    if (++changes_ == chosen_) field = value;
  }
  void set_struct(auto& value) {
    // A send without a payload would never take the plain encoder.
    if constexpr (requires { value.payload; }) value.payload = keep_text("one word");
    const void* previous = nullptr;
    engine::for_each_field(value, [&](auto& field) {
      const void* const address = &field;
      if (!std::less<>()(previous, address)) FAIL(typeid(value).name() << " lists a field twice or too late");
      previous = address;
      (*this)(field);
    });
  }
  template <class T>
  std::span<const T> keep(std::vector<T> items) {
    const auto kept = std::make_shared<std::vector<T>>(std::move(items));
    out_.buffers.emplace_back([kept] { std::fill(kept->begin(), kept->end(), T{}); });
    return *kept;
  }
  Bytes keep_text(std::string_view text) {
    const Bytes bytes = as_bytes(text);
    return keep(std::vector<std::byte>(bytes.begin(), bytes.end()));
  }

  CommandVariant& out_;
  const std::size_t list_size_;
  /// From 1; 0 changes nothing.
  const std::size_t chosen_;
  std::size_t changes_ = 0;
};

template <class... Bodies>
std::vector<engine::CommandBody> default_commands(const std::variant<Bodies...>&) {
  return {Bodies{}...};
}

}  // namespace

CommandValues::CommandValues(const engine::CommandBody& body) {
  text = std::visit([](const auto& held) { return typeid(held).name(); }, body);
  std::visit(CommandFieldPrinter{*this}, body);
}

std::vector<CommandVariant> command_variants() {
  std::vector<CommandVariant> variants;
  for (const engine::CommandBody& body : default_commands(engine::CommandBody())) {
    for (const std::size_t list_size : {0U, 1U}) {
      std::size_t changes = 0;
      for (std::size_t chosen = 0; chosen <= changes; ++chosen) {
        CommandVariant& variant = variants.emplace_back();
        variant.body = body;
        CommandFieldSetter setter(variant, list_size, chosen);
        std::visit(setter, variant.body);
        changes = setter.changes();
      }
    }
  }
  return variants;
}

}  // namespace peerq::test
