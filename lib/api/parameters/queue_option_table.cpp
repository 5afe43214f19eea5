// Compiles the table of queue options, and encodes the numbered ones. The engine calls these functions, so
// they must be deterministic.

#include "peerq/base/queue_option_table.hpp"

#include <algorithm>
#include <map>
#include <type_traits>
#include <utility>

#include "peerq/base/assert.hpp"
#include "peerq/detail/enum_words.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/rows/layout.hpp"
#include "peerq/queue_declaration.hpp"

namespace peerq::detail {

namespace {
namespace option_table {

using Number = std::optional<std::uint64_t>;

/// Converts between the type of a field and a number. `max` is 0 if the type is not a number.
template <class Value>
struct Conversion {
  static constexpr std::uint64_t max = 0;
};

template <class Value>
  requires std::is_unsigned_v<Value> || std::is_enum_v<Value>
struct Conversion<Value> {
  static constexpr auto max = static_cast<std::uint64_t>(static_cast<Value>(UINT64_MAX));
  static Number to_number(Value value) { return static_cast<std::uint64_t>(value); }
  static Value to_value(Number number) { return static_cast<Value>(number.value_or(0)); }
};

template <>
struct Conversion<PoisonOption> : Conversion<Poison> {};

template <>
struct Conversion<Milliseconds> {
  static constexpr std::uint64_t max = UINT64_MAX;
  static Number to_number(Milliseconds value) { return static_cast<std::uint64_t>(value.count()); }
  static Milliseconds to_value(Number number) { return Milliseconds(number.value_or(0)); }
};

template <class Value>
struct Conversion<std::optional<Value>> {
  static constexpr std::uint64_t max = Conversion<Value>::max;
  static Number to_number(const std::optional<Value>& value) {
    if (!value) return std::nullopt;
    return Conversion<Value>::to_number(*value);
  }
  static std::optional<Value> to_value(Number number) {
    if (!number) return std::nullopt;
    return Conversion<Value>::to_value(number);
  }
};

/// `Select` returns one field of a `QueueOptions` or a `QueueDeclaration`.
template <class Select>
struct FieldAccess {
  using Value = std::remove_reference_t<std::invoke_result_t<Select, QueueOptions&>>;
  static constexpr Select select{};

