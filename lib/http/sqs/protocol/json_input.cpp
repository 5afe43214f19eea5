#include "http/sqs/protocol/json_input.hpp"

#include <algorithm>
#include <boost/json/basic_parser_impl.hpp>
#include <cstdint>
#include <utility>
#include <vector>

#include "http/encoding.hpp"
#include "http/sqs/protocol/limits.hpp"

namespace peerq::http::sqs::protocol {
namespace {

/// Builds the document from the events of Boost.JSON's parser, and stops it at the first value that does not
/// fit the shape. A request therefore cannot make it build a deep or large document. Like SQS, it skips
/// unknown members. The parser of nlohmann/json takes several times the instructions for long strings.
class JsonInputBuilder {
 public:
  using Json = nlohmann::json;
  using Status = boost::system::error_code;
  using Text = boost::json::string_view;
  static constexpr std::size_t max_object_size = SIZE_MAX, max_array_size = SIZE_MAX;
  static constexpr std::size_t max_key_size = SIZE_MAX, max_string_size = SIZE_MAX;

  JsonInputBuilder(const Structure& shape, Json& input, bool is_all_utf8)
      : body_{"request body", ValueType::structure, Container::none, {}, &shape},
        input_(input),
        is_all_utf8_(is_all_utf8) {}

  Refusal take_refusal() { return std::move(refusal_); }

  static bool on_document_begin(Status&) { return true; }
  static bool on_document_end(Status&) { return true; }
  static bool on_comment_part(Text, Status&) { return false; }
  static bool on_comment(Text, Status&) { return false; }
  bool on_key_part(Text part, std::size_t, Status&) { return append(part); }
  bool on_string_part(Text part, std::size_t, Status&) { return append(part); }
  bool on_number_part(Text part, Status&) { return append(part); }
  bool on_int64(std::int64_t, Text part, Status&) { return literal(whole(part)); }
  bool on_uint64(std::uint64_t, Text part, Status&) { return literal(whole(part)); }
  bool on_double(double, Text part, Status&) { return literal(whole(part)); }
  bool on_bool(bool value, Status&) { return literal(value ? "true" : "false"); }
  bool on_null(Status&) {
    return skips_scalar() || ((!open_.empty() && !in_container()) ? count_value() : mismatch());
  }
  bool on_string(Text part, std::size_t, Status&) {
    std::string value = whole(part);
    if (!is_all_utf8_ && !is_utf8(value)) return malformed_string();
    if (skips_scalar()) return true;
    const bool fits = expects(ValueType::string) || (expects(ValueType::blob) && base64_decode(value));
    return fits ? add(std::move(value)) != nullptr : mismatch();
  }

  bool on_array_begin(Status&) {
    if (is_skipping_) return open_skipped();
    return expected_container() == Container::list ? open(Json::array(), true) : mismatch();
  }
  bool on_object_begin(Status&) {
    if (is_skipping_) return open_skipped();
    if (expected_container() == Container::map) return open(Json::object(), true);
    return expects(ValueType::structure) ? open(Json::object(), false) : mismatch();
  }
  bool on_key(Text part, std::size_t, Status&) {
    std::string name = whole(part);
    if (!is_all_utf8_ && !is_utf8(name)) return false;
    if (is_skipping_) return true;
    const OpenValue& parent = open_.back();
    if (!parent.is_container) {
      member_ = parent.member->structure->find(name);
      is_skipping_ = member_ == nullptr;
      if (is_skipping_) return true;
    }
    if (parent.value->contains(name)) return fail(repeated_parameter(name));
    key_ = std::move(name);
    return true;
  }
  bool on_array_end(std::size_t, Status&) { return is_skipping_ ? close_skipped() : close(); }
  bool on_object_end(std::size_t, Status&) {
    if (is_skipping_) return close_skipped();
    if (open_.size() > 1 && !in_container()) {
      refusal_ = check_required(*open_.back().member->structure, *open_.back().value);
    }
    return !refusal_ && close();
  }

 private:
  /// An array or object whose end has not been read. Its parent does not change until then.
  struct OpenValue {
    Json* value;
    const Member* member;
    /// It is the member's list or map, not a structure.
    bool is_container;
  };

  bool append(Text part) {
    parts_.append(part.data(), part.size());
    return true;
  }
  std::string whole(Text last_part) {
    if (parts_.empty()) return {last_part.data(), last_part.size()};
    append(last_part);
    return std::exchange(parts_, {});
  }

  /// A number or a Boolean. No shape has a Boolean, a fraction, or an integer of more than 32 bits.
  bool literal(std::string_view text) {
    if (skips_scalar()) return true;
    if (expects(ValueType::string) && member_->accepts_literal) return add(text) != nullptr;
    const auto value = os::parse_integer<std::int32_t>(text);
    return value && expects(ValueType::integer) ? add(*value) != nullptr : mismatch();
  }
  /// A string that is not UTF-8. Outside a message, it is a syntax error.
  bool malformed_string() {
    if (is_skipping_ || !expects(ValueType::string)) return false;
    if (member_->fails_alone) return add(forbidden_text) != nullptr;
    return member_->name == "MessageBody" && fail(malformed_body());
  }

