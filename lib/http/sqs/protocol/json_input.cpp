#include "http/sqs/protocol/json_input.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "http/encoding.hpp"
#include "http/sqs/protocol/limits.hpp"
#include "os/escapes.hpp"

namespace peerq::http::sqs::protocol {
namespace {

/// Builds the document from the parser's events, and stops the parser at the first value that does not fit
/// the shape. A request therefore cannot make it build a deep or large document. Like SQS, it skips unknown
/// members.
class JsonInputBuilder {
 public:
  using Json = nlohmann::json;

  JsonInputBuilder(const Structure& shape, Json& input)
      : body_{"request body", ValueType::structure, Container::none, {}, &shape}, input_(input) {}

  Refusal take_refusal() { return std::move(refusal_); }

  bool null() { return skips_scalar() || ((!open_.empty() && !in_container()) ? count_value() : mismatch()); }
  /// A number or a Boolean. No shape has a Boolean, a fraction, or an integer of more than 32 bits.
  bool literal(std::string_view text) {
    if (skips_scalar()) return true;
    if (expects(ValueType::string) && member_->accepts_literal) return add(text) != nullptr;
    const auto value = parse_decimal<std::int32_t>(text);
    return value && expects(ValueType::integer) ? add(*value) != nullptr : mismatch();
  }
  /// A string that is not UTF-8. Outside a message, it is a syntax error.
  bool malformed_string() {
    if (is_skipping_ || !expects(ValueType::string)) return false;
    if (member_->fails_alone) return add(forbidden_text) != nullptr;
    if (member_->name == "MessageBody") return fail(malformed_body());
    return false;
  }
  bool string(std::string value) {
    if (skips_scalar()) return true;
    const bool fits = expects(ValueType::string) || (expects(ValueType::blob) && is_base64(value));
    return fits ? add(std::move(value)) != nullptr : mismatch();
  }

