#include "tools/peerq/commands/parameters.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <set>
#include <utility>

#include "peerq/parameters.hpp"
#include "peerq/sqs_rules.hpp"

namespace peerq::tool {

namespace {

using Edit = Edits::value_type;

constexpr std::string_view tag_form = "--tag must be KEY=VALUE or none";

template <class Value>
Value read_for_flag(std::string_view flag, Result<Value> value) {
  if (!value) refuse_usage(fmt::format("{}: {}", flag, value.error().detail));
  return std::move(*value);
}

/// Reads the value at once, so that a bad one is a usage error.
Edit parameter_edit(const QueueParameter& parameter, const std::string& flag, const std::string& typed,
                    const ParameterWarning& warning) {
  QueueOptions read;
  if (const auto done = parameter.read(flag, typed, read); !done) refuse_usage(done.error().detail);
  if (parameter.form.starts_with("RATE")) {
    const double wanted = read_rate(typed).value();
    const std::string stored = parameter.write(read);
    if (std::abs(read_rate(stored).value() - wanted) > wanted / 1'000)
      warning(fmt::format("{} is rounded to {}", flag, stored));
  }
  return [&parameter, flag, typed](QueueOptions& options) { parameter.read(flag, typed, options).value(); };
}

/// Adds options that read their values while the command line is parsed, and record them as edits.
class ParameterOptions {
 public:
  ParameterOptions(CLI::App& command, std::shared_ptr<Edits> edits, bool shows_defaults,
                   ParameterWarning warning)
      : command_(command),
        edits_(std::move(edits)),
        shows_defaults_(shows_defaults),
        warning_(std::move(warning)) {}

  const ParameterWarning& warning() const noexcept { return warning_; }

  /// The heading in the help for the options that follow.
  void section(const char* name) { section_ = name; }

  template <class Text = std::string>
  CLI::Option* option(const std::string& flag, const std::string& type, const std::string& help,
                      const std::function<Edit(const Text&)>& read) {
    const auto record = [read, edits = edits_](const Text& typed) { edits->push_back(read(typed)); };
    return command_.add_option_function<Text>(flag, record, help)->type_name(type)->group(section_);
  }
  /// Adds `--NAME` for the library's parameter of this name.
  void value(const std::string& name, const std::string& help) {
    const QueueParameter& parameter = parameter_named(name);
    const std::string flag = "--" + name;
    option<std::string>(flag, parameter.form, help + parameter.range,
                        [&parameter, flag, warning = warning_](const std::string& typed) {
                          return parameter_edit(parameter, flag, typed, warning);
                        })
        ->default_str(shows_defaults_ ? parameter.write({}) : "");
  }
  /// Adds `--NAME` and `--no-NAME`.
  void toggle(const std::string& name, const char* help) {
    const auto record = [name, edits = edits_, warning = warning_](std::int64_t count) {
      edits->push_back(parameter_edit(parameter_named(name), name, count > 0 ? "true" : "false", warning));
    };
    command_.add_flag_function(fmt::format("--{0},!--no-{0}", name), record, help)->group(section_);
  }
  /// Adds a flag whose edit comes before all others, so that they override it.
  void preset(const char* flag, const char* help, void (*edit)(QueueOptions&)) {
    const auto record = [edit, edits = edits_](std::int64_t count) {
      if (count > 0) edits->emplace(edits->begin(), edit);
    };
    command_.add_flag_function(flag, record, help)->group(section_);
  }

 private:
  static const QueueParameter& parameter_named(std::string name) {
    std::replace(name.begin(), name.end(), '-', '_');
    const auto parameters = queue_parameters();
    const auto found = std::ranges::find(parameters, name, &QueueParameter::name);
    PEERQ_ASSERT(found != parameters.end());
    return *found;
  }

  CLI::App& command_;
  std::shared_ptr<Edits> edits_;
  bool shows_defaults_;
  ParameterWarning warning_;
  std::string section_;
};

void add_fixed(ParameterOptions& add) {
  add.section("Fixed at creation");
  add.value("type", "A fifo queue delivers the messages of each group in order");
  add.value("durability",
            "When messages reach the disk: before a send is acknowledged, within --sync-interval, or never");
  add.value("home",
            "Id of the peer that stores an interval or memory queue; 0 is the peer that you connect to");
  add.value("partitions", "Number of partitions; with more than one, only groups keep their order");
  add.value("deduplication-scope", "Compare deduplication ids across the whole queue, or within each group");
  add.value(
      "placement",
      "Store a sync queue on every peer, or on shards that are spread over the peers. The default is shared, "
      "unless peerq cluster shards has changed it");
  add.value(
      "beside",
      "Use the shards of this queue, so that one transaction can use both. It needs the same --partitions");
}

/// Adds hidden options that only explain why an update cannot take them.
void refuse_placement(ParameterOptions& add) {
  add.section("");
  for (const char* flag : {"--placement", "--beside"}) {
    add.option<std::string>(flag, "", "", [flag](const std::string&) -> Edit {
      refuse_usage(fmt::format("{} is fixed when a queue is created; {}", flag,
                               flag == std::string_view("--beside")
                                   ? "to change it, create another queue"
                                   : "peerq queue spread makes a shared queue a spread one"));
    });
  }
}

void add_sizes(ParameterOptions& add) {
  add.section("Capacity");
  add.value("max-message-size", "Largest message in bytes, attributes included");
  add.value("max-messages", "Most messages that the queue holds");
  add.value("max-bytes", "Most bytes that the queue holds; at least --max-message-size");
  add.value("overflow",
            "When the queue is full: reject the send, drop the oldest ready messages, or make the send wait");
}

void add_times(ParameterOptions& add) {
  add.section("Timing");
  add.value("sync-interval", "With durability interval, a crash loses at most this much");
  add.value("visibility-timeout", "How long a received message is hidden from other receivers");
  add.value("max-lease-time", "Longest lease, extensions included; at least --visibility-timeout");
  add.value("delay", "Delay of a message that has none of its own");
  add.value("time-to-live", "Time-to-live of a message that has none of its own");
  add.value("retention", "Longest time that any message is kept");
  add.section("Deduplication");
  add.value("deduplication-window", "How long a deduplication id is remembered");
  add.toggle("content-based-deduplication",
             "Use a hash of the body if a message has no deduplication id (off by default)");
}

void add_failures(ParameterOptions& add) {
  add.section("Retries and dead letters");
  add.value("max-receives",
            "Deliveries before a message is dead-lettered, or parked if there is no dead-letter queue");
  add.value("dead-letter-queue", "Queue that receives dead letters; it is created if it is missing");
  add.toggle("dead-letter-expired", "Also move expired messages to the dead-letter queue (on by default)");
  add.value("retry-base", "Delay before the first retry");
  add.value("retry-cap", "Longest delay before a retry");
  add.value("retry-factor", "Multiply the retry delay by this after each failure");
  add.value("retry-jitter", "Shorten each retry delay at random by up to this fraction");
  add.value("poison",
            "When a fifo message reaches --max-receives: its group continues without it, or is parked");
}

void add_rates(ParameterOptions& add) {
  add.section("Flow control");
  add.value("max-in-flight", "Most messages that are leased at a time");
  add.value("max-in-flight-per-group", "Most messages of one group that are leased at a time");
  add.value("rate", "Most deliveries from the queue, such as 50/s or 30/m");
  add.value("burst", "Deliveries at once under --rate after an idle time; 0 is one second's worth");
  add.value("group-rate", "Most deliveries from each group, such as 50/s or 30/m");
  add.value("group-burst",
            "Deliveries at once under --group-rate after an idle time; 0 is one second's worth");
}

Edit windows_edit(const std::vector<std::string>& typed) {
  std::vector<DeliveryWindow> windows;
  for (const std::string& text : typed) {
    if (!is_none(text)) windows.push_back(read_for_flag("--window", read_window(text)));
  }
  return [windows](QueueOptions& options) { options.windows = windows; };
}

Edit tags_edit(const std::vector<std::string>& typed, const ParameterWarning& warning) {
  std::set<std::string> keys;
  for (const std::string& tag : typed) {
    if (is_none(tag)) continue;
    const std::string key = pair_of(tag, tag_form).first;
    if (!keys.insert(key).second)
      warning(fmt::format("--tag {} is given twice; the last value is used", key));
  }
  return [typed](QueueOptions& options) {
    for (const std::string& tag : typed) {
      if (is_none(tag)) {
        std::erase_if(options.tags, [](const auto& old) { return !detail::is_sqs_attribute_tag(old.first); });
      } else {
        auto [key, value] = pair_of(tag, tag_form);
        options.tags.insert_or_assign(std::move(key), std::move(value));
      }
    }
  };
}

void add_order(ParameterOptions& add) {
  using Texts = std::vector<std::string>;
  take_one_each(add.option<Texts>("--window", "WINDOW|none",
                                  "Deliver only at these times, such as '22:00-06:00 Europe/Berlin mon-fri' "
                                  "(repeatable; UTC and every day by default)",
                                  windows_edit));
  add.section("Priorities");
  add.value("priority-mode", "Always deliver the highest priority first, or share deliveries by --weights");
  add.value("weights", "Shares of the priorities 0 to 9 in weighted mode (each 1 to 1000)");
  add.value("priority-aging",
            "In strict mode, raise a message's priority by one each time it has waited this long");
  add.section("Tags");
  take_one_each(add.option<Texts>(
      "--tag", "KEY=VALUE|none", "Set a tag (repeatable); none removes all tags, but keeps SQS attributes",
      [warning = add.warning()](const Texts& typed) { return tags_edit(typed, warning); }));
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

std::shared_ptr<Edits> add_parameters(CLI::App& command, bool creates, const ParameterWarning& warning) {
  auto edits = std::make_shared<Edits>();
  ParameterOptions add(command, edits, creates, warning);
  if (creates) add_fixed(add);
  add_sizes(add);
  add_times(add);
  add_failures(add);
  add_rates(add);
  add_order(add);
  add.section("SQS");
  add.preset(
      "--sqs-defaults",
      "Use the defaults of SQS instead of peerq's: messages of up to 1 MiB, which are deleted after 4 days",
      detail::apply_sqs_defaults);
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
