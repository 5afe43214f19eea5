#include "http/sqs/actions/queue_attributes.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "http/encoding.hpp"
#include "http/sqs/actions/parameters.hpp"
#include "http/sqs/actions/policies.hpp"
#include "os/parsing.hpp"

namespace peerq::http::sqs {

namespace {

constexpr std::string_view allow_all_policy = R"({"redrivePermission":"allowAll"})";

bool reports_group_scope(const QueueOptions& options, const QueueSettings& settings) noexcept {
  if (settings.reported_scope != 0) return settings.reported_scope == 2;
  return options.deduplication_scope == DeduplicationScope::group;
}

std::int64_t seconds_rounded_up(Milliseconds time) {
  return std::chrono::ceil<std::chrono::seconds>(time).count();
}

/// The assignment of a value to one attribute.
struct AttributeChange {
  std::string_view name;
  std::string_view value;
  QueueOptions& options;
  QueueSettings& settings;
  std::string_view region = {};
  /// The call is CreateQueue, so it may choose what is fixed afterwards.
  bool is_creation = false;
  /// The queue's name, or empty if it does not exist yet.
  std::string_view queue = {};

  SqsError invalid(std::string_view rule) const {
    return {ErrorCode::invalid_attribute_value,
            fmt::format("{} is {}, but {}", name, quoted_input(value), rule)};
  }
  /// SQS reports a bad redrive policy with another code than other bad values.
  SqsError invalid_redrive(std::string_view rule) const { return invalid_parameter(invalid(rule).message); }
  void require_fifo() const {
    if (options.type != QueueType::fifo)
      throw SqsError{ErrorCode::invalid_attribute_name, fmt::format("{} applies only to FIFO queues", name)};
  }
  std::int64_t integer(IntegerRange range) const {
    const auto number = os::parse_integer<std::int64_t>(value);
    if (number && *number >= range.min && *number <= range.max) return *number;
    throw invalid(fmt::format("must be a whole number between {} and {}", range.min, range.max));
  }
  Milliseconds seconds(IntegerRange range) const { return std::chrono::seconds(integer(range)); }