  static bool equal(const QueueOptions& a, const QueueOptions& b) { return select(a) == select(b); }
  static void declare(const QueueOptions& from, QueueDeclaration& to) {
    using Declared = std::remove_reference_t<decltype(select(to))>;
    select(to) = Declared(select(from));
  }
  static void apply(const QueueDeclaration& from, QueueOptions& to) {
    if constexpr (std::is_same_v<Value, TextPairs>) {
      for (const auto& [key, value] : select(from)) select(to)[key] = value;
    } else {
      select(from).assign_to(select(to));
    }
  }
  static Number get(const QueueOptions& from) { return Conversion<Value>::to_number(select(from)); }
  static void set(QueueOptions& to, Number number) { select(to) = Conversion<Value>::to_value(number); }
  static std::vector<std::string> words() { return enum_words<decltype(Conversion<Value>::to_value({}))>(); }
  static const Value& view(const QueueOptions& from) { return select(from); }
  static Value& edit(QueueOptions& to) { return select(to); }
  static void set_name(QueueOptions& to, std::string_view name) { select(to) = name; }
};

template <class Select>
constexpr OptionField field_of(Select /*select*/) {
  using Field = FieldAccess<Select>;
  using Value = typename Field::Value;
  OptionField field{.equal = Field::equal, .declare = Field::declare, .apply = Field::apply};
  if constexpr (Conversion<Value>::max != 0) {
    field.get = Field::get;
    field.set = Field::set;
    field.is_optional = std::is_convertible_v<std::nullopt_t, Value>;
    field.type_max = Conversion<Value>::max;
  }
  if constexpr (std::is_enum_v<Value> || std::is_same_v<Value, PoisonOption>) field.words = Field::words;
  if constexpr (std::is_same_v<Value, std::string>) {
    field.get_name = Field::view;
    field.set_name = Field::set_name;
  }
  if constexpr (std::is_same_v<Value, PerPriority>) field.numbers = {Field::view, Field::edit};
  if constexpr (std::is_same_v<Value, std::vector<DeliveryWindow>>)
    field.periods = {Field::view, Field::edit};
  if constexpr (std::is_same_v<Value, TextPairs>) field.pairs = {Field::view, Field::edit};
  return field;
}

constexpr OptionValues counts(std::uint64_t min, std::uint64_t max) { return {OptionUnit::count, min, max}; }
constexpr OptionValues sizes(std::uint64_t min, std::uint64_t max) { return {OptionUnit::size, min, max}; }
constexpr OptionValues durations(Milliseconds min, Milliseconds max) {
  return {OptionUnit::duration, static_cast<std::uint64_t>(min.count()),
          static_cast<std::uint64_t>(max.count())};
}
constexpr OptionValues or_none(OptionValues values) {
  values.zero_is_none = true;
  return values;
}

#define PEERQ_OPTION_FIELD(path) field_of([](auto& of) -> auto& { return of.path; })
#include "peerq/base/queue_option_table.ipp"
#undef PEERQ_OPTION_FIELD

/// The options that have fields of their own on the wire and on disk. This never changes.
constexpr std::size_t original_count = 38;
constexpr auto numbered = std::span<const QueueOption>(queue_option_rows).subspan(original_count);

constexpr bool are_numbered_well() {
  std::uint32_t last = 0;
  for (const QueueOption& option : numbered) {
    if (option.number <= last || !option.values.is_number()) return false;
    if (!engine::reads_entry_version(option.entry_version)) return false;
    last = option.number;
  }
  return true;
}
static_assert(are_numbered_well(),
              "a new option needs a numeric value, the next number and an entry version");

bool decode(std::uint32_t number, const std::string& bytes, QueueOptions& options) {
  for (const QueueOption& option : numbered) {
    if (option.number != number) continue;
    engine::RowReader reader(peerq::as_bytes(bytes));
    Number value;
    if (!bytes.empty() || !option.field.is_optional) reader.field(value.emplace());
    option.field.set(options, value);
    return reader.finished() && value.value_or(0) <= option.field.type_max;
  }
  options.unknown_options[number] = bytes;
  return true;
}

}  // namespace option_table
}  // namespace

std::span<const QueueOption> queue_option_table() noexcept { return option_table::queue_option_rows; }

const QueueOption& queue_option(std::string_view name) {
  const auto table = queue_option_table();
  const auto found = std::ranges::find(table, name, &QueueOption::name);
  PEERQ_ASSERT(found != table.end());
  return *found;
}

std::vector<std::string> queues_named_by(const QueueOptions& options) {
  std::vector<std::string> names;
  for (const QueueOption& option : queue_option_table()) {
    if (option.values.unit != OptionUnit::queue_name) continue;
    if (const std::string& name = option.field.get_name(options); !name.empty()) names.push_back(name);
  }
  return names;
}

std::string encode_numbered_options(const QueueOptions& options) {
  std::map<std::uint32_t, std::string> values = options.unknown_options;
  for (const QueueOption& option : option_table::numbered) {
    if (option.field.equal(options, {})) continue;
    std::string bytes;
    if (const auto value = option.field.get(options)) engine::RowWriter(bytes).field(*value);
    values.emplace(option.number, std::move(bytes));
  }
  std::string list;
  engine::RowWriter writer(list);
  for (const auto& [number, bytes] : values) {
    writer.field(number);
    writer.text(bytes);
  }
  return list;
}

std::size_t numbered_options_size(const QueueOptions& options) noexcept {
  constexpr std::size_t number_and_length = 2 * sizeof(std::uint32_t);
  std::size_t size = 0;
  for (const auto& [number, bytes] : options.unknown_options) size += number_and_length + bytes.size();
  for (const QueueOption& option : option_table::numbered) {
    if (option.field.equal(options, {}) || options.unknown_options.contains(option.number)) continue;
    size += number_and_length + (option.field.get(options) ? sizeof(std::uint64_t) : 0);
  }
  return size;
}

bool decode_numbered_options(std::string_view list, QueueOptions& options) {
  engine::RowReader reader(peerq::as_bytes(list));
  std::uint32_t last = 0;
  while (!reader.finished()) {
    std::uint32_t number = 0;
    std::string bytes;
    reader.field(number);
    reader.text(bytes);
    if (!reader.ok() || number <= last || !option_table::decode(number, bytes, options)) return false;
    last = number;
  }
  return true;
}

void copy_numbered_options(const QueueOptions& from, QueueOptions& to) {
  for (const QueueOption& option : option_table::numbered) option.field.set(to, option.field.get(from));
  to.unknown_options = from.unknown_options;
}

std::uint16_t numbered_options_version(const QueueOptions& options) noexcept {
  std::uint16_t version = 0;
  for (const QueueOption& option : option_table::numbered) {
    if (!option.field.equal(options, {})) version = std::max(version, option.entry_version);
  }
  return version;
}

Error check_options_known(const QueueOptions& options) {
  if (options.unknown_options.empty()) return {};
  const std::string number = std::to_string(options.unknown_options.begin()->first);
  return {errc::not_supported,
          "the queue option with number " + number + " is unknown to this version of peerq; upgrade it"};
}

}  // namespace peerq::detail
