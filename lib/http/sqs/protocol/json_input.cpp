#include "http/sqs/protocol/json_input.hpp"

#include <boost/json/basic_parser_impl.hpp>
#include <cstdint>
#include <utility>
#include <vector>

#include "http/encoding.hpp"
#include "http/sqs/protocol/limits.hpp"

namespace peerq::http::sqs::protocol {
namespace {

/// Builds the document from the parser's events, and stops the parser at the first value that does not fit
/// the shape. A request therefore cannot make it build a deep or large document.
class JsonInputBuilder {
 public:
  using Json = nlohmann::json;

  JsonInputBuilder(const Structure& shape, Json& input)
      : body_{"request body", ValueType::structure, Container::none, {}, &shape}, input_(input) {}

  Refusal take_refusal() { return std::move(refusal_); }

  bool null() { return (!open_.empty() && !in_container()) ? count_value() : mismatch(); }
  /// No shape has a Boolean, a fraction, or an integer of more than 32 bits.
  bool other_scalar() { return mismatch(); }
  bool integer(std::int64_t value) {
    return expects(ValueType::integer) && std::in_range<std::int32_t>(value) ? add(value) != nullptr
                                                                             : mismatch();
  }
  bool string(std::string value) {
    const bool fits = expects(ValueType::string) || (expects(ValueType::blob) && is_base64(value));
    return fits ? add(std::move(value)) != nullptr : mismatch();
  }

  bool start_array() {
    return expected_container() == Container::list ? open(Json::array(), true) : mismatch();
  }
  bool start_object() {
    if (expected_container() == Container::map) return open(Json::object(), true);
    return expects(ValueType::structure) ? open(Json::object(), false) : mismatch();
  }
  bool key(std::string name) {
    const OpenValue& parent = open_.back();
    if (!parent.is_container) {
      member_ = parent.member->structure->find(name);
      if (member_ == nullptr) return fail(unknown_parameter(name));
    }
    if (parent.value->contains(name)) return fail(repeated_parameter(name));
    key_ = std::move(name);
    return true;
  }
  bool end_array() { return close(); }
  bool end_object() {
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
  std::size_t values_ = 0;
  Refusal refusal_;
};

/// Passes the events of Boost.JSON's parser on to the builder. That parser scans strings several times as
/// fast as the one of nlohmann/json, and message bodies are most of a request.
class JsonParserEvents {
 public:
  using Text = boost::json::string_view;
  using Failure = boost::json::error_code;

  // The server limits the size of a request, and the builder the number of its values.
  static constexpr std::size_t max_object_size = SIZE_MAX;
  static constexpr std::size_t max_array_size = SIZE_MAX;
  static constexpr std::size_t max_key_size = SIZE_MAX;
  static constexpr std::size_t max_string_size = SIZE_MAX;

  explicit JsonParserEvents(JsonInputBuilder& builder) noexcept : builder_(builder) {}

  bool on_object_begin(Failure& failure) { return check(builder_.start_object(), failure); }
  bool on_object_end(std::size_t, Failure& failure) { return check(builder_.end_object(), failure); }
  bool on_array_begin(Failure& failure) { return check(builder_.start_array(), failure); }
  bool on_array_end(std::size_t, Failure& failure) { return check(builder_.end_array(), failure); }
  bool on_key_part(Text part, std::size_t, Failure&) { return append(part); }
  bool on_key(Text last, std::size_t, Failure& failure) { return check(builder_.key(take(last)), failure); }
  bool on_string_part(Text part, std::size_t, Failure&) { return append(part); }
  bool on_string(Text last, std::size_t, Failure& failure) {
    return check(builder_.string(take(last)), failure);
  }
  bool on_int64(std::int64_t value, Text, Failure& failure) {
    return check(builder_.integer(value), failure);
  }
  bool on_uint64(std::uint64_t, Text, Failure& failure) { return check(builder_.other_scalar(), failure); }
  bool on_double(double, Text, Failure& failure) { return check(builder_.other_scalar(), failure); }
  bool on_bool(bool, Failure& failure) { return check(builder_.other_scalar(), failure); }
  bool on_null(Failure& failure) { return check(builder_.null(), failure); }

  static bool on_document_begin(Failure&) { return true; }
  static bool on_document_end(Failure&) { return true; }
  static bool on_number_part(Text, Failure&) { return true; }
  static bool on_comment_part(Text, Failure&) { return true; }
  static bool on_comment(Text, Failure&) { return true; }

 private:
  /// The parser needs an error code to stop. The reason is in the builder.
  static bool check(bool is_accepted, Failure& failure) {
    if (!is_accepted) failure = boost::json::error::syntax;
    return is_accepted;
  }

  bool append(Text part) {
    text_.append(part.data(), part.size());
    return true;
  }

  std::string take(Text last) {
    append(last);
    return std::exchange(text_, {});
  }

  JsonInputBuilder& builder_;
  std::string text_;
};

}  // namespace

Refusal read_json_input(const Structure& shape, std::string_view body, nlohmann::json& input) {
  constexpr std::string_view byte_order_mark = "\xef\xbb\xbf";
  if (body.empty()) body = "{}";
  JsonInputBuilder builder(shape, input);
  boost::json::basic_parser<JsonParserEvents> parser(boost::json::parse_options(), builder);
  boost::json::error_code failure;
  std::size_t parsed = body.starts_with(byte_order_mark) ? byte_order_mark.size() : 0;
  parsed += parser.write_some(false, body.data() + parsed, body.size() - parsed, failure);
  if (Refusal refusal = builder.take_refusal()) return refusal;
  if (!failure && parsed == body.size()) return {};
  return refuse(ErrorCode::serialization,
                {"The request body is not valid JSON in UTF-8 at byte ", std::to_string(parsed + 1), "."});
}

}  // namespace peerq::http::sqs::protocol
