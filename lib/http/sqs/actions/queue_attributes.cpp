#include "http/sqs/actions/queue_attributes.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "http/encoding.hpp"
#include "http/sqs/actions/parameters.hpp"

namespace peerq::http::sqs {

namespace {

/// One member of the JSON object in the reserved tag. The keys are stored: never change one.
struct StoredSetting {
  std::string_view key;
  std::int64_t QueueSettings::*field;
  IntegerRange range;
};

constexpr std::array<StoredSetting, 5> stored_settings{{
    {"wait", &QueueSettings::wait, wait_seconds},
    {"size", &QueueSettings::size, message_size_bytes},
    {"throughput_per_group", &QueueSettings::throughput_per_group, {0, 1}},
    {"allow_all", &QueueSettings::allow_all, {0, 1}},
    {"modified", &QueueSettings::modified, {0, INT64_MAX}},
}};

std::int64_t seconds_rounded_up(Milliseconds time) {
  return std::chrono::ceil<std::chrono::seconds>(time).count();
}

/// The assignment of a value to one attribute.
struct AttributeChange {
  std::string_view name;
  std::string_view value;
  QueueOptions& options;
  QueueSettings& settings;

  SqsError invalid(std::string_view rule) const {
    return {ErrorCode::invalid_attribute_value,
            fmt::format("{} is {}, but {}", name, quoted_input(value), rule)};
  }
  SqsError unsupported(std::string_view reason) const {
    return {ErrorCode::unsupported_operation, fmt::format("{} is not supported: {}", name, reason)};
  }
  MaybeError require_fifo() const {
    if (options.type == QueueType::fifo) return std::nullopt;
    return SqsError{ErrorCode::invalid_attribute_name, fmt::format("{} applies only to FIFO queues", name)};
  }
  SqsResult<std::int64_t> integer(IntegerRange range) const {
    const auto number = parse_decimal(value);
    if (number && *number >= range.min && *number <= range.max) return *number;
    return invalid(fmt::format("must be a whole number between {} and {}", range.min, range.max));
  }
  /// Returns whether the value is `second`.
  SqsResult<bool> choice(std::string_view first, std::string_view second) const {
    if (value == first || value == second) return value == second;
    return invalid(fmt::format("must be {} or {}", first, second));
  }
  SqsResult<bool> boolean() const {
    // Python's str() writes a capital letter, and SQS accepts it.
    if (value == "False" || value == "True") return value == "True";
    return choice("false", "true");
  }
};

MaybeError set_delay(const AttributeChange& change) {
  const auto seconds = change.integer(delay_seconds);
  if (!seconds) return seconds.error();
  change.options.delay = std::chrono::seconds(*seconds);
  return std::nullopt;
}

MaybeError set_maximum_size(const AttributeChange& change) {
  const auto bytes = change.integer(message_size_bytes);
  if (!bytes) return bytes.error();
  change.options.max_message_size = static_cast<std::uint64_t>(*bytes) + metadata_bytes_max;
  change.settings.size = *bytes == message_size_bytes.max ? 0 : *bytes;
  return std::nullopt;
}

MaybeError set_retention(const AttributeChange& change) {
  const auto seconds = change.integer(retention_seconds);
  if (!seconds) return seconds.error();
  change.options.retention = std::chrono::seconds(*seconds);
  return std::nullopt;
}

MaybeError set_receive_wait(const AttributeChange& change) {
  const auto seconds = change.integer(wait_seconds);
  if (!seconds) return seconds.error();
  change.settings.wait = *seconds;
  return std::nullopt;
}

MaybeError set_visibility(const AttributeChange& change) {
  const auto seconds = change.integer(visibility_seconds);
  if (!seconds) return seconds.error();
  change.options.visibility_timeout =
      std::max<Milliseconds>(std::chrono::seconds(*seconds), limits::visibility_timeout_min);
  return std::nullopt;
}

/// Returns the object that a policy's text holds; empty text is an empty object.
std::optional<nlohmann::json> parse_policy(std::string_view text) {
  constexpr std::size_t size_max = 4'096;
  if (text.size() > size_max) return std::nullopt;
  nlohmann::json policy = nlohmann::json::parse(text.empty() ? "{}" : text, nullptr, false);
  if (!policy.is_object()) return std::nullopt;
  return std::make_optional(std::move(policy));
}

MaybeError set_redrive_policy(const AttributeChange& change) {
  const auto policy = parse_policy(change.value);
  if (!policy) return change.invalid("must be a JSON object");
  QueueOptions& options = change.options;
  if (policy->empty()) {
    // A limit without a dead-letter queue, or the reverse, is the application's and is not shown as a policy.
    if (options.dead_letter_queue.empty() || options.max_receives == 0) return std::nullopt;
    options.dead_letter_queue.clear();
    options.max_receives = 0;
    return std::nullopt;
  }
  auto target = queue_name_in_arn(string_of(*policy, "deadLetterTargetArn"));
  if (!target) return change.invalid("deadLetterTargetArn must be the ARN of a queue");
  auto count = integer_of(*policy, "maxReceiveCount");
  if (!count) count = parse_decimal(string_of(*policy, "maxReceiveCount"));
  if (!count || *count < max_receive_counts.min || *count > max_receive_counts.max) {
    return change.invalid(fmt::format("maxReceiveCount must be between {} and {}", max_receive_counts.min,
                                      max_receive_counts.max));
  }
  if (policy->size() != 2) return change.invalid("may have only deadLetterTargetArn and maxReceiveCount");
  options.dead_letter_queue = std::move(*target);
  options.max_receives = static_cast<std::uint32_t>(*count);
  return std::nullopt;
}

MaybeError set_redrive_allow_policy(const AttributeChange& change) {
  const auto policy = parse_policy(change.value);
  if (!policy) return change.invalid("must be a JSON object");
  const bool allows_all = policy->size() == 1 && string_of(*policy, "redrivePermission") == "allowAll";
  if (!policy->empty() && !allows_all)
    return change.unsupported("any user who may manage a queue can use it as a dead-letter queue");
  change.settings.allow_all = allows_all ? 1 : 0;
  return std::nullopt;
}

MaybeError set_fifo(const AttributeChange& change) {
  const auto fifo = change.boolean();
  if (!fifo) return fifo.error();
  change.options.type = *fifo ? QueueType::fifo : QueueType::standard;
  return std::nullopt;
}

MaybeError set_content_based(const AttributeChange& change) {
  const auto enabled = change.boolean();
  if (!enabled) return enabled.error();
  if (MaybeError error = change.require_fifo()) return *enabled ? error : std::nullopt;
  change.options.content_based_deduplication = *enabled;
  return std::nullopt;
}

MaybeError set_deduplication_scope(const AttributeChange& change) {
  if (MaybeError error = change.require_fifo()) return error;
  const auto by_group = change.choice("queue", "messageGroup");
  if (!by_group) return by_group.error();
  change.options.deduplication_scope = *by_group ? DeduplicationScope::group : DeduplicationScope::queue;
  return std::nullopt;
}

MaybeError set_throughput_limit(const AttributeChange& change) {
  if (MaybeError error = change.require_fifo()) return error;
  const auto by_group = change.choice("perQueue", "perMessageGroupId");
  if (!by_group) return by_group.error();
  if (*by_group && change.options.deduplication_scope != DeduplicationScope::group)
    return change.invalid("that needs the DeduplicationScope messageGroup");
  change.settings.throughput_per_group = *by_group ? 1 : 0;
  return std::nullopt;
}

MaybeError refuse_policy(const AttributeChange& change) {
  if (change.value.empty()) return std::nullopt;
  return change.unsupported("give users their rights with `peerq user grant`");
}

constexpr std::string_view no_encryption = "peerq does not encrypt stored messages";

MaybeError refuse_kms_key(const AttributeChange& change) {
  if (change.value.empty()) return std::nullopt;
  return change.unsupported(no_encryption);
}

/// Terraform sends the default period even for a queue without a key.
MaybeError refuse_kms_period(const AttributeChange& change) {
  if (change.value.empty() || change.value == "300") return std::nullopt;
  return change.unsupported(no_encryption);
}

MaybeError refuse_managed_encryption(const AttributeChange& change) {
  const auto enabled = change.boolean();
  if (!enabled) return enabled.error();
  if (*enabled) return change.unsupported(no_encryption);
  return std::nullopt;
}

struct SettableAttribute {
  std::string_view name;
  MaybeError (*set)(const AttributeChange&);
};

/// In the order in which they are applied: some depend on the queue's type or its deduplication scope.
constexpr std::array<SettableAttribute, 15> settable_attributes{{
    {"FifoQueue", set_fifo},
    {"ContentBasedDeduplication", set_content_based},
    {"DeduplicationScope", set_deduplication_scope},
    {"FifoThroughputLimit", set_throughput_limit},
    {"DelaySeconds", set_delay},
    {"MaximumMessageSize", set_maximum_size},
    {"MessageRetentionPeriod", set_retention},
    {"ReceiveMessageWaitTimeSeconds", set_receive_wait},
    {"VisibilityTimeout", set_visibility},
    {"RedrivePolicy", set_redrive_policy},
    {"RedriveAllowPolicy", set_redrive_allow_policy},
    {"Policy", refuse_policy},
    {"KmsMasterKeyId", refuse_kms_key},
    {"KmsDataKeyReusePeriodSeconds", refuse_kms_period},
    {"SqsManagedSseEnabled", refuse_managed_encryption},
}};

MaybeError check_tag_key(std::string_view key) {
  if (key == settings_tag) return invalid_parameter(fmt::format("the tag \"{}\" is reserved", key));
  if (key.empty()) return invalid_parameter("the key of a tag must not be empty");
  return std::nullopt;
}

}  // namespace

QueueSettings settings_of(const QueueOptions& options) {
  QueueSettings settings;
  const auto tag = options.tags.find(std::string(settings_tag));
  if (tag == options.tags.end()) return settings;
  const nlohmann::json stored = nlohmann::json::parse(tag->second, nullptr, false);
  for (const auto& [key, field, range] : stored_settings) {
    const auto value = integer_of(stored, key);
    if (value && *value >= range.min && *value <= range.max) settings.*field = *value;
  }
  // The application has changed the limit since.
  if (options.max_message_size != static_cast<std::uint64_t>(settings.size) + metadata_bytes_max)
    settings.size = 0;
  return settings;
}

MaybeError store_settings(const QueueSettings& settings, QueueOptions& options) {
  nlohmann::json stored;
  for (const StoredSetting& setting : stored_settings) {
    if (settings.*setting.field != 0) stored[std::string(setting.key)] = settings.*setting.field;
  }
  options.tags.erase(std::string(settings_tag));
  const bool is_needed = stored.size() > (settings.modified != 0 ? 1U : 0U);
  if (options.tags.size() + (is_needed ? 1U : 0U) > limits::tags_max) {
    return invalid_parameter(fmt::format("a queue can have at most {} tags{}", limits::tags_max,
                                         is_needed ? ", and this queue's attributes need one of them" : ""));
  }
  if (!stored.empty() && options.tags.size() < limits::tags_max)
    options.tags.emplace(settings_tag, stored.dump());
  return std::nullopt;
}

std::uint64_t maximum_message_size(const QueueOptions& options) {
  if (const std::int64_t size = settings_of(options).size; size != 0) return static_cast<std::uint64_t>(size);
  return std::min(options.max_message_size, static_cast<std::uint64_t>(message_size_bytes.max));
}

bool has_zero_visibility(const QueueOptions& options) noexcept {
  return options.visibility_timeout == limits::visibility_timeout_min;
}

QueueOptions default_queue_options() {
  QueueOptions options;
  options.max_message_size = static_cast<std::uint64_t>(message_size_bytes.max) + metadata_bytes_max;
  options.retention = std::chrono::days(4);
  options.dead_letter_expired = false;
  return options;
}

AttributeValues read_attributes(const QueueOptions& options, std::string_view region) {
  const QueueSettings settings = settings_of(options);
  AttributeValues values;
  values["DelaySeconds"] = std::to_string(seconds_rounded_up(options.delay));
  values["MaximumMessageSize"] = std::to_string(maximum_message_size(options));
  if (options.retention)
    values["MessageRetentionPeriod"] = std::to_string(seconds_rounded_up(*options.retention));
  values["ReceiveMessageWaitTimeSeconds"] = std::to_string(settings.wait);
  values["VisibilityTimeout"] =
      std::to_string(has_zero_visibility(options) ? 0 : seconds_rounded_up(options.visibility_timeout));
  values["SqsManagedSseEnabled"] = "false";
  if (!options.dead_letter_queue.empty() && options.max_receives != 0) {
    values["RedrivePolicy"] = fmt::format(R"({{"deadLetterTargetArn":"{}","maxReceiveCount":{}}})",
                                          queue_arn(region, options.dead_letter_queue), options.max_receives);
  }
  if (settings.allow_all != 0) values["RedriveAllowPolicy"] = R"({"redrivePermission":"allowAll"})";
  if (options.type != QueueType::fifo) return values;
  values["FifoQueue"] = "true";
  values["ContentBasedDeduplication"] = options.content_based_deduplication ? "true" : "false";
  values["DeduplicationScope"] =
      options.deduplication_scope == DeduplicationScope::group ? "messageGroup" : "queue";
  values["FifoThroughputLimit"] = settings.throughput_per_group != 0 ? "perMessageGroupId" : "perQueue";
  return values;
}

bool is_settable_attribute(std::string_view name) noexcept {
  return std::any_of(settable_attributes.begin(), settable_attributes.end(),
                     [name](const SettableAttribute& attribute) { return attribute.name == name; });
}

MaybeError apply_attributes(const nlohmann::json& attributes, QueueOptions& options) {
  for (auto given = attributes.begin(); given != attributes.end(); ++given) {
    if (!is_settable_attribute(given.key())) {
      return SqsError{ErrorCode::invalid_attribute_name,
                      quoted_input(given.key()) + " is not an attribute that can be set"};
    }
  }
  const AttributeValues current = read_attributes(options, "");
  QueueSettings settings = settings_of(options);
  for (const auto& [name, set] : settable_attributes) {
    if (member_of(attributes, name).is_null()) continue;
    const std::string_view value = string_of(attributes, name);
    // Writing back what was read must not round or clamp an option that the application has set.
    if (const auto old = current.find(name); old != current.end() && old->second == value) continue;
    if (MaybeError error = set({name, value, options, settings})) return error;
  }
  return store_settings(settings, options);
}

MaybeError add_tags(const nlohmann::json& tags, QueueOptions& options) {
  for (auto tag = tags.begin(); tag != tags.end(); ++tag) {
    const auto& value = tag->get_ref<const std::string&>();
    if (MaybeError error = check_tag_key(tag.key())) return error;
    if (!is_xml_text(tag.key()) || !is_xml_text(value))
      return invalid_parameter(fmt::format("the tag {} has a control character", quoted_input(tag.key())));
    options.tags[tag.key()] = value;
  }
  return store_settings(settings_of(options), options);
}

MaybeError remove_tags(const nlohmann::json& keys, QueueOptions& options) {
  for (const nlohmann::json& element : keys) {
    const auto& key = element.get_ref<const std::string&>();
    if (MaybeError error = check_tag_key(key)) return error;
    options.tags.erase(key);
  }
  return std::nullopt;
}

}  // namespace peerq::http::sqs
