#pragma once
// Describes each field of `QueueOptions` for the code that handles all of them. The rows are in
// queue_option_table.ipp, and are compiled once, into the library. This is not part of the stable API.
// **Source** docs/contributing/README.md, adding a queue option.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/errc.hpp"
#include "peerq/base/export.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/queue_options.hpp"

namespace peerq {
struct QueueDeclaration;
}

namespace peerq::detail {

enum class OptionUnit : std::uint8_t {
  count,
  size,         ///< Bytes.
  duration,     ///< Milliseconds.
  thousandths,  ///< Users write it as a decimal number.
  rate,         ///< Thousandths per second.
  toggle,
  choice,  ///< An enumeration, whose words are in peerq/detail/enum_words.hpp.
  // The following are not numbers.
  queue_name,
  weights,
  windows,
  tags,
};

/// The values that an option takes.
struct OptionValues {
  OptionUnit unit = OptionUnit::count;
  std::uint64_t min = 0;
  std::uint64_t max = 0;
  /// Whether zero, or an empty name, is allowed too, and means that the option is off or unset.
  bool zero_is_none = false;

  constexpr bool is_number() const noexcept { return unit < OptionUnit::queue_name; }
};

/// Decides an option's heading in the tool's help, and its position in the lists of C and of the audit log.
enum class OptionTopic : std::uint8_t {
  creation,
  capacity,
  timing,
  deduplication,
  leases,
  retries,
  flow,
  priorities,
  tags,  ///< This stays the last one.
};

/// Whether an update can change an option (S9).
enum class OptionChange : std::uint8_t {
  allowed,
  fixed_on_several_shards,
  fixed,
  ignored,  ///< The option only says how to create the queue.
};

using PerPriority = std::array<std::uint16_t, limits::priority_count>;
using TextPairs = std::map<std::string, std::string>;

/// Access to a field that has several values. Both are null unless the field has this type.
template <class List>
struct ListField {
  const List& (*get)(const QueueOptions&) = nullptr;
  List& (*edit)(QueueOptions&) = nullptr;
};

/// Access to one field of `QueueOptions`, and to the field of the same name in `QueueDeclaration`.
struct OptionField {
  bool (*equal)(const QueueOptions&, const QueueOptions&) = nullptr;
  /// Names the option in the declaration, with the value that it has in the options.
  void (*declare)(const QueueOptions&, QueueDeclaration&) = nullptr;
  /// Does nothing unless the declaration names the option.
  void (*apply)(const QueueDeclaration&, QueueOptions&) = nullptr;

  /// For numbers. Only a field that `is_optional` can have no value. A negative duration is above any limit.
  std::optional<std::uint64_t> (*get)(const QueueOptions&) = nullptr;
  void (*set)(QueueOptions&, std::optional<std::uint64_t>) = nullptr;
  bool is_optional = false;
  /// The largest number that the field's type holds.
  std::uint64_t type_max = 0;
  /// For a choice: the words, in the order of their values.
  std::vector<std::string> (*words)() = nullptr;
  /// For the name of a queue.
  const std::string& (*get_name)(const QueueOptions&) = nullptr;
  void (*set_name)(QueueOptions&, std::string_view) = nullptr;
  ListField<PerPriority> numbers = {};
  ListField<std::vector<DeliveryWindow>> periods = {};
  ListField<TextPairs> pairs = {};
};

/// One row of the table.
struct QueueOption {
  /// The name in errors, C and Python. The flag has `-` for `_`, and a duration's JSON key ends in `_ms`.
  std::string_view name = {};
  /// For a list whose items are given one by one: the name of an item, which the flag and C use instead.
  std::string_view item_name = {};
  OptionField field = {};
  OptionValues values = {};
  OptionTopic topic = OptionTopic::creation;
  /// For the tool, which adds the range and the default.
  std::string_view help = {};
  OptionChange change = OptionChange::allowed;
  /// The name of another option, whose value is the lower limit of this one.
  std::string_view at_least = {};
  /// A further condition, and the error if it does not hold. The error begins with the marked name.
  bool (*condition)(const QueueOptions&) = nullptr;
  std::string_view condition_error = {};
  /// Only the first invalid or differing option is reported (S6). They are checked in the order of the table,
  /// unless this names an earlier option.
  std::string_view checked_before = {};
  /// Identifies the option on the wire and on disk, and is never reused. It is 0 for the original options,
  /// which have fields of their own in those formats.
  std::uint32_t number = 0;
  /// Of a numbered option: the first entry version whose readers know it.
  std::uint16_t entry_version = 0;
};

/// All options, in the order of their JSON keys.
PEERQ_API std::span<const QueueOption> queue_option_table() noexcept;

/// The option with this name, which must exist.
PEERQ_API const QueueOption& queue_option(std::string_view name);

/// The option whose value `engine::validate` refuses, or null.
PEERQ_API const QueueOption* first_invalid_option(const QueueOptions& options);

/// The queues that the options name, which must be created first.
PEERQ_API std::vector<std::string> queues_named_by(const QueueOptions& options);

/// The value of an option, as the library's errors show it.
PEERQ_API std::string shown_option(std::string_view name, const QueueOptions& options);

/// The list of the numbered options that differ from their defaults, including the unknown ones. It has no
/// bytes if there are none. **Source** docs/contributing/wire_formats.md.
PEERQ_API std::string encode_numbered_options(const QueueOptions& options);

/// The size of that list in bytes.
PEERQ_API std::size_t numbered_options_size(const QueueOptions& options) noexcept;

/// Sets the options of that list. Returns false if it is malformed.
[[nodiscard]] PEERQ_API bool decode_numbered_options(std::string_view list, QueueOptions& options);

/// Copies the numbered options, including the unknown ones.
PEERQ_API void copy_numbered_options(const QueueOptions& from, QueueOptions& to);

/// The entry version that the numbered options in use need, or 0 if none is in use.
PEERQ_API std::uint16_t numbered_options_version(const QueueOptions& options) noexcept;

/// **Errors** not_supported if there are `unknown_options`.
PEERQ_API Error check_options_known(const QueueOptions& options);

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
