#include "tools/peerq/commands/parameters.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <iostream>
#include <limits>
#include <sstream>
#include <utility>

namespace peerq::tool {

namespace {

/// Selects one field of the options: a pointer to a member, or a function for a nested one.
template <class Value>
using ParameterField = std::function<Value&(QueueOptions&)>;

template <class Value>
Value read_for_flag(std::string_view flag, Result<Value> value) {
  if (!value) refuse_usage(fmt::format("{}: {}", flag, value.error().detail));
  return std::move(*value);
}

bool means_no_limit(std::string_view text) {
  const std::string word = folded(text);
  return word == "none" || word == "unlimited" || word == "never" || word == "off";
}

/// The values that a numeric parameter takes, in the integer units that the queue stores.
struct ParameterRange {
  enum class Kind : std::uint8_t { count, size, time, thousandths };

  Kind kind;
  std::uint64_t min;
  std::uint64_t max;
  /// Whether `none` and 0 turn the parameter off. Both are stored as 0.
  bool zero_is_none = false;

  const char* type_name() const {
    return std::array{"N", "SIZE", "TIME", "NUMBER"}.at(static_cast<std::size_t>(kind));
  }
  std::string text(std::uint64_t value) const {
    if (kind == Kind::size) return size_text(value);
    if (kind == Kind::time) return duration_text(Milliseconds(value));
    return kind == Kind::count ? std::to_string(value)
                               : fmt::format("{}", static_cast<double>(value) / 1'000);
  }
  /// For the help, which leaves out limits that nobody reaches.
  std::string hint() const {
    return max > 1'000'000'000 && kind != Kind::time ? "" : bounds(" (", " to ") + ")";
  }
  std::string bounds(const char* before, const char* between) const {
    return before + text(min) + between + text(max);
  }
  std::uint64_t read(std::string_view flag, const std::string& typed) const {
    if (zero_is_none && means_no_limit(typed)) return 0;
    const std::uint64_t value = read_unchecked(flag, typed);
    if ((value >= min && value <= max) || (value == 0 && zero_is_none)) return value;
    refuse_usage(fmt::format("{} must be {}{}, not {}", flag, bounds("between ", " and "),
                             zero_is_none ? ", or none" : "", typed));
  }
  std::uint64_t read_unchecked(std::string_view flag, const std::string& typed) const {
    if (kind == Kind::count) return read_for_flag(flag, read_number(typed));
    if (kind == Kind::size) return read_for_flag(flag, read_size(typed));
    if (kind == Kind::time)
      return static_cast<std::uint64_t>(read_for_flag(flag, read_duration(typed)).count());
    const double number = std::min(read_for_flag(flag, read_decimal(typed)), 1e12);
    return static_cast<std::uint64_t>(std::llround(number * 1'000));
  }
};

ParameterRange counts(std::uint64_t min, std::uint64_t max) {
  return {ParameterRange::Kind::count, min, max};
}
ParameterRange sizes(std::uint64_t max) { return {ParameterRange::Kind::size, 1, max}; }
ParameterRange times(Milliseconds min, Milliseconds max) {
  return {ParameterRange::Kind::time, static_cast<std::uint64_t>(min.count()),
          static_cast<std::uint64_t>(max.count())};
}
ParameterRange or_none(ParameterRange range) {
  range.zero_is_none = true;
  return range;
}

/// A queue stores thousandths per second, and 0 means no limit: a slower rate must not round to that.
std::uint64_t rate_thousandths(std::string_view flag, const std::string& typed) {
  const double wanted = read_for_flag(flag, read_rate(typed)) * 1'000;
  if (wanted != 0 && (wanted < 0.999'999 || wanted > static_cast<double>(limits::rate_thousandths_max))) {
    refuse_usage(fmt::format("{} must be between 0.001/s (3.6/h) and {}/s, or none, not {}", flag,
                             limits::rate_thousandths_max / 1'000, typed));
  }
  const double stored = std::round(wanted);
  if (std::abs(stored - wanted) > wanted / 1'000)
    std::cerr << fmt::format("peerq: warning: {} is rounded to {}/s\n", flag, stored / 1'000);
  return static_cast<std::uint64_t>(stored);
}

/// Adds options that read their values while the command line is parsed, and record them as edits.
class ParameterOptions {
 public:
  using Edit = Edits::value_type;

  ParameterOptions(CLI::App& command, std::shared_ptr<Edits> edits, bool shows_defaults)
      : command_(command), edits_(std::move(edits)), shows_defaults_(shows_defaults) {}

  /// The heading in the help for the options that follow.
  void section(const char* name) { section_ = name; }

  template <class Text = std::string>
  CLI::Option* option(const char* flag, const std::string& type, const std::string& initial,
                      const std::string& help, const std::function<Edit(const Text&)>& read) {
    const auto record = [read, edits = edits_](const Text& typed) { edits->push_back(read(typed)); };
    return command_.add_option_function<Text>(flag, record, help)
        ->type_name(type)
        ->default_str(shows_defaults_ ? initial : "")
        ->group(section_);
  }
  /// An integer or a duration.
  template <class Value>
  void number(const char* flag, const ParameterField<Value>& field, ParameterRange range, const char* help) {
    std::uint64_t initial = 0;
    if constexpr (std::is_integral_v<Value>)
      initial = field(defaults_);
    else
      initial = static_cast<std::uint64_t>(field(defaults_).count());
    option<std::string>(
        flag, std::string(range.type_name()) + (range.zero_is_none ? "|none" : ""),
        range.zero_is_none && initial == 0 ? "none" : range.text(initial), help + range.hint(),
        [=](const std::string& typed) { return set(field, static_cast<Value>(range.read(flag, typed))); });
  }
  template <class Value>
  void number(const char* flag, Value QueueOptions::*field, ParameterRange range, const char* help) {
    number(flag, ParameterField<Value>(field), range, help);
  }
  template <class Value>
  void optional(const char* flag, std::optional<Value> QueueOptions::*field, ParameterRange range,
                const char* help) {
    option<std::string>(flag, fmt::format("{}|none", range.type_name()), "none", help + range.hint(),
                        [=](const std::string& typed) {
                          std::optional<Value> value;
                          if (!means_no_limit(typed)) value = Value(range.read(flag, typed));
                          return set<std::optional<Value>>(field, value);
                        });
  }
  /// `words` are in the order of the enumerators.
  template <class Enum>
  void choice(const char* flag, Enum QueueOptions::*field, const std::vector<std::string>& words,
              const char* help) {
    option<std::string>(
        flag, fmt::format("{}", fmt::join(words, "|")), words.at(static_cast<std::size_t>(defaults_.*field)),
        help, [=](const std::string& typed) {
          return set<Enum>(field, static_cast<Enum>(read_for_flag(flag, read_word(typed, words))));
        });
  }
  /// Adds `--NAME` and `--no-NAME`.
  void toggle(const std::string& name, bool QueueOptions::*field, const char* help) {
    const auto record = [field, edits = edits_](std::int64_t count) {
      edits->push_back(set<bool>(field, count > 0));
    };
    command_.add_flag_function(fmt::format("--{0},!--no-{0}", name), record, help)->group(section_);
  }

  template <class Value>
  static Edit set(const ParameterField<Value>& field, const Value& value) {
    return [field, value](QueueOptions& options) { field(options) = value; };
  }

 private:
  CLI::App& command_;
  std::shared_ptr<Edits> edits_;
  bool shows_defaults_;
  QueueOptions defaults_;
  std::string section_;
};

void add_fixed(ParameterOptions& add) {
  add.section("Fixed at creation");
  add.choice("--type", &QueueOptions::type, {"standard", "fifo"},
             "A fifo queue delivers the messages of each group in order");
  add.choice("--durability", &QueueOptions::durability, {"sync", "interval", "memory"},
             "When messages reach the disk: before a send is acknowledged, within --sync-interval, or never");
  add.number("--home", &QueueOptions::home, counts(0, std::numeric_limits<std::uint64_t>::max()),
             "Id of the peer that stores an interval or memory queue; 0 is the peer that you connect to");
  add.number("--partitions", &QueueOptions::partitions, counts(1, limits::partitions_max),
             "Number of partitions; with more than one, only groups keep their order");
  add.choice("--deduplication-scope", &QueueOptions::deduplication_scope, {"queue", "group"},
             "Compare deduplication ids across the whole queue, or within each group");
  add.option<std::string>(
      "--placement", "shared|spread", "",
      "Store a sync queue on every peer, or on shards that are spread over the peers. The default is shared, "
      "unless peerq cluster shards has changed it",
      [](const std::string& typed) {
        const bool spreads = read_for_flag("--placement", read_word(typed, {"shared", "spread"})) == 1;
        return ParameterOptions::set<QueuePlacement>(
            &QueueOptions::placement, spreads ? QueuePlacement::spread : QueuePlacement::shared);
      });
  add.option<std::string>(
      "--beside", "NAME", "",
      "Use the shards of this queue, so that one transaction can use both. It needs the same --partitions",
      [](const std::string& typed) {
        if (typed.empty()) refuse_usage("--beside needs the name of a queue");
        return ParameterOptions::set<std::string>(&QueueOptions::beside, typed);
      });
}

/// Adds hidden options that only explain why an update cannot take them.
void refuse_placement(ParameterOptions& add) {
  add.section("");
  for (const char* flag : {"--placement", "--beside"}) {
    add.option<std::string>(flag, "", "", "", [flag](const std::string&) -> ParameterOptions::Edit {
      refuse_usage(fmt::format("{} is fixed when a queue is created; {}", flag,
                               flag == std::string_view("--beside")
                                   ? "to change it, create another queue"
                                   : "peerq queue spread makes a shared queue a spread one"));
    });
  }
}

void add_sizes(ParameterOptions& add) {
  add.section("Capacity");
  add.number("--max-message-size", &QueueOptions::max_message_size, sizes(limits::max_message_size_max),
             "Largest message in bytes, attributes included");
  add.optional("--max-messages", &QueueOptions::max_messages, counts(0, limits::max_messages_max),
               "Most messages that the queue holds");
  add.optional("--max-bytes", &QueueOptions::max_bytes, sizes(limits::max_bytes_max),
               "Most bytes that the queue holds; at least --max-message-size");
  add.choice(
      "--overflow", &QueueOptions::overflow, {"reject", "drop_oldest", "block"},
      "When the queue is full: reject the send, drop the oldest ready messages, or make the send wait");
}

void add_times(ParameterOptions& add) {
  add.section("Timing");
  add.number("--sync-interval", &QueueOptions::sync_interval,
             times(limits::sync_interval_min, limits::sync_interval_max),
             "With durability interval, a crash loses at most this much");
  add.number("--visibility-timeout", &QueueOptions::visibility_timeout,
             times(limits::visibility_timeout_min, limits::visibility_timeout_max),
             "How long a received message is hidden from other receivers");
  add.number("--max-lease-time", &QueueOptions::max_lease_time,
             times(limits::visibility_timeout_min, limits::max_lease_time_max),
             "Longest lease, extensions included; at least --visibility-timeout");
  add.number("--delay", &QueueOptions::delay, times({}, limits::delay_max),
             "Delay of a message that has none of its own");
  add.optional("--time-to-live", &QueueOptions::time_to_live,
               times(limits::time_to_live_min, limits::expiry_max),
               "Time-to-live of a message that has none of its own");
  add.optional("--retention", &QueueOptions::retention, times(limits::retention_min, limits::expiry_max),
               "Longest time that any message is kept");
  add.section("Deduplication");
  add.number("--deduplication-window", &QueueOptions::deduplication_window,
             times({}, limits::deduplication_window_max), "How long a deduplication id is remembered");
  add.toggle("content-based-deduplication", &QueueOptions::content_based_deduplication,
             "Use a hash of the body if a message has no deduplication id (off by default)");
}

void add_failures(ParameterOptions& add) {
  add.section("Retries and dead letters");
  add.number("--max-receives", &QueueOptions::max_receives, or_none(counts(1, limits::max_receives_max)),
             "Deliveries before a message is dead-lettered, or parked if there is no dead-letter queue");
  add.option<std::string>("--dead-letter-queue", "NAME|none", "none",
                          "Queue that receives dead letters; it is created if it is missing",
                          [](const std::string& typed) {
                            return ParameterOptions::set<std::string>(&QueueOptions::dead_letter_queue,
                                                                      is_none(typed) ? "" : typed);
                          });
  add.toggle("dead-letter-expired", &QueueOptions::dead_letter_expired,
             "Also move expired messages to the dead-letter queue (on by default)");
  add.number<Milliseconds>(
      "--retry-base", [](QueueOptions& of) -> auto& { return of.retry.base; },
      times({}, limits::retry_base_max), "Delay before the first retry");
  add.number<Milliseconds>(
      "--retry-cap", [](QueueOptions& of) -> auto& { return of.retry.cap; }, times({}, limits::retry_cap_max),
      "Longest delay before a retry");
  add.number<std::uint32_t>(
      "--retry-factor", [](QueueOptions& of) -> auto& { return of.retry.factor_thousandths; },
      {ParameterRange::Kind::thousandths, 1'000, 10'000},
      "Multiply the retry delay by this after each failure");
  add.number<std::uint32_t>(
      "--retry-jitter", [](QueueOptions& of) -> auto& { return of.retry.jitter_thousandths; },
      {ParameterRange::Kind::thousandths, 0, 1'000},
      "Shorten each retry delay at random by up to this fraction");
  add.choice("--poison", &QueueOptions::poison, {"block", "park_group"},
             "When a fifo message reaches --max-receives: its group continues without it, or is parked");
}

void add_rate(ParameterOptions& add, RateLimit QueueOptions::*field, const char* rate_flag,
              const char* burst_flag, std::string_view scope) {
  const ParameterField<std::uint64_t> rate = [field](QueueOptions& of) -> auto& {
    return (of.*field).per_second_thousandths;
  };
  add.option<std::string>(rate_flag, "RATE|none", "none",
                          fmt::format("Most deliveries {}, such as 50/s or 30/m", scope),
                          [=](const std::string& typed) {
                            return ParameterOptions::set(rate, rate_thousandths(rate_flag, typed));
                          });
  const std::string help =
      fmt::format("Deliveries at once under {} after an idle time; 0 is one second's worth", rate_flag);
  add.number<std::uint32_t>(
      burst_flag, [field](QueueOptions& of) -> auto& { return (of.*field).burst; },
      counts(0, limits::burst_max), help.c_str());
}

void add_rates(ParameterOptions& add) {
  add.section("Flow control");
  add.number("--max-in-flight", &QueueOptions::max_in_flight, or_none(counts(1, limits::max_in_flight_max)),
             "Most messages that are leased at a time");
  add.number("--max-in-flight-per-group", &QueueOptions::max_in_flight_per_group,
             or_none(counts(1, limits::max_in_flight_max)),
             "Most messages of one group that are leased at a time");
  add_rate(add, &QueueOptions::rate, "--rate", "--burst", "from the queue");
  add_rate(add, &QueueOptions::group_rate, "--group-rate", "--group-burst", "from each group");
}

ParameterOptions::Edit weights_edit(const std::string& typed) {
  std::string spaced = folded(typed);
  std::replace_if(
      spaced.begin(), spaced.end(), [](char c) { return c == ',' || c == '[' || c == ']'; }, ' ');
  std::istringstream words(spaced);
  auto weights = limits::weights_default;
  std::size_t count = 0;
  for (std::string word; words >> word; ++count) {
    const auto weight = counts(limits::weight_min, limits::weight_max).read("each of --weights", word);
    if (count < weights.size()) weights[count] = static_cast<std::uint16_t>(weight);
  }
  if (count != weights.size()) {
    refuse_usage(fmt::format("--weights needs ten numbers, one for each priority, as in {}; '{}' has {}",
                             fmt::join(limits::weights_default, ","), typed, count));
  }
  return [weights](QueueOptions& options) { options.weights = weights; };
}

ParameterOptions::Edit windows_edit(const std::vector<std::string>& typed) {
  std::vector<DeliveryWindow> windows;
  for (const std::string& text : typed) {
    if (!is_none(text)) windows.push_back(read_for_flag("--window", read_window(text)));
  }
  return [windows](QueueOptions& options) { options.windows = windows; };
}

ParameterOptions::Edit tags_edit(const std::vector<std::string>& typed) {
  return [typed](QueueOptions& options) {
    for (const std::string& tag : typed) {
      if (is_none(tag)) {
        options.tags.clear();
      } else {
        auto [key, value] = pair_of(tag, "--tag must be KEY=VALUE or none");
        options.tags.insert_or_assign(std::move(key), std::move(value));
      }
    }
  };
}

void add_order(ParameterOptions& add) {
  using Texts = std::vector<std::string>;
  take_one_each(add.option<Texts>("--window", "WINDOW|none", "",
                                  "Deliver only at these times, such as '22:00-06:00 Europe/Berlin mon-fri' "
                                  "(repeatable; UTC and every day by default)",
                                  windows_edit));
  add.section("Priorities");
  add.choice("--priority-mode", &QueueOptions::priority_mode, {"strict", "weighted"},
             "Always deliver the highest priority first, or share deliveries by --weights");
  add.option<std::string>("--weights", "N,...", fmt::format("{}", fmt::join(limits::weights_default, ",")),
                          "Shares of the priorities 0 to 9 in weighted mode (each 1 to 1000)", weights_edit);
  add.number("--priority-aging", &QueueOptions::priority_aging,
             or_none(times(limits::priority_aging_min, limits::priority_aging_max)),
             "In strict mode, raise a message's priority by one each time it has waited this long");
  add.section("Tags");
  take_one_each(add.option<Texts>("--tag", "KEY=VALUE|none", "",
                                  "Set a tag (repeatable); none removes all tags", tags_edit));
}

template <class T>
Json optional(const std::optional<T>& value) {
  if (!value) return nullptr;
  if constexpr (requires { value->count(); })
    return value->count();
  else
    return *value;
}

Json windows_of(const QueueOptions& options) {
  Json out = Json::array();
  for (const auto& window : options.windows) out.push_back(window_text(window));
  return out;
}

double per_second(const RateLimit& rate) { return static_cast<double>(rate.per_second_thousandths) / 1'000; }

}  // namespace

std::shared_ptr<Edits> add_parameters(CLI::App& command, bool creates) {
  auto edits = std::make_shared<Edits>();
  ParameterOptions add(command, edits, creates);
  if (creates) add_fixed(add);
  add_sizes(add);
  add_times(add);
  add_failures(add);
  add_rates(add);
  add_order(add);
  if (!creates) refuse_placement(add);
  return edits;
}

QueueOptions edited(QueueOptions options, const Edits& edits) {
  for (const auto& edit : edits) edit(options);
  return options;
}

Json placement_of(const QueueOptions& options) {
  if (options.durability != Durability::sync) return nullptr;
  return options.placement == QueuePlacement::spread ? "spread" : "shared";
}

Json parameters_of(const QueueOptions& options) {
  constexpr std::array durabilities{"sync", "interval", "memory"};
  constexpr std::array overflows{"reject", "drop_oldest", "block"};
  return {
      {"type", options.type == QueueType::fifo ? "fifo" : "standard"},
      {"durability", durabilities.at(static_cast<std::size_t>(options.durability))},
      {"sync_interval_ms", options.sync_interval.count()},
      {"home", options.home},
      {"partitions", options.partitions},
      {"max_message_size", options.max_message_size},
      {"max_messages", optional(options.max_messages)},
      {"max_bytes", optional(options.max_bytes)},
      {"overflow", overflows.at(static_cast<std::size_t>(options.overflow))},
      {"visibility_timeout_ms", options.visibility_timeout.count()},
      {"max_lease_time_ms", options.max_lease_time.count()},
      {"delay_ms", options.delay.count()},
      {"time_to_live_ms", optional(options.time_to_live)},
      {"retention_ms", optional(options.retention)},
      {"max_receives", options.max_receives},
      {"dead_letter_queue", options.dead_letter_queue},
      {"dead_letter_expired", options.dead_letter_expired},
      {"retry_base_ms", options.retry.base.count()},
      {"retry_cap_ms", options.retry.cap.count()},
      {"retry_factor", static_cast<double>(options.retry.factor_thousandths) / 1'000},
      {"retry_jitter", static_cast<double>(options.retry.jitter_thousandths) / 1'000},
      {"max_in_flight", options.max_in_flight},
      {"max_in_flight_per_group", options.max_in_flight_per_group},
      {"rate", per_second(options.rate)},
      {"burst", options.rate.burst},
      {"group_rate", per_second(options.group_rate)},
      {"group_burst", options.group_rate.burst},
      {"poison", options.poison == Poison::block ? "block" : "park_group"},
      {"priority_mode", options.priority_mode == PriorityMode::strict ? "strict" : "weighted"},
      {"weights", options.weights},
      {"priority_aging_ms", options.priority_aging.count()},
      {"deduplication_window_ms", options.deduplication_window.count()},
      {"deduplication_scope", options.deduplication_scope == DeduplicationScope::queue ? "queue" : "group"},
      {"content_based_deduplication", options.content_based_deduplication},
      {"windows", windows_of(options)},
      {"tags", options.tags},
      {"placement", placement_of(options)}};
}

}  // namespace peerq::tool