  bool start_array() {
    if (is_skipping_) return open_skipped();
    return expected_container() == Container::list ? open(Json::array(), true) : mismatch();
  }
  bool start_object() {
    if (is_skipping_) return open_skipped();
    if (expected_container() == Container::map) return open(Json::object(), true);
    return expects(ValueType::structure) ? open(Json::object(), false) : mismatch();
  }
  bool key(std::string name) {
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
  bool end_array() { return is_skipping_ ? close_skipped() : close(); }
  bool end_object() {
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

/// Returns the value of the four hexadecimal digits at the start of `text`, or -1.
int code_unit(std::string_view text) noexcept {
  if (text.size() < 4) return -1;
  int unit = 0;
  for (std::size_t i = 0; i < 4; ++i) {
    const int digit = os::hex_digit_value(text[i]);
    if (digit < 0) return -1;
    unit = unit * 16 + digit;
  }
  return unit;
}

void append_utf8(std::uint32_t code, std::string& text) {
  const unsigned continuations = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x1'0000 ? 2 : 3;
  const std::uint32_t lead = continuations == 0 ? 0 : 0xff80U >> continuations;
  text += static_cast<char>(lead | code >> 6 * continuations);
  for (unsigned i = continuations; i-- > 0;) text += static_cast<char>(0x80 | (code >> 6 * i & 0x3f));
}

/// Reads JSON (RFC 8259) and reports it to the builder, which also limits the recursion. The parser of
/// nlohmann/json takes 7 to 11 times the instructions for a body of 1 KiB, because it reads strings one byte
/// at a time. Functions return false at a syntax error, or when the builder refuses a value.
class JsonParser {
 public:
  JsonParser(std::string_view text, JsonInputBuilder& builder) noexcept
      : rest_(text), builder_(builder), is_all_utf8_(is_utf8(text)) {}

  bool document() {
    (void)take("\xef\xbb\xbf");  // a byte order mark
    return value() && rest_.empty();
  }

  /// After an error: the bytes from its position on.
  std::size_t unread_bytes() const noexcept { return unread_at_surrogate_.value_or(rest_.size()); }

 private:
  bool take(std::string_view expected) noexcept {
    if (!rest_.starts_with(expected)) return false;
    rest_.remove_prefix(expected.size());
    return true;
  }

  bool take(char expected) noexcept {
    if (!rest_.starts_with(expected)) return false;
    rest_.remove_prefix(1);
    return true;
  }

  bool take_digits() noexcept {
    const std::size_t before = rest_.size();
    while (!rest_.empty() && rest_[0] >= '0' && rest_[0] <= '9') rest_.remove_prefix(1);
    return rest_.size() < before;
  }

  void skip_space() noexcept {
    while (take(' ') || take('\n') || take('\r') || take('\t')) continue;
  }

  /// A value with the white space around it.
  bool value() {
    skip_space();
    if (!bare_value()) return false;
    skip_space();
    return true;
  }

  bool bare_value() {
    if (std::string text; take('"')) {
      if (!rest_of_string(text)) return false;
      if (!is_malformed(text)) return builder_.string(std::move(text));
      if (!builder_.malformed_string()) return false;
      unread_at_surrogate_.reset();
      return true;
    }
    if (take('{')) return builder_.start_object() && rest_of_object() && builder_.end_object();
    if (take('[')) return builder_.start_array() && rest_of_array() && builder_.end_array();
    if (take("null")) return builder_.null();
    if (take("true")) return builder_.literal("true");
    if (take("false")) return builder_.literal("false");
    return number();
  }

  bool rest_of_object() {
    skip_space();
    if (take('}')) return true;
    do {
      skip_space();
      std::string name;
      if (!take('"') || !rest_of_string(name) || is_malformed(name) || !builder_.key(std::move(name)))
        return false;
      skip_space();
      if (!take(':') || !value()) return false;
    } while (take(','));
    return take('}');
  }

  bool rest_of_array() {
    skip_space();
    if (take(']')) return true;
    do {
      if (!value()) return false;
    } while (take(','));
    return take(']');
  }

  bool number() {
    const std::string_view start = rest_;
    (void)take('-');
    if (!take('0') && !take_digits()) return false;
    if (take('.') && !take_digits()) return false;
    if (take('e') || take('E')) {
      if (!take('+')) (void)take('-');
      if (!take_digits()) return false;
    }
    return builder_.literal(start.substr(0, start.size() - rest_.size()));
  }

  bool is_malformed(std::string_view text) const noexcept {
    return unread_at_surrogate_.has_value() || (!is_all_utf8_ && !is_utf8(text));
  }

  bool rest_of_string(std::string& text) {
    for (;;) {
      if (take('"')) return true;
      if (take('\\')) {
        if (!rest_of_escape(text)) return false;
        continue;
      }
      const std::size_t length = unescaped_json_length(rest_);
      if (length == 0) return false;
      text.append(rest_.data(), length);
      rest_.remove_prefix(length);
    }
  }

  bool rest_of_escape(std::string& text) {
    if (rest_.empty()) return false;
    switch (rest_[0]) {
      case '"':
      case '\\':
      case '/': text += rest_[0]; break;
      case 'b': text += '\b'; break;
      case 'f': text += '\f'; break;
      case 'n': text += '\n'; break;
      case 'r': text += '\r'; break;
      case 't': text += '\t'; break;
      case 'u': return rest_of_code_point(text);
      default: return false;
    }
    rest_.remove_prefix(1);
    return true;
  }

  void note_lone_surrogate() noexcept {
    if (!unread_at_surrogate_) unread_at_surrogate_ = rest_.size();
  }

  /// Reads `uXXXX`, and after a high surrogate also the escape of the low one.
  bool rest_of_code_point(std::string& text) {
    const int unit = code_unit(rest_.substr(1));
    if (unit < 0) return false;
    if ((unit & 0xfc00) == 0xdc00) note_lone_surrogate();
    rest_.remove_prefix(5);
    int code = unit;
    if ((unit & 0xfc00) == 0xd800) {
      const int low = rest_.starts_with("\\u") ? code_unit(rest_.substr(2)) : -1;
      if (low >= 0xdc00 && low <= 0xdfff) {
        rest_.remove_prefix(6);
        code = 0x1'0000 + ((unit & 0x3ff) << 10 | (low & 0x3ff));
      } else {
        note_lone_surrogate();
      }
    }
    append_utf8(static_cast<std::uint32_t>(code), text);
    return true;
  }

  std::string_view rest_;
  JsonInputBuilder& builder_;
  const bool is_all_utf8_;
  /// Set if the current string has half of a surrogate pair.
  std::optional<std::size_t> unread_at_surrogate_;
};

}  // namespace

Refusal read_json_input(const Structure& shape, std::string_view body, nlohmann::json& input) {
  if (body.empty()) body = "{}";
  JsonInputBuilder builder(shape, input);
  JsonParser parser(body, builder);
  const bool is_json = parser.document();
  if (Refusal refusal = builder.take_refusal()) return refusal;
  if (is_json) return {};
  const std::size_t position = std::min(body.size() - parser.unread_bytes(), utf8_prefix_length(body)) + 1;
  return refuse(ErrorCode::serialization,
                {"The request body is not valid JSON in UTF-8 at byte ", std::to_string(position), "."});
}

}  // namespace peerq::http::sqs::protocol
