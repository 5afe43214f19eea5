#pragma once
// Reads and writes times and the options of queues and topics as text. The tool and the C interface share
// these functions; they are not part of the stable API. Spellings and errors are as in peerq/base/input.hpp.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/queue_option_table.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/result.hpp"
#include "peerq/queue_declaration.hpp"
#include "peerq/topic.hpp"

namespace peerq::detail::input {

/// The text form of one option of a queue, other than a `QueueList`.
struct PEERQ_API QueueParameter {
  explicit QueueParameter(const QueueOption& row);

  /// Stores the value of `text` in `options`. An error calls the parameter `label`.
  Result<void> read(std::string_view label, std::string_view text, QueueOptions& options) const;
  /// Returns the text that `read` reads back, or an empty one if the option is unset.
  std::string write(const QueueOptions& options) const;

  const QueueOption* option;
  /// Such as `retry_base`.
  std::string name;
  /// The values that it takes, for a help text: `TIME|none`, `standard|fifo`.
  std::string form;
  /// Its limits for a help text, such as ` (1ms to 12h)`, or empty.
  std::string range;
};

/// Every option of a queue except the lists, ordered by topic.
PEERQ_API std::span<const QueueParameter> queue_parameters();

/// Those of them that are fields of `TopicOptions`.
PEERQ_API std::vector<QueueParameter> topic_parameters();

/// Like `QueueParameter::read`, for one of `topic_parameters`.
PEERQ_API Result<void> read_topic_parameter(const QueueParameter& parameter, std::string_view label,
                                            std::string_view text, TopicOptions& options);

/// The text form of an option whose items are given one by one.
struct PEERQ_API QueueList {
  struct Item {
    /// Empty unless the list `has_keys`.
    std::string key;
    std::string text;
  };

  explicit QueueList(const QueueOption& row);

  /// Appends the item, or replaces the one with its key. An error calls the list `label`.
  Result<void> add(std::string_view label, const Item& item, QueueOptions& options) const;
  /// Removes the items, except those that store SQS attributes.
  void clear(QueueOptions& options) const;
  /// Returns the items that `add` reads back.
  std::vector<Item> items(const QueueOptions& options) const;

  const QueueOption* option;
  bool has_keys;
  /// The name of an item, followed by `.KEY` if it has a key.
  std::string pattern;
  /// The form of an item, for a help text.
  std::string form;
};

PEERQ_API std::span<const QueueList> queue_lists();

/// Replaces a password in the address, as in Celery's broker URL, by `**`. A network address with a login is
/// invalid either way, and errors, logs and tables quote it.
PEERQ_API std::string without_password(std::string address);

/// `true`, `yes`, `on` or `1`; `false`, `no`, `off` or `0`.
PEERQ_API Result<bool> read_switch(std::string_view text);

/// An RFC 3339 time, `2030-01-31T09:00:00+01:00`, as the time since 1970. A space may replace the `T`, and
/// the seconds may be left out. A time without `Z`, `UTC` or an offset is refused as ambiguous.
PEERQ_API Result<Milliseconds> read_time(std::string_view text);

/// `mon-fri`, `Sat, Sun`, `friday-monday`, `weekdays`, `weekends` or `daily`, as `DeliveryWindow::days`.
PEERQ_API Result<std::uint8_t> read_weekdays(std::string_view text);

/// `22:00-06:00 Europe/Berlin mon-fri`. The zone and the days are optional, and may be in either order.
PEERQ_API Result<DeliveryWindow> read_window(std::string_view text);

/// The form that `read_window` reads back.
PEERQ_API std::string window_text(const DeliveryWindow& window);

}  // namespace peerq::detail::input

#include "peerq/base/header_end.ipp"
