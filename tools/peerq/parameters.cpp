#include "parameters.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <ctime>
#include <iomanip>
#include <limits>
#include <sstream>
#include <utility>

namespace peerq::tool {

namespace {

Failure wrong(std::string what) { return {{errc::invalid_argument, std::move(what)}}; }

std::uint32_t thousandths(double number) { return static_cast<std::uint32_t>(std::llround(number * 1'000)); }

/// Adds options that write to a queue's parameters when they are given. They outlive it.
class ParameterOptions {
 public:
  ParameterOptions(CLI::App& command, std::shared_ptr<Edits> edits)
      : command_(command), edits_(std::move(edits)) {}

  template <class Value>
  CLI::Option* value(const char* name, const std::function<void(QueueOptions&, const Value&)>& set,
                     const char* what) {
    return command_.add_option_function<Value>(
        name,
        [=, edits = edits_](const Value& given) { edits->push_back([=](auto& to) { set(to, given); }); },
        what);
  }
  template <class Value>
  CLI::Option* number(const char* name, Value QueueOptions::*field, const char* what) {
    return value<Value>(
        name, [=](auto& to, const Value& given) { to.*field = given; }, what);
  }
  void time(const char* name, const std::function<void(QueueOptions&, Milliseconds)>& set, const char* what) {
    take_time(value<std::int64_t>(
        name, [=](auto& to, std::int64_t ms) { set(to, Milliseconds(ms)); }, what));
  }
  void time(const char* name, Milliseconds QueueOptions::*field, const char* what) {
    time(
        name, [=](auto& to, Milliseconds ms) { to.*field = ms; }, what);
  }
  /// What a queue may lack: `none` takes it away.
  template <class Value>
  void optional(const char* name, std::optional<Value> QueueOptions::*field, const auto& read,
                const char* type, const char* what) {
    const auto set = [=](auto& to, const std::string& text) {
      to.*field = is_none(text) ? std::nullopt : std::optional<Value>(need(read(text)));
    };
    value<std::string>(name, set, what)->type_name(fmt::format("{}|none", type));
  }
  template <class Enum>
  void choice(const char* name, Enum QueueOptions::*field, const std::map<std::string, Enum>& values,
              const char* what) {
    const auto set = [=](auto& to, const std::string& text) { to.*field = values.at(text); };
    value<std::string>(name, set, what)->check(CLI::IsMember(values));
  }
  /// With `--no-` before the name it is off.
  void flag(const std::string& name, bool QueueOptions::*field, const char* what) {
    command_.add_flag_function(
        fmt::format("--{0},!--no-{0}", name),
        [=, edits = edits_](std::int64_t count) {
          edits->push_back([=](auto& to) { to.*field = count > 0; });
        },
        what);
  }

 private:
  CLI::App& command_;
  std::shared_ptr<Edits> edits_;
};

void add_fixed(ParameterOptions& add) {
  add.choice<QueueType>("--type", &QueueOptions::type,
                        {{"standard", QueueType::standard}, {"fifo", QueueType::fifo}}, "Fixed at creation");
  add.choice<Durability>(
      "--durability", &QueueOptions::durability,
      {{"sync", Durability::sync}, {"interval", Durability::interval}, {"memory", Durability::memory}},
      "What an acknowledged send has survived; fixed at creation");
  add.number("--home", &QueueOptions::home,
             "Of interval or memory in a cluster: the peer that has it; 0 = the one that is asked");
  add.number("--partitions", &QueueOptions::partitions, "Parts that keep their own order; fixed at creation");
  add.choice<DeduplicationScope>("--deduplication-scope", &QueueOptions::deduplication_scope,
                                 {{"queue", DeduplicationScope::queue}, {"group", DeduplicationScope::group}},
                                 "Where a deduplication id counts; fixed at creation");
}

void add_sizes(ParameterOptions& add) {
  take_size(add.number("--max-message-size", &QueueOptions::max_message_size, "Largest message"));
  add.optional(
      "--max-messages", &QueueOptions::max_messages, [](const auto& text) { return read_number(text); },
      "UINT", "Most messages that it holds");
  add.optional("--max-bytes", &QueueOptions::max_bytes, &read_size, "SIZE", "Most bytes of messages");
  add.choice<Overflow>(
      "--overflow", &QueueOptions::overflow,
      {{"reject", Overflow::reject}, {"drop_oldest", Overflow::drop_oldest}, {"block", Overflow::block}},
      "What a send to a full queue gets");
}

void add_times(ParameterOptions& add) {
  add.time("--sync-interval", &QueueOptions::sync_interval, "With durability interval: how much may be lost");
  add.time("--visibility-timeout", &QueueOptions::visibility_timeout, "How long a lease lasts");
  add.time("--max-lease-time", &QueueOptions::max_lease_time, "How far it can be extended");
  add.time("--delay", &QueueOptions::delay, "Delay of messages");
  add.optional(
      "--time-to-live", &QueueOptions::time_to_live, [](const auto& text) { return read_duration(text); },
      "TIME", "After it, messages expire");
  add.optional(
      "--retention", &QueueOptions::retention, [](const auto& text) { return read_duration(text); }, "TIME",
      "How long messages are kept");
  add.time("--deduplication-window", &QueueOptions::deduplication_window,
           "How long deduplication ids are remembered");
  add.flag("content-based-deduplication", &QueueOptions::content_based_deduplication,
           "Make deduplication ids of bodies");
}

void add_failures(ParameterOptions& add) {
  add.number("--max-receives", &QueueOptions::max_receives, "Attempts before a dead letter; 0 = no limit");
  add.number("--dead-letter-queue", &QueueOptions::dead_letter_queue, "Where those go; '' = nowhere");
  add.flag("dead-letter-expired", &QueueOptions::dead_letter_expired,
           "Expired messages go there, too (default)");
  add.time(
      "--retry-base", [](auto& to, auto ms) { to.retry.base = ms; }, "First delay after a failure");
  add.time(
      "--retry-cap", [](auto& to, auto ms) { to.retry.cap = ms; }, "Longest delay after a failure");
  add.value<double>(
      "--retry-factor", [](auto& to, double n) { to.retry.factor_thousandths = thousandths(n); },
      "Each delay is so many times the one before");
  add.value<double>(
      "--retry-jitter", [](auto& to, double n) { to.retry.jitter_thousandths = thousandths(n); },
      "Chance takes off up to such a part, 0 to 1");
  add.choice<Poison>("--poison", &QueueOptions::poison,
                     {{"block", Poison::block}, {"park_group", Poison::park_group}},
                     "What a poison message does to its group (fifo)");
}

void add_rates(ParameterOptions& add) {
  const auto rate = [&add](const char* name, RateLimit QueueOptions::*field, const char* what) {
    const auto set = [=](auto& to, double n) {
      (to.*field).per_second_thousandths = static_cast<std::uint64_t>(std::llround(n * 1'000));
    };
    add.value<double>(name, set, what);
  };
  const auto burst = [&add](const char* name, RateLimit QueueOptions::*field, const char* what) {
    add.value<std::uint32_t>(
        name, [=](auto& to, std::uint32_t n) { (to.*field).burst = n; }, what);
  };
  add.number("--max-in-flight", &QueueOptions::max_in_flight, "Most messages in flight; 0 = no limit");
  add.number("--max-in-flight-per-group", &QueueOptions::max_in_flight_per_group, "The same of each group");
  rate("--rate", &QueueOptions::rate, "Deliveries a second; 0 = no limit");
  burst("--burst", &QueueOptions::rate, "Deliveries at once after a rest; 0 = those of a second");
  rate("--group-rate", &QueueOptions::group_rate, "Deliveries a second of each group");
  burst("--group-burst", &QueueOptions::group_rate, "Deliveries at once of each group");
}

void set_weights(QueueOptions& to, const std::string& text) {
  using Weight = decltype(to.weights)::value_type;
  const Json given = Json::parse('[' + text + ']', nullptr, false);
  const auto fits = [](const Json& one) {
    return one.is_number_unsigned() && one.get<std::uint64_t>() <= std::numeric_limits<Weight>::max();
  };
  if (given.size() != to.weights.size() || !std::all_of(given.begin(), given.end(), fits))
    throw wrong("weights are ten numbers with commas between them, not " + text);
  to.weights = given.get<decltype(to.weights)>();
}

void set_tags(QueueOptions& to, const std::vector<std::string>& tags) {
  for (const std::string& tag : tags) {
    if (tag == "none") {
      to.tags.clear();
    } else {
      auto [key, value] = pair_of(tag, "--tag is KEY=VALUE or none");
      to.tags.insert_or_assign(std::move(key), std::move(value));
    }
  }
}

void set_windows(QueueOptions& to, const std::vector<std::string>& windows) {
  to.windows.clear();
  for (const std::string& window : windows) {
    if (window != "none") to.windows.push_back(need(read_window(window)));
  }
}

void add_order(ParameterOptions& add) {
  add.choice<PriorityMode>("--priority-mode", &QueueOptions::priority_mode,
                           {{"strict", PriorityMode::strict}, {"weighted", PriorityMode::weighted}},
                           "How levels share");
  add.value<std::string>("--weights", set_weights,
                         "Share of each priority when weighted, from 0 to 9: 1,2,...");
  add.time("--priority-aging", &QueueOptions::priority_aging,
           "A message rises by a level each time it has waited so long; 0s = never");
  take_one_each(add.value<std::vector<std::string>>(
      "--window", set_windows,
      "Hand out only then, e.g. '22:00-06:00 Europe/Berlin mon,tue'; none = always"));
  take_one_each(
      add.value<std::vector<std::string>>("--tag", set_tags, "KEY=VALUE of your own; none = without"));
}

/// `30s` rather than `30000`.
std::string in_units(std::int64_t ms) {
  constexpr std::array<std::pair<std::int64_t, const char*>, 4> units{
      {{86'400'000, "d"}, {3'600'000, "h"}, {60'000, "m"}, {1'000, "s"}}};
  for (const auto& [size, name] : units) {
    if (ms % size == 0 && ms != 0) return fmt::format("{}{}", ms / size, name);
  }
  return fmt::format("{}ms", ms);
}

/// What a new queue has, beside each option in the help.
void show_defaults(CLI::App& command) {
  const Json defaults = parameters_of({});
  for (CLI::Option* option : command.get_options()) {
    std::string name = option->get_lnames().empty() ? "" : option->get_lnames().front();
    std::replace(name.begin(), name.end(), '-', '_');
    if (const auto ms = defaults.find(name + "_ms"); ms != defaults.end() && ms->is_number())
      option->default_str(in_units(ms->get<std::int64_t>()));
    const auto found = defaults.find(name);
    if (found == defaults.end() || option->get_expected_max() == 0) continue;
    if (found->is_number()) option->default_str(found->dump());
    if (found->is_string()) option->default_str(found->get<std::string>());
  }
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
  ParameterOptions add(command, edits);
  if (creates) add_fixed(add);
  add_sizes(add);
  add_times(add);
  add_failures(add);
  add_rates(add);
  add_order(add);
  if (creates) show_defaults(command);
  return edits;
}

QueueOptions edited(QueueOptions options, const Edits& edits) {
  for (const auto& edit : edits) edit(options);
  return options;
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
      {"tags", options.tags}};
}

}  // namespace peerq::tool
