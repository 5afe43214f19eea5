#include "http/sqs/actions/message_format.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "http/encoding.hpp"
#include "http/sqs/actions/parameters.hpp"
#include "http/xml_characters.hpp"
#include "peerq/detail/message_display.hpp"

namespace peerq::http::sqs {

namespace {

constexpr std::string_view metadata_key = peerq::detail::sqs_metadata_attribute;
/// The body that stands for an empty one.
constexpr std::string_view empty_body = "(empty)";

bool is_sqs_text(std::string_view text) noexcept { return !text.empty() && is_xml_text(text); }
bool is_beyond_ascii(char c) noexcept { return static_cast<unsigned char>(c) >= 0x80; }

std::size_t count_characters(std::string_view utf8) noexcept {
  const auto starts_character = [](char c) { return (static_cast<unsigned char>(c) & 0xc0U) != 0x80; };
  return static_cast<std::size_t>(std::count_if(utf8.begin(), utf8.end(), starts_character));
}

bool has_reserved_prefix(std::string_view name) {
  std::string lower(name.substr(0, 7));
  for (char& c : lower) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  return lower.starts_with("aws.") || lower == "amazon." || name.starts_with(metadata_key);
}

bool is_attribute_name(std::string_view name) {
  const auto is_allowed = [](char c) { return c == '.' || is_beyond_ascii(c) || is_identifier({&c, 1}, 1); };
  return is_sqs_text(name) && count_characters(name) <= attribute_name_length_max &&
         std::all_of(name.begin(), name.end(), is_allowed) && !name.starts_with('.') &&
         !name.ends_with('.') && !name.contains("..") && !has_reserved_prefix(name);
}

/// Whether the text has punctuation or symbols of Latin-1 or of U+2000 to U+2BFF. SQS allows only letters
/// beyond ASCII, but stored names may have these.
bool has_symbols(std::string_view utf8) noexcept {
  for (std::size_t i = 0; i + 1 < utf8.size(); ++i) {
    const auto lead = static_cast<unsigned char>(utf8[i]);
    const auto next = static_cast<unsigned char>(utf8[i + 1]);
    if (lead == 0xc2 && next != 0xaa && next != 0xb5 && next != 0xba) return true;  // those three are letters
    if ((lead == 0xc3 && (next == 0x97 || next == 0xb7)) || (lead == 0xe2 && next < 0xb0)) return true;
  }
  return false;
}

bool is_attribute_type(std::string_view type) noexcept {
  const std::string_view base = type.substr(0, type.find('.'));
  return (base == "String" || base == "Number" || base == "Binary") && type.size() != base.size() + 1 &&
         is_xml_text(type) && count_characters(type) <= attribute_type_length_max;
}

/// Accepts a decimal number with an optional sign, fraction and exponent.
bool is_sqs_number(std::string_view text) {
  const auto unsigned_part = [](std::string_view number) {
    return number.substr(number.starts_with('-') || number.starts_with('+') ? 1 : 0);
  };
  const auto is_digits = [](std::string_view part) {
    return !part.empty() && part.find_first_not_of("0123456789") == std::string_view::npos;
  };
  const std::size_t exponent = text.find_first_of("eE");
  if (exponent != std::string_view::npos && !is_digits(unsigned_part(text.substr(exponent + 1))))
    return false;
  std::string digits(unsigned_part(text.substr(0, exponent)));
  if (const std::size_t point = digits.find('.'); point != std::string::npos) digits.erase(point, 1);
  if (!is_digits(digits)) return false;
  const std::size_t first = digits.find_first_not_of('0');
  return first == std::string::npos || digits.find_last_not_of('0') - first < number_digits_max;
}

/// Whether the value can be sent to a client under its type.
bool matches_type(const TypedValue& value) {
  if (value.is_binary()) return true;
  return value.type.starts_with("Number") ? is_sqs_number(value.bytes) : is_sqs_text(value.bytes);
}

TypedValue read_typed_value(std::string_view name, const nlohmann::json& given) {
  const auto invalid = [name](std::string_view rule) {
    return invalid_parameter(fmt::format("the message attribute {} {}", quoted_input(name), rule));
  };
  if (!member_of(given, "StringListValues").empty() || !member_of(given, "BinaryListValues").empty())
    throw SqsError{ErrorCode::unsupported_operation, "message attributes cannot have lists of values"};
  TypedValue value{.type = std::string(string_of(given, "DataType"))};
  if (!is_attribute_type(value.type)) {
    throw invalid(
        fmt::format("must have the type String, Number or Binary, optionally with a dot and a "
                    "label, in at most {} characters",
                    attribute_type_length_max));
  }
  const std::string_view text = string_of(given, "StringValue");
  const std::string_view binary = string_of(given, "BinaryValue");
  value.bytes = value.is_binary() ? base64_decode(binary).value_or("") : std::string(text);
  if (value.bytes.empty() || (!text.empty() && !binary.empty()))
    throw invalid(value.is_binary() ? "must have only a non-empty BinaryValue"
                                    : "must have only a non-empty StringValue");
  if (matches_type(value)) return value;
  if (value.type.starts_with("Number"))
    throw invalid(fmt::format("must be a decimal number of at most {} digits", number_digits_max));
  throw invalid("has a character that SQS does not allow, or was cut inside a character");
}

void read_message_attributes(const nlohmann::json& given, SqsMessage& message) {
  if (given.size() > message_attributes_max) {
    throw invalid_parameter(fmt::format("the message has {} attributes, but the limit is {}", given.size(),
                                        message_attributes_max));
  }
  for (auto attribute = given.begin(); attribute != given.end(); ++attribute) {
    if (!is_attribute_name(attribute.key()) || has_symbols(attribute.key())) {
      throw invalid_parameter(
          fmt::format("the message attribute name {} must have 1 to {} letters, digits, hyphens, underscores "
                      "or single inner dots, and must not start with \"AWS.\", \"Amazon.\" or \"{}\"",
                      quoted_input(attribute.key()), attribute_name_length_max, metadata_key));
    }
    message.attributes.emplace(attribute.key(), read_typed_value(attribute.key(), *attribute));
  }
}

void read_system_attributes(const nlohmann::json& given, SqsMessage& message) {
  for (auto attribute = given.begin(); attribute != given.end(); ++attribute) {
    if (attribute.key() != "AWSTraceHeader")
      throw invalid_parameter(quoted_input(attribute.key()) + " is not a system attribute that can be sent");
    auto value = read_typed_value(attribute.key(), *attribute);
    if (value.type != "String" || value.bytes.size() > trace_header_size_max) {
      throw invalid_parameter(
          fmt::format("AWSTraceHeader must be a String of at most {} bytes", trace_header_size_max));
    }
    message.trace_header = std::move(value.bytes);
  }
}

void check_body_marker(const SqsMessage& message) {
  const auto marker = message.attributes.find(body_marker);
  if (marker == message.attributes.end()) return;
  const std::string& encoding = marker->second.bytes;
  if (encoding == "base64" ? base64_decode(message.body).has_value()
                           : encoding == "empty" && message.body == empty_body)
    return;
  throw invalid_parameter(
      fmt::format(R"(the attribute {} must be "base64" with a body in base64, or "empty" with the body "{}")",
                  body_marker, empty_body));
}

/// Gives the attributes the types and names in the metadata. Returns false if it does not fit them.
bool apply_metadata(const nlohmann::json& metadata, SqsMessage& message) {
  if (!metadata.is_object() || metadata.empty()) return false;
  const nlohmann::json& types = member_of(metadata, "types");
  const nlohmann::json& names = member_of(metadata, "names");
  message.deduplication_id = string_of(metadata, "deduplication_id");
  message.trace_header = string_of(metadata, "trace_header");
  const std::size_t understood = (types.is_object() ? 1U : 0U) + (names.is_object() ? 1U : 0U) +
                                 (is_sqs_text(message.deduplication_id) ? 1U : 0U) +
                                 (is_sqs_text(message.trace_header) ? 1U : 0U);
  if (understood != metadata.size()) return false;
  for (auto type = types.begin(); type != types.end(); ++type) {
    const auto attribute = message.attributes.find(type.key());
    if (attribute == message.attributes.end()) return false;
    attribute->second.type = string_of(types, type.key());
    if (!is_attribute_type(attribute->second.type) || !matches_type(attribute->second)) return false;
  }
  for (auto name = names.begin(); name != names.end(); ++name) {
    auto attribute = message.attributes.extract(name.key());
    if (attribute.empty() || !is_attribute_name(string_of(names, name.key()))) return false;
    attribute.key() = string_of(names, name.key());
    if (!message.attributes.insert(std::move(attribute)).inserted) return false;
  }
  return true;
}

void use_metadata(SqsMessage& message) {
  const auto stored = message.attributes.find(metadata_key);
  if (stored == message.attributes.end() || stored->second.bytes.size() > 4 * metadata_bytes_max) return;
  SqsMessage typed{.attributes = message.attributes};
  typed.attributes.erase(stored->first);
  if (apply_metadata(nlohmann::json::parse(stored->second.bytes, nullptr, false), typed))
    message = std::move(typed);
}

/// Renames a C++ sender's attribute that clients would mistake for the marker.
void free_marker_name(TypedAttributes& attributes) {
  const auto found = attributes.find(body_marker);
  if (found == attributes.end()) return;
  std::string name = found->first;
  while (attributes.contains(name)) name += '_';
  TypedValue value = std::move(found->second);
  attributes.erase(found);
  attributes.emplace(std::move(name), std::move(value));
}

}  // namespace

std::uint64_t SqsMessage::size() const noexcept {
  std::uint64_t bytes = body.size();
  for (const auto& [name, value] : attributes) bytes += name.size() + value.type.size() + value.bytes.size();
  return bytes;
}

SqsMessage read_sqs_message(const nlohmann::json& entry) {
  SqsMessage message{.body = std::string(string_of(entry, "MessageBody"))};
  if (message.body.empty()) throw SqsError{ErrorCode::missing_parameter, "MessageBody must not be empty"};
  // The protocol has checked that the strings of a call are UTF-8.
  if (!has_only_xml_characters(message.body)) {
    throw SqsError{ErrorCode::invalid_message_contents,
                   "MessageBody has a character that SQS does not allow, or was cut inside a "
                   "character; encode binary data, for example in base64"};
  }
  read_message_attributes(member_of(entry, "MessageAttributes"), message);
  read_system_attributes(member_of(entry, "MessageSystemAttributes"), message);
  check_body_marker(message);
  check_token(entry, "MessageDeduplicationId");
  message.deduplication_id = string_of(entry, "MessageDeduplicationId");
  return message;
}

Message to_stored_message(SqsMessage message) {
  Message stored{.body = std::move(message.body)};
  Attributes& attributes = stored.options.attributes;
  nlohmann::json metadata;
  for (auto& [name, value] : message.attributes) {
    if (name == body_marker) {
      stored.body = value.bytes == "base64" ? base64_decode(stored.body).value_or("") : "";
      continue;
    }
    std::string key = name;
    if (name.size() > limits::attribute_key_size_max ||
        std::any_of(name.begin(), name.end(), is_beyond_ascii)) {
      key = fmt::format("{}.{}", metadata_key, attributes.size());
      metadata["names"][key] = name;
    }
    if (value.type != "String") metadata["types"][key] = value.type;
    attributes.emplace(std::move(key), std::move(value.bytes));
  }
  if (!message.deduplication_id.empty()) metadata["deduplication_id"] = message.deduplication_id;
  if (!message.trace_header.empty()) metadata["trace_header"] = message.trace_header;
  if (!metadata.empty()) attributes.emplace(metadata_key, metadata.dump());
  return stored;
}

SqsMessage from_stored_message(std::string_view body, Attributes attributes) {
  SqsMessage message;
  for (auto& attribute : attributes) {
    const char* const type = is_sqs_text(attribute.second) ? "String" : "Binary";
    message.attributes.emplace(attribute.first, TypedValue{type, std::move(attribute.second)});
  }
  use_metadata(message);
  free_marker_name(message.attributes);
  if (is_sqs_text(body)) {
    message.body = body;
  } else {
    message.body = body.empty() ? std::string(empty_body) : base64_encode(body);
    message.attributes.emplace(body_marker, TypedValue{"String", body.empty() ? "empty" : "base64"});
  }
  return message;
}

std::string attributes_md5(const TypedAttributes& attributes) {
  std::string encoded;
  const auto append = [&encoded](std::string_view bytes) {
    for (const unsigned shift : {24U, 16U, 8U, 0U}) encoded += static_cast<char>(bytes.size() >> shift);
    encoded += bytes;
  };
  for (const auto& [name, value] : attributes) {
    append(name);
    append(value.type);
    encoded += value.is_binary() ? '\2' : '\1';
    append(value.bytes);
  }
  return md5_hex(encoded);
}

nlohmann::json attributes_json(const TypedAttributes& attributes) {
  nlohmann::json out;
  for (const auto& [name, value] : attributes) {
    nlohmann::json& attribute = out[name];
    attribute["DataType"] = value.type;
    if (value.is_binary()) {
      attribute["BinaryValue"] = base64_encode(value.bytes);
    } else {
      attribute["StringValue"] = value.bytes;
    }
  }
  return out;
}

}  // namespace peerq::http::sqs
