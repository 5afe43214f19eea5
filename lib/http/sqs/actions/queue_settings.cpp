#include "http/sqs/actions/queue_settings.hpp"

#include <fmt/format.h>

#include <array>

#include "http/encoding.hpp"
#include "http/sqs/actions/parameters.hpp"

namespace peerq::http::sqs {

namespace {

constexpr std::string_view settings_tag = "peerq.sqs";

// The keys are stored: never change one. `is_sqs_attribute_tag` must know the key of each text.

struct StoredNumber {
  std::string_view key;
  std::int64_t QueueSettings::* field;
  IntegerRange range;
};

constexpr std::array<StoredNumber, 9> stored_numbers{{
    {"wait", &QueueSettings::wait, wait_seconds},
    {"size", &QueueSettings::size, message_size_bytes},
    {"throughput_per_group", &QueueSettings::throughput_per_group, {0, 1}},
    {"allow_all", &QueueSettings::allow_all, {0, 1}},
    {"modified", &QueueSettings::modified, {0, INT64_MAX}},
    {"kms_period", &QueueSettings::kms_period, kms_period_seconds},
    {"managed_encryption", &QueueSettings::managed_encryption, {0, 1}},
    {"reported_scope", &QueueSettings::reported_scope, {0, 2}},
    {"self_redrive_count", &QueueSettings::self_redrive_count, max_receive_counts},
}};

struct StoredText {
  std::string_view key;
  std::string QueueSettings::* field;
};

constexpr std::array<StoredText, 4> stored_texts{{
    {"Policy", &QueueSettings::policy},
    {"RedriveAllowPolicy", &QueueSettings::allow_policy},
    {"KmsMasterKeyId", &QueueSettings::kms_key},
    {"deadLetterTargetArn", &QueueSettings::dead_letter_arn},
}};

std::string tag_of_part(std::string_view key, std::size_t part) {
  return fmt::format("{}.{}.{}", settings_tag, key, part);
}

std::string read_stored_text(const QueueOptions& options, std::string_view key) {
  std::string text;
  for (std::size_t part = 0;; ++part) {
    const auto tag = options.tags.find(tag_of_part(key, part));
    if (tag == options.tags.end()) return is_xml_text(text) ? text : std::string();
    text += tag->second;
  }
}

/// Splits between characters, so that each tag is text for the tool and the dashboard.
void write_stored_text(std::string_view key, std::string_view utf8, QueueOptions& options) {
  for (std::size_t part = 0; !utf8.empty(); ++part) {
    const std::size_t size = utf8_prefix_length(utf8.substr(0, limits::tag_value_size_max));
    PEERQ_ASSERT(size > 0);
    options.tags.emplace(tag_of_part(key, part), utf8.substr(0, size));
    utf8.remove_prefix(size);
  }
}

}  // namespace

QueueSettings settings_of(const QueueOptions& options) {
  QueueSettings settings;
  for (const auto& [key, field] : stored_texts) settings.*field = read_stored_text(options, key);
  const auto tag = options.tags.find(std::string(settings_tag));
  if (tag == options.tags.end()) return settings;
  const nlohmann::json stored = nlohmann::json::parse(tag->second, nullptr, false);
  for (const auto& [key, field, range] : stored_numbers) {
    const auto value = integer_of(stored, key);
    if (value && *value >= range.min && *value <= range.max) settings.*field = *value;
  }
  // The application has changed the limit since.
  if (options.max_message_size != static_cast<std::uint64_t>(settings.size) + metadata_bytes_max)
    settings.size = 0;
  return settings;
}

void store_settings(const QueueSettings& settings, QueueOptions& options) {
  nlohmann::json numbers;
  for (const StoredNumber& setting : stored_numbers) {
    if (settings.*setting.field != 0) numbers[std::string(setting.key)] = settings.*setting.field;
  }
  std::erase_if(options.tags, [](const auto& tag) { return detail::is_sqs_attribute_tag(tag.first); });
  const std::size_t own = options.tags.size();
  for (const auto& [key, field] : stored_texts) write_stored_text(key, settings.*field, options);
  const bool needs_numbers = numbers.size() > (settings.modified != 0 ? 1U : 0U);
  const std::size_t reserved = options.tags.size() - own + (needs_numbers ? 1U : 0U);
  if (own + reserved > limits::tags_max) {
    throw invalid_parameter(fmt::format(
        "a queue can have at most {} tags{}", limits::tags_max,
        reserved > 0 ? fmt::format(", and this queue's attributes need {} of them", reserved) : ""));
  }
  if (!numbers.empty() && options.tags.size() < limits::tags_max)
    options.tags.emplace(settings_tag, numbers.dump());
}

}  // namespace peerq::http::sqs