  bool in_container() const { return !open_.empty() && open_.back().is_container; }
  Container expected_container() const { return in_container() ? Container::none : member_->container; }
  bool expects(ValueType type) const {
    return expected_container() == Container::none && member_->type == type;
  }

  bool fail(SqsError error) {
    refusal_ = std::move(error);
    return false;
  }

  bool mismatch() {
    if (expected_container() == Container::none) return fail(wrong_type(member_->name, member_->type));
    return fail(refuse(ErrorCode::invalid_parameter_value,
                       {"The value of ", excerpt(member_->name), " must be ",
                        member_->container == Container::list ? "a list." : "a map."}));
  }

  /// Returns whether the scalar is, or is part of, the value of an unknown member.
  bool skips_scalar() { return std::exchange(is_skipping_, skipped_depth_ > 0); }
  bool open_skipped() {
    return ++skipped_depth_ <= max_skipped_depth ||
           fail(refuse(ErrorCode::invalid_parameter_value,
                       {"An unknown parameter is nested more than ", std::to_string(max_skipped_depth),
                        " levels deep."}));
  }
  bool close_skipped() {
    is_skipping_ = --skipped_depth_ > 0;
    return true;
  }

  bool count_value() { return ++values_ <= max_parameters || fail(too_many_parameters()); }

  /// Returns the stored value, or null if there are too many.
  Json* add(Json value) {
    if (open_.empty()) return &(input_ = std::move(value));
    if (!count_value()) return nullptr;
    Json& parent = *open_.back().value;
    if (parent.is_array()) return &parent.get_ref<Json::array_t&>().emplace_back(std::move(value));
    return &parent.get_ref<Json::object_t&>().emplace(std::move(key_), std::move(value)).first->second;
  }

  bool open(Json empty, bool is_container) {
    Json* const value = add(std::move(empty));
    if (value != nullptr) open_.push_back({value, member_, is_container});
    return value != nullptr;
  }

  bool close() {
    member_ = open_.back().member;
    open_.pop_back();
    return true;
  }

  const Member body_;
  Json& input_;
  const bool is_all_utf8_;
  /// What the parser has delivered of the current key, string or number.
  std::string parts_;
  std::vector<OpenValue> open_;
  /// The member to which the next value belongs, and its key if the parent is an object.
  const Member* member_ = &body_;
  std::string key_;
  /// The parser is in the value of an unknown member, and has opened so many of its arrays and objects.
  bool is_skipping_ = false;
  std::size_t skipped_depth_ = 0;
  std::size_t values_ = 0;
  Refusal refusal_;
};

/// Boost.JSON stops at half of a surrogate pair. Invalid UTF-8 in its place fails only its own message.
std::string with_lone_surrogates_as_invalid_bytes(std::string text) {
  const auto half_at = [&text](std::size_t at) {
    if (text.size() - at < 6 || text.compare(at, 2, "\\u") != 0) return 0U;
    return os::parse_integer<unsigned>(text.substr(at + 2, 4), 16).value_or(0) & 0xfc00;
  };
  for (auto at = text.find('\\'); at != std::string::npos; at = text.find('\\', at + 2)) {
    if (half_at(at) == 0xd800 && half_at(at + 6) == 0xdc00) {
      at += 6;
    } else if (half_at(at) == 0xd800 || half_at(at) == 0xdc00) {
      text.replace(at, 6, 6, '\xff');
    }
  }
  return text;
}

Refusal parse_json_input(const Structure& shape, std::string_view body, nlohmann::json& input) {
  boost::json::parse_options options;
  options.max_depth = 2 * max_skipped_depth;  // the builder stops earlier
  options.numbers = boost::json::number_precision::none;
  options.allow_invalid_utf8 = true;
  const std::size_t valid_size = utf8_prefix_length(body);
  boost::json::basic_parser<JsonInputBuilder> parser(options, shape, input, valid_size == body.size());
  const std::string_view text = detail::without_byte_order_mark(body);
  boost::system::error_code status;
  const std::size_t unread = text.size() - parser.write_some(false, text.data(), text.size(), status);
  if (Refusal refusal = parser.handler().take_refusal()) return refusal;
  if (parser.done() && !status && unread == 0) return {};
  const std::size_t position = std::min(body.size() - unread, valid_size) + 1;
  return refuse(ErrorCode::serialization,
                {"The request body is not valid JSON in UTF-8 at byte ", std::to_string(position), "."});
}

}  // namespace

Refusal read_json_input(const Structure& shape, std::string_view body, nlohmann::json& input) {
  Refusal refusal = parse_json_input(shape, body.empty() ? "{}" : body, input);
  if (!refusal || refusal->code != ErrorCode::serialization) return refusal;
  return parse_json_input(shape, with_lone_surrogates_as_invalid_bytes(std::string(body)), input);
}

}  // namespace peerq::http::sqs::protocol