  /// Returns whether the value is `second`.
  bool choice(std::string_view first, std::string_view second) const {
    if (value == first || value == second) return value == second;
    throw invalid(fmt::format("must be {} or {}", first, second));
  }
  bool boolean() const {
    // Python's str() writes a capital letter, and SQS accepts it.
    if (value == "False" || value == "True") return value == "True";
    return choice("false", "true");
  }
};

void set_delay(const AttributeChange& change) { change.options.delay = change.seconds(delay_seconds); }

void set_maximum_size(const AttributeChange& change) {
  const std::int64_t bytes = change.integer(message_size_bytes);
  change.options.max_message_size = static_cast<std::uint64_t>(bytes) + metadata_bytes_max;
  change.settings.size = bytes == message_size_bytes.max ? 0 : bytes;
}

void set_retention(const AttributeChange& change) {
  change.options.retention = change.seconds(retention_seconds);
}

void set_receive_wait(const AttributeChange& change) { change.settings.wait = change.integer(wait_seconds); }

void set_visibility(const AttributeChange& change) {
  change.options.visibility_timeout =
      std::max(change.seconds(visibility_seconds), limits::visibility_timeout_min);
}

void set_redrive_policy(const AttributeChange& change) {
  const auto document = parse_policy(change.value);
  if (!document) throw change.invalid_redrive("must be a JSON object");
  const nlohmann::json& policy = document->object;
  QueueOptions& options = change.options;
  change.settings.dead_letter_arn.clear();
  change.settings.self_redrive_count = 0;
  if (policy.empty()) {
    // A limit without a dead-letter queue, or the reverse, is the application's and is not shown as a policy.
    if (options.dead_letter_queue.empty() || options.max_receives == 0) return;
    options.dead_letter_queue.clear();
    options.max_receives = 0;
    return;
  }
  const std::string_view arn = string_of(policy, "deadLetterTargetArn");
  auto target = queue_name_in_arn(arn);
  if (!target || !is_xml_text(arn))
    throw change.invalid_redrive("deadLetterTargetArn must be the ARN of a queue");
  auto count = integer_of(policy, "maxReceiveCount");
  if (!count) count = os::parse_integer<std::int64_t>(string_of(policy, "maxReceiveCount"));
  if (!count || *count < max_receive_counts.min || *count > max_receive_counts.max) {
    throw change.invalid_redrive(fmt::format("maxReceiveCount must be between {} and {}",
                                             max_receive_counts.min, max_receive_counts.max));
  }
  if (policy.size() != 2)
    throw change.invalid_redrive("may have only deadLetterTargetArn and maxReceiveCount");
  if (*target == change.queue) {
    change.settings.dead_letter_arn = arn;
    change.settings.self_redrive_count = *count;
    options.dead_letter_queue.clear();
    options.max_receives = 0;
    return;
  }
  if (arn != queue_arn(change.region, *target)) change.settings.dead_letter_arn = arn;
  options.dead_letter_queue = std::move(*target);
  options.max_receives = static_cast<std::uint32_t>(*count);
}

void set_redrive_allow_policy(const AttributeChange& change) {
  const auto policy = parse_policy(change.value);
  if (!policy) throw change.invalid_redrive("must be a JSON object");
  if (!policy->compact.empty()) {
    const std::string fault = redrive_allow_policy_fault(policy->object);
    if (!fault.empty()) throw change.invalid_redrive(fault);
  }
  const bool allows_all = policy->compact == allow_all_policy;
  change.settings.allow_all = allows_all ? 1 : 0;
  change.settings.allow_policy = allows_all ? std::string() : policy->compact;
}

void set_fifo(const AttributeChange& change) {
  if (!change.is_creation) change.require_fifo();
  const bool is_fifo = change.boolean();
  if (!change.is_creation && !is_fifo) throw change.invalid("the type of a queue cannot be changed");
  change.options.type = is_fifo ? QueueType::fifo : QueueType::standard;
}

void set_content_based(const AttributeChange& change) {
  const bool is_enabled = change.boolean();
  if (is_enabled) change.require_fifo();
  if (change.options.type == QueueType::fifo) change.options.content_based_deduplication = is_enabled;
}

void set_deduplication_scope(const AttributeChange& change) {
  change.require_fifo();
  const bool by_group = change.choice("queue", "messageGroup");
  const DeduplicationScope scope = by_group ? DeduplicationScope::group : DeduplicationScope::queue;
  if (change.is_creation) change.options.deduplication_scope = scope;
  change.settings.reported_scope = scope == change.options.deduplication_scope ? 0 : by_group ? 2 : 1;
}

void set_throughput_limit(const AttributeChange& change) {
  change.require_fifo();
  change.settings.throughput_per_group = change.choice("perQueue", "perMessageGroupId") ? 1 : 0;
}

void set_policy(const AttributeChange& change) {
  auto policy = parse_policy(change.value);
  if (!policy)
    throw change.invalid(fmt::format("must be a JSON object of at most {} bytes", policy_size_max));
  change.settings.policy = std::move(policy->compact);
}

// A queue has one kind of encryption at a time.

void set_kms_key(const AttributeChange& change) {
  if (change.value.size() > kms_key_size_max || !is_xml_text(change.value))
    throw change.invalid(fmt::format("must be text of at most {} bytes", kms_key_size_max));
  change.settings.kms_key = change.value;
  if (!change.value.empty()) change.settings.managed_encryption = 0;
}

void set_kms_period(const AttributeChange& change) {
  const std::int64_t seconds = change.value.empty() ? kms_period_default : change.integer(kms_period_seconds);
  change.settings.kms_period = seconds == kms_period_default ? 0 : seconds;
}

void set_managed_encryption(const AttributeChange& change) {
  change.settings.managed_encryption = change.boolean() ? 1 : 0;
  if (change.settings.managed_encryption != 0) change.settings.kms_key.clear();
}

struct SettableAttribute {
  std::string_view name;
  void (*set)(const AttributeChange&);
};

/// In the order in which they are applied: some depend on the queue's type.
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
    {"Policy", set_policy},
    {"KmsMasterKeyId", set_kms_key},
    {"KmsDataKeyReusePeriodSeconds", set_kms_period},
    {"SqsManagedSseEnabled", set_managed_encryption},
}};

