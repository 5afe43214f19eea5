#include "properties/pairs/features.hpp"

#include <map>
#include <stdexcept>
#include <utility>

#include "peerq/detail/parameters.hpp"

namespace peerq::test::pairs {
namespace {

struct Samples {
  /// Empty for a choice or a switch, which gets every value but its default.
  std::vector<std::string> values = {};
  /// See `Feature::prepare`.
  std::map<std::string, std::string> needs = {};
};

/// Each queue option needs a row. The limits and the short times are such that a trial reaches them.
const std::map<std::string, Samples, std::less<>> queue_samples = {
    {"type", {}},
    {"durability", {}},
    {"sync_interval", {{"1s"}, {{"durability", "interval"}}}},
    {"home", {{"1"}, {{"durability", "memory"}}}},
    {"partitions", {{"4"}}},
    {"max_message_size", {{"512"}}},
    {"max_messages", {{"2"}}},
    {"max_bytes", {{"1024"}, {{"max_message_size", "1024"}}}},
    {"overflow", {}},
    {"visibility_timeout", {{"1s"}}},
    {"max_lease_time", {{"1s"}, {{"visibility_timeout", "1s"}}}},
    {"delay", {{"300ms"}}},
    {"time_to_live", {{"1s", "1h"}}},
    {"retention", {{"1s", "1h"}}},
    {"max_receives", {{"1", "2"}}},
    {"dead_letter_queue", {{"dead"}, {{"max_receives", "2"}}}},
    {"dead_letter_expired", {{}, {{"dead_letter_queue", "dead"}, {"time_to_live", "1s"}}}},
    {"retry_base", {{"200ms"}}},
    {"retry_cap", {{"250ms"}, {{"retry_base", "200ms"}}}},
    {"retry_factor", {{"1"}, {{"retry_base", "200ms"}}}},
    {"retry_jitter", {{"1"}, {{"retry_base", "200ms"}}}},
    {"max_in_flight", {{"2"}}},
    {"max_in_flight_per_group", {{"1"}}},
    {"rate", {{"4/s"}}},
    {"burst", {{"1"}, {{"rate", "10/s"}}}},
    {"group_rate", {{"2/s"}}},
    {"group_burst", {{"1"}, {{"group_rate", "5/s"}}}},
    {"poison", {{"skip", "park_group"}, {{"type", "fifo"}, {"max_receives", "2"}}}},
    {"priority_mode", {}},
    {"weights", {{"10,9,8,7,6,5,4,3,2,1"}, {{"priority_mode", "weighted"}}}},
    {"priority_aging", {{"1s"}}},
    {"deduplication_window", {{"0s", "1h"}}},
    {"deduplication_scope", {}},
    {"content_based_deduplication", {}},
    {"windows", {{"22:14-22:13"}}},  // a simulation starts 40 s before it opens
    {"tags", {{"billing"}}},
    {"placement", {{}, {{"partitions", "2"}, {"deduplication_scope", "group"}}}},
    {"beside", {{"neighbor"}}},
    {"deduplication_mode", {{}, {{"deduplication_window", "200ms"}}}},
};

void set_queue_option(QueueOptions& options, std::string_view name, const std::string& value) {
  const detail::QueueOption& row = detail::queue_option(name);
  if (row.item_name.empty()) return detail::input::QueueParameter(row).read(name, value, options).value();
  const detail::input::QueueList list(row);
  list.add(name, {list.has_keys ? "team" : "", value}, options).value();
}

std::vector<std::string> other_choices(const detail::QueueOption& row) {
  std::vector<std::string> words = {"false", "true"};
  if (row.field.words != nullptr) words = row.field.words();
  words.erase(words.begin() + static_cast<std::ptrdiff_t>(row.field.get(QueueOptions{}).value()));
  return words;
}

void add_queue_options(std::vector<Feature>& features) {
  for (const detail::QueueOption& row : detail::queue_option_table()) {
    const auto found = queue_samples.find(row.name);
    if (found == queue_samples.end())
      throw std::logic_error("the queue option " + std::string(row.name) + " has no row in queue_samples");
    const Samples& samples = found->second;
    const auto prepare = [&samples](Setup& setup) {
      for (const auto& [name, value] : samples.needs) set_queue_option(setup.queue, name, value);
    };
    for (const std::string& value : samples.values.empty() ? other_choices(row) : samples.values) {
      const auto apply = [&row, value](Setup& setup) { set_queue_option(setup.queue, row.name, value); };
      features.push_back({found->first + "=" + value, apply, prepare});
    }
  }
}

std::string group_of(const JobPlan& job) { return "group-" + std::to_string(job.item % 2); }

/// Each wave names a time that is later than the last one's by more than the window of the unique modes.
Milliseconds postponement(const JobPlan& job) { return 100ms + job.wave * 1500ms; }

template <class Field, class Value>
struct SendSample {
  const char* name;
  Field SendOptions::* field;
  Value value;

