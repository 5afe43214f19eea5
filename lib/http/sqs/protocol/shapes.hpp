#pragma once
// The parameters of the actions.

#include <span>
#include <string_view>

#include "http/sqs/protocol/text.hpp"

namespace peerq::http::sqs::protocol {

enum class ValueType { string, integer, blob, structure };
enum class Container { none, list, map };

struct Structure;

struct Member {
  /// The name in the JSON protocol.
  std::string_view name;
  /// The type of the member, or of the values in its container.
  ValueType type = ValueType::string;
  Container container = Container::none;
  /// The name of a container's elements in the Query protocol.
  std::string_view element_name = {};
  /// Set if `type` is `structure`.
  const Structure* structure = nullptr;
  bool required = false;
  /// A JSON number or Boolean is read as its text.
  bool accepts_literal = false;
  /// A value that is not UTF-8 is read as `forbidden_text`, so that only its own entry of a batch fails.
  bool fails_alone = false;
};

/// U+FFFF, which is valid UTF-8 but is refused in every part of a message.
inline constexpr std::string_view forbidden_text = "\xef\xbf\xbf";

struct Structure {
  std::span<const Member> members;

  /// Returns null if there is no member of this name.
  const Member* find(std::string_view name) const noexcept;
};

struct ActionShape {
  std::string_view name;
  Structure input;
  /// Whether the XML response has a result element.
  bool has_result = false;
  /// Whether the action belongs to STS, which tools ask for their account before they use SQS.
  bool is_of_sts = false;
};

/// Returns null if there is no action of this name.
const ActionShape* find_action(std::string_view name) noexcept;

/// Refuses an object that lacks a required member. It does not check nested objects.
Refusal check_required(const Structure& structure, const nlohmann::json& object);

SqsError unknown_action(std::string_view name);
SqsError unknown_parameter(std::string_view name);
SqsError repeated_parameter(std::string_view name);
SqsError too_many_parameters();
SqsError malformed_body();
SqsError wrong_type(std::string_view name, ValueType expected);

}  // namespace peerq::http::sqs::protocol