void check_tag_key(std::string_view key) {
  if (detail::is_sqs_attribute_tag(key))
    throw invalid_parameter(fmt::format("the tag {} is reserved", quoted_input(key)));
  if (key.empty()) throw invalid_parameter("the key of a tag must not be empty");
}

/// Like SQS emulators, it allows spaces after a name, and the queue's own name as the attribute QueueName.
AttributeValues given_attributes(const nlohmann::json& attributes, std::string_view queue) {
  AttributeValues values;
  for (auto given = attributes.begin(); given != attributes.end(); ++given) {
    const std::string name = given.key().substr(0, given.key().find_last_not_of(' ') + 1);
    if (name == "QueueName" && given->get_ref<const std::string&>() == queue) continue;
    if (!is_settable_attribute(name)) {
      throw SqsError{ErrorCode::invalid_attribute_name,
                     quoted_input(given.key()) + " is not an attribute that can be set"};
    }
    values[name] = given->get_ref<const std::string&>();
  }
  const auto key = values.find("KmsMasterKeyId");
  const auto managed = values.find("SqsManagedSseEnabled");
  if (key != values.end() && !key->second.empty() && managed != values.end() &&
      (managed->second == "true" || managed->second == "True")) {
    throw SqsError{ErrorCode::invalid_attribute_name,
                   "a queue cannot have both a KmsMasterKeyId and SqsManagedSseEnabled"};
  }
  return values;
}

std::string redrive_policy_text(std::string_view arn, std::int64_t max_receives) {
  nlohmann::json policy;
  policy["deadLetterTargetArn"] = arn;
  policy["maxReceiveCount"] = max_receives;
  return policy.dump();
}

std::string dead_letter_arn_of(const QueueOptions& options, const QueueSettings& settings,
                               std::string_view region) {
  // The application may have chosen another dead-letter queue since the ARN was given.
  const bool is_current = queue_name_in_arn(settings.dead_letter_arn) == options.dead_letter_queue;
  return is_current ? settings.dead_letter_arn : queue_arn(region, options.dead_letter_queue);
}

}  // namespace

std::uint64_t maximum_message_size(const QueueOptions& options) {
  if (const std::int64_t size = settings_of(options).size; size != 0) return static_cast<std::uint64_t>(size);
  return std::min(options.max_message_size, static_cast<std::uint64_t>(message_size_bytes.max));
}

bool has_zero_visibility(const QueueOptions& options) noexcept {
  return options.visibility_timeout == limits::visibility_timeout_min;
}

QueueOptions default_queue_options() {
  QueueOptions options;
  static_assert(detail::sqs_max_message_size ==
                static_cast<std::uint64_t>(message_size_bytes.max) + metadata_bytes_max);
  detail::apply_sqs_defaults(options);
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
  values["SqsManagedSseEnabled"] = settings.managed_encryption != 0 ? "true" : "false";
  if (!settings.kms_key.empty()) values["KmsMasterKeyId"] = settings.kms_key;
  if (!settings.kms_key.empty() || settings.kms_period != 0) {
    values["KmsDataKeyReusePeriodSeconds"] =
        std::to_string(settings.kms_period != 0 ? settings.kms_period : kms_period_default);
  }
  if (!settings.policy.empty()) values["Policy"] = settings.policy;
  if (!options.dead_letter_queue.empty() && options.max_receives != 0) {
    values["RedrivePolicy"] =
        redrive_policy_text(dead_letter_arn_of(options, settings, region), options.max_receives);
  } else if (settings.self_redrive_count != 0) {
    values["RedrivePolicy"] = redrive_policy_text(settings.dead_letter_arn, settings.self_redrive_count);
  }
  if (settings.allow_all != 0) values["RedriveAllowPolicy"] = allow_all_policy;
  if (!settings.allow_policy.empty()) values["RedriveAllowPolicy"] = settings.allow_policy;
  if (options.type != QueueType::fifo) return values;
  values["FifoQueue"] = "true";
  values["ContentBasedDeduplication"] = options.content_based_deduplication ? "true" : "false";
  values["DeduplicationScope"] = reports_group_scope(options, settings) ? "messageGroup" : "queue";
  values["FifoThroughputLimit"] = settings.throughput_per_group != 0 ? "perMessageGroupId" : "perQueue";
  return values;
}