  Feature feature() const {
    const auto set = [*this](SendOptions& options, const JobPlan& job) { options.*field = value(job); };
    return {std::string("send.") + name, [set](Setup& setup) { setup.send_options.emplace_back(set); }};
  }
};
template <class Field, class Value>
SendSample(const char*, Field SendOptions::*, Value) -> SendSample<Field, Value>;

template <class... Fields>
concept LeavesOutSendOption = requires(Fields... fields) { SendOptions{fields..., {}}; };

template <class... Fields, class... Values>
void add_send_samples(std::vector<Feature>& features, const SendSample<Fields, Values>&... samples) {
  static_assert(std::is_same_v<decltype(SendOptions{std::declval<Fields>()...}), SendOptions> &&
                    !LeavesOutSendOption<Fields...>,
                "each field of SendOptions needs a sample, in the order of their declarations");
  (features.push_back(samples.feature()), ...);
}

void add_send_options(std::vector<Feature>& features) {
  const auto key = [](const JobPlan& job) { return job.key(); };
  const auto time = [](const JobPlan& job) { return job.now + postponement(job); };
  const auto priority = [](const JobPlan& job) {
    return static_cast<std::uint8_t>((job.item + job.wave) % 3);
  };
  const auto always = [](auto value) { return [value = std::move(value)](const JobPlan&) { return value; }; };
  static const std::stop_source never_stopped;
  add_send_samples(features, SendSample{"delay", &SendOptions::delay, postponement},
                   SendSample{"deliver_at", &SendOptions::deliver_at, time},
                   SendSample{"time_to_live", &SendOptions::time_to_live, always(1s)},
                   SendSample{"attributes", &SendOptions::attributes, always(Attributes{{"trace", "7"}})},
                   SendSample{"reply_to", &SendOptions::reply_to, always("replies")},
                   SendSample{"correlation_id", &SendOptions::correlation_id, key},
                   SendSample{"priority", &SendOptions::priority, priority},
                   SendSample{"group_id", &SendOptions::group_id, group_of},
                   SendSample{"deduplication_id", &SendOptions::deduplication_id, key},
                   SendSample{"timeout", &SendOptions::timeout, always(5s)},
                   SendSample{"stop", &SendOptions::stop, always(never_stopped.get_token())},
                   SendSample{"subject", &SendOptions::subject, key},
                   SendSample{"unique_key", &SendOptions::unique_key, key});
  features.back().prepare = [](Setup& setup) {
    setup.queue.deduplication_mode = DeduplicationMode::keep_first;
    setup.queue.deduplication_window = 200ms;
  };
}

void add_ways(std::vector<Feature>& features) {
  const auto send = [&features](const std::string& name, SendWay way) {
    features.push_back({"send=" + name, [way](Setup& setup) { setup.send_way = way; }});
  };
  send("direct", SendWay::direct);
  send("batch", SendWay::batch);
  send("atomic_batch", SendWay::atomic_batch);
  send("transaction", SendWay::transaction);
  send("topic", SendWay::topic);
  send("schedule", SendWay::schedule);
  send("redrive", SendWay::redrive);
  send("bridge", SendWay::bridge);
  const auto consume = [&features](const std::string& name, ConsumeWay way) {
    features.push_back({"consume=" + name, [way](Setup& setup) { setup.consume_way = way; }});
  };
  consume("receive", ConsumeWay::receive);
  consume("batch", ConsumeWay::batch);
  consume("receive_and_delete", ConsumeWay::receive_and_delete);
  consume("receive_from", ConsumeWay::receive_from);
  consume("transaction", ConsumeWay::transaction);
  consume("lost_answers", ConsumeWay::lost_answers);
  consume("consumer", ConsumeWay::consumer);
  consume("prefetch", ConsumeWay::prefetch);
  consume("bridge", ConsumeWay::bridge);
  features.push_back({"failover", [](Setup& setup) { setup.has_failover = true; }});
  // The delay is longer than a trial, so only the early retry lets the failing job finish.
  const auto slow_retries = [](Setup& setup) {
    if (setup.queue.retry.base == 0ms) setup.queue.retry.base = 10min;
  };
  features.push_back({"retry_now", [](Setup& setup) { setup.retries_early = true; }, slow_retries});
}

}  // namespace

SendOptions Setup::options_for(const JobPlan& job) const {
  SendOptions options;
  for (const auto& set : send_options) set(options, job);
  const bool limits_groups = queue.max_in_flight_per_group != 0 || queue.group_rate != RateLimit{};
  if (queue.type == QueueType::fifo || limits_groups) options.group_id = group_of(job);
  const bool has_id = !options.deduplication_id.empty() || queue.content_based_deduplication;
  if (is_unique() && !has_id) options.unique_key = job.key();
  return options;
}

const std::vector<Feature>& all_features() {
  static const std::vector<Feature> all = [] {
    std::vector<Feature> features;
    add_queue_options(features);
    add_send_options(features);
    add_ways(features);
    return features;
  }();
  return all;
}

bool exclude_each_other(const Feature& one, const Feature& other) {
  const auto subject = [](const Feature& feature) { return feature.name.substr(0, feature.name.find('=')); };
  const Setup both = setup_of({&one, &other});
  return subject(one) == subject(other) || (both.has_bridge() && both.has_failover);
}

std::vector<Combination> all_pairs() {
  const std::vector<Feature>& features = all_features();
  std::vector<Combination> result;
  for (auto one = features.begin(); one != features.end(); ++one) {
    for (auto other = one + 1; other != features.end(); ++other) {
      if (!exclude_each_other(*one, *other)) result.push_back({&*one, &*other});
    }
  }
  return result;
}

Setup setup_of(const Combination& combination) {
  Setup setup;
  for (const Feature* feature : combination) feature->prepare(setup);
  for (const Feature* feature : combination) feature->apply(setup);
  // The default backoff would outlast the short times of a trial.
  if (setup.queue.retry.base == 0ms) setup.queue.retry.base = 20ms;
  return setup;
}

std::string describe(const Combination& combination) {
  std::string text;
  for (const Feature* feature : combination) text += (text.empty() ? "" : " + ") + feature->name;
  return text;
}

}  // namespace peerq::test::pairs
