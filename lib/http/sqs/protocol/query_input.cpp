#include "http/sqs/protocol/query_input.hpp"

#include <algorithm>
#include <cstdint>
#include <span>
#include <utility>

#include "http/encoding.hpp"
#include "http/sqs/protocol/limits.hpp"
#include "os/escapes.hpp"

namespace peerq::http::sqs::protocol {
namespace {

/// A parameter whose dotted name is being resolved against a shape.
struct Field {
  Parameter* parameter;
  /// The part of the name that has not been resolved.
  std::string_view rest;
  /// What the last resolved part selected: a member of a structure, or an element of a container.
  std::size_t position = 0;
};
using Fields = std::span<Field>;

/// Calls `read` with each group of fields that have the same position, in ascending order.
template <class Read>
Refusal for_each_position(Fields fields, const Read& read) {
  if (!std::ranges::is_sorted(fields, {}, &Field::position)) std::ranges::sort(fields, {}, &Field::position);
  while (!fields.empty()) {
    std::size_t count = 1;
    while (count < fields.size() && fields[count].position == fields[0].position) ++count;
    if (Refusal refusal = read(fields.first(count))) return refusal;
    fields = fields.subspan(count);
  }
  return {};
}

Refusal read_query_structure(const Structure& structure, Fields fields, nlohmann::json& object);

/// Reads a member that is not a container, or one value of a container.
Refusal read_query_value(const Member& member, Fields fields, nlohmann::json& value) {
  if (member.type == ValueType::structure) {
    if (Refusal refusal = read_query_structure(*member.structure, fields, value)) return refusal;
    return check_required(*member.structure, value);
  }
  for (const Field& field : fields) {
    if (!field.rest.empty()) return unknown_parameter(field.parameter->name);
  }
  Parameter& parameter = *fields[0].parameter;
  if (fields.size() > 1) return repeated_parameter(parameter.name);
  if (member.type == ValueType::integer) {
    const auto number = os::parse_integer<std::int32_t>(parameter.value);
    if (!number) return wrong_type(parameter.name, member.type);
    value = *number;
    return {};
  }
  const bool valid =
      member.type == ValueType::blob ? base64_decode(parameter.value).has_value() : is_utf8(parameter.value);
  if (!valid && member.fails_alone) {
    parameter.value = forbidden_text;
  } else if (!valid) {
    return member.name == "MessageBody" ? malformed_body() : wrong_type(parameter.name, member.type);
  }
  value = std::move(parameter.value);
  return {};
}

Refusal read_query_map_entry(const Member& member, Fields fields, nlohmann::json& map) {
  const std::string_view key_name = member.element_name == "Tag" ? "Key" : "Name";
  for (Field& field : fields) {
    const std::string_view part = take_until(field.rest, '.');
    if (part != key_name && part != "Value") return unknown_parameter(field.parameter->name);
    field.position = part == key_name ? 0 : 1;
  }
  nlohmann::json key;
  nlohmann::json value;
  Refusal refusal = for_each_position(fields, [&](Fields group) {
    return group[0].position == 0 ? read_query_value({key_name}, group, key)
                                  : read_query_value(member, group, value);
  });
  if (refusal) return refusal;
  if (key.is_null() || value.is_null()) {
    return refuse(ErrorCode::missing_parameter,
                  {"The parameter ", excerpt(fields[0].parameter->name), " has no matching ",
                   key.is_null() ? key_name : "Value", "."});
  }
  const auto& name = key.get_ref<const std::string&>();
  if (map.contains(name)) return repeated_parameter(name);
  map[name] = std::move(value);
  return {};
}

/// Takes an element's index from the name. Clients may omit the index of a single element; it then gets 0.
Refusal take_index(Field& field) {
  field.position = 0;
  if (field.rest.empty() || field.rest[0] < '0' || field.rest[0] > '9') return {};
  field.position = os::parse_integer<std::size_t>(take_until(field.rest, '.')).value_or(0);
  if (field.position >= 1 && field.position <= max_list_index) return {};
  return refuse(ErrorCode::invalid_parameter_value,
                {"The index in ", excerpt(field.parameter->name), " must be between 1 and ",
                 std::to_string(max_list_index), "."});
}

Refusal read_query_member(const Member& member, Fields fields, nlohmann::json& value) {
  if (member.container == Container::none) return read_query_value(member, fields, value);
  value = member.container == Container::list ? nlohmann::json::array() : nlohmann::json::object();
  // SDKs send an empty list as its bare name.
  if (fields.size() == 1 && fields[0].rest.empty() && fields[0].parameter->value.empty()) return {};
  for (Field& field : fields) {
    if (Refusal refusal = take_index(field)) return refusal;
  }
  return for_each_position(fields, [&](Fields element) {
    return member.container == Container::map ? read_query_map_entry(member, element, value)
                                              : read_query_value(member, element, value.emplace_back());
  });
}

Refusal read_query_structure(const Structure& structure, Fields fields, nlohmann::json& object) {
  object = nlohmann::json::object();
  for (Field& field : fields) {
    const std::string_view part = take_until(field.rest, '.');
    const auto found = std::ranges::find_if(structure.members, [part](const Member& member) {
      return member.name == part || (member.container != Container::none && member.element_name == part);
    });
    field.position = static_cast<std::size_t>(found - structure.members.begin());
  }
  return for_each_position(fields, [&](Fields group) -> Refusal {
    // As in SQS, unknown parameters are skipped. They include those of the protocol and the signature.
    if (group[0].position == structure.members.size()) return {};
    const Member& member = structure.members[group[0].position];
    return read_query_member(member, group, object[std::string(member.name)]);
  });
}

}  // namespace

Refusal parse_form(std::string_view text, Form& form) {
  while (!text.empty()) {
    const std::string_view pair = take_until(text, '&');
    if (pair.empty()) continue;
    if (form.size() >= max_parameters) return too_many_parameters();
    std::string_view rest = pair;
    auto name = os::percent_decode(take_until(rest, '='), os::PlusSign::space);
    auto value = os::percent_decode(rest, os::PlusSign::space);
    if (!name || !value) {
      return refuse(
          ErrorCode::malformed_query_string,
          {"The parameter ", excerpt(pair), " has a % without two hexadecimal digits; write it as %25."});
    }
    form.push_back({std::move(*name), std::move(*value)});
  }
  return {};
}

const std::string* find_parameter(const Form& form, std::string_view name) noexcept {
  for (const Parameter& parameter : form) {
    if (parameter.name == name) return &parameter.value;
  }
  return nullptr;
}

Refusal read_query_input(const Structure& shape, Form form, nlohmann::json& input) {
  std::vector<Field> fields;
  fields.reserve(form.size());
  bool has_action = false;
  for (Parameter& parameter : form) {
    if (parameter.name == "Action" && std::exchange(has_action, true)) return repeated_parameter("Action");
    fields.push_back({&parameter, parameter.name});
  }
  if (Refusal refusal = read_query_structure(shape, fields, input)) return refusal;
  // Some SDKs send nothing for an empty list, and an empty batch has an error code of its own.
  if (shape.find("Entries") != nullptr && !input.contains("Entries"))
    input["Entries"] = nlohmann::json::array();
  return {};
}

}  // namespace peerq::http::sqs::protocol
