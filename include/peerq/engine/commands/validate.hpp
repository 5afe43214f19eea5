#pragma once
// Validates queue names and options, and compares two sets of options. The node checks a request before it
// proposes an entry, and the catalog checks again when it applies it.
// **Source** `QueueOptions`; S5, S6, S9.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "peerq/base/errc.hpp"
#include "peerq/base/export.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/queue_option_table.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/engine/commands/catalog_commands.hpp"
#include "peerq/engine/commands/config.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::engine {
inline namespace v1 {

inline Error invalid_name(std::string_view name, const std::string& reason) {
  return {errc::invalid_name, in_quotes(name) + " is not a valid name: " + reason};
}

/// Checks a name, which may be one that the node itself assigns (S5). **Errors** invalid_name.
inline Error validate_any_name(std::string_view name) {
  const auto allowed = [](char c) {
    return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_' ||
           c == '.' || c == '-';
  };
  if (!std::all_of(name.begin(), name.end(), allowed))
    return invalid_name(name, "use only the characters A-Z, a-z, 0-9, '_', '.' and '-'");
  if (name.empty() || name.size() > limits::queue_name_size_max) {
    return invalid_name(name, "it has " + std::to_string(name.size()) + " characters, but must have 1 to " +
                                  std::to_string(limits::queue_name_size_max));
  }
  return name.front() == '.' ? invalid_name(name, "it must not start with a dot") : Error();
}

/// Checks a name that a user chose (S5). **Errors** invalid_name.
inline Error validate_name(std::string_view name) {
  if (name.starts_with("_sys.")) return invalid_name(name, "the prefix \"_sys.\" is reserved");
  return validate_any_name(name);
}

/// Checks the options on their own; the catalog checks whatever involves other queues.
/// **Errors** invalid_argument, not_supported, invalid_name: the detail names the field, value and limit.
PEERQ_API Error validate(const QueueOptions& options);

/// Describes the first differing option as "name is <value of a>, not <value of b>", or returns an empty
/// string. Tags and placement are ignored (S6).
PEERQ_API std::string first_difference(const QueueOptions& a, const QueueOptions& b);

/// Checks that an update keeps the options that are fixed (S9). **Errors** invalid_argument.
PEERQ_API Error validate_change(std::string_view queue, const QueueOptions& now, const QueueOptions& wanted,
                                bool is_on_several_shards);

/// Returns `wanted` with the placement of the existing queue, and with its home unless `wanted` names one.
inline QueueOptions at_home(const QueueOptions& there, QueueOptions wanted, bool any_home = false) {
  if (any_home || wanted.home == 0) wanted.home = there.home;
  wanted.placement = there.placement;
  wanted.beside.clear();
  return wanted;
}

/// As `at_home`. It also accepts the `partitions` and the `deduplication_scope` from before the queue was
/// spread, which the programs that use it still name (S86).
inline QueueOptions as_placed(const QueueConfig& queue, QueueOptions wanted, bool any_home = false) {
  for (const PartLayout& layout : queue.spreading.layouts) {
    if (wanted.partitions == layout.owners.size()) wanted.partitions = queue.options.partitions;
  }
  if (queue.spreading.queue_scoped_parts != 0) wanted.deduplication_scope = queue.options.deduplication_scope;
  return at_home(queue.options, std::move(wanted), any_home);
}

/// The options that the update would give the queue.
inline QueueOptions as_updated(const QueueConfig& queue, const UpdateQueue& update) {
  QueueOptions wanted = as_placed(queue, update.options);
  if (update.keeps_numbered_options) peerq::detail::copy_numbered_options(queue.options, wanted);
  return wanted;
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