bool is_settable_attribute(std::string_view name) noexcept {
  return std::ranges::contains(settable_attributes, name, &SettableAttribute::name);
}

void apply_attributes(const Call& call, std::string_view queue, QueueOptions& options) {
  const auto given = given_attributes(member_of(call.input, "Attributes"),
                                      queue.empty() ? string_of(call.input, "QueueName") : queue);
  const AttributeValues current = read_attributes(options, call.region);
  QueueSettings settings = settings_of(options);
  for (const auto& [name, set] : settable_attributes) {
    const auto found = given.find(name);
    if (found == given.end()) continue;
    const std::string_view value = found->second;
    // Writing back what was read must not round or clamp an option that the application has set.
    if (const auto old = current.find(name); old != current.end() && old->second == value) continue;
    set({name, value, options, settings, call.region, call.action == "CreateQueue", queue});
  }
  if (settings.throughput_per_group != 0 && !reports_group_scope(options, settings)) {
    throw SqsError{ErrorCode::invalid_attribute_value,
                   "the FifoThroughputLimit perMessageGroupId needs the DeduplicationScope messageGroup"};
  }
  store_settings(settings, options);
}

void apply_policy(std::string_view policy, QueueOptions& options) {
  QueueSettings settings = settings_of(options);
  set_policy({"Policy", policy, options, settings});
  store_settings(settings, options);
}

std::vector<UnenforcedAttribute> newly_unenforced(const QueueOptions& before, const QueueOptions& after) {
  constexpr std::string_view no_encryption = "peerq does not encrypt stored messages";
  const QueueSettings was = settings_of(before);
  const QueueSettings now = settings_of(after);
  std::vector<UnenforcedAttribute> found;
  const auto check = [&](auto field, std::string_view name, std::string_view reason) {
    if (now.*field != was.*field && now.*field != QueueSettings().*field) found.push_back({name, reason});
  };
  check(&QueueSettings::policy, "Policy",
        "only the rights from `peerq user grant` decide who may use a queue");
  check(&QueueSettings::kms_key, "KmsMasterKeyId", no_encryption);
  check(&QueueSettings::kms_period, "KmsDataKeyReusePeriodSeconds", no_encryption);
  check(&QueueSettings::managed_encryption, "SqsManagedSseEnabled", no_encryption);
  check(&QueueSettings::reported_scope, "DeduplicationScope",
        "a queue keeps the scope that it was created with");
  check(&QueueSettings::self_redrive_count, "RedrivePolicy",
        "it names the queue itself, so failed messages stay where they are");
  return found;
}

void add_tags(const nlohmann::json& tags, QueueOptions& options) {
  for (auto tag = tags.begin(); tag != tags.end(); ++tag) {
    const auto& value = tag->get_ref<const std::string&>();
    check_tag_key(tag.key());
    if (!is_xml_text(tag.key()) || !is_xml_text(value))
      throw invalid_parameter(fmt::format("the tag {} has a control character", quoted_input(tag.key())));
    options.tags[tag.key()] = value;
  }
  store_settings(settings_of(options), options);
}

void remove_tags(const nlohmann::json& keys, QueueOptions& options) {
  for (const nlohmann::json& element : keys) {
    const auto& key = element.get_ref<const std::string&>();
    check_tag_key(key);
    options.tags.erase(key);
  }
}

}  // namespace peerq::http::sqs
