#include "http/sqs/protocol/json_input.hpp"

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
  bool boolean(bool /*value*/) { return mismatch(); }
  bool binary(Json::binary_t& /*value*/) { return mismatch(); }
  bool number_float(double /*value*/, const std::string& /*text*/) { return mismatch(); }
  bool number_integer(std::int64_t value) {
    return expects(ValueType::integer) && std::in_range<std::int32_t>(value) ? add(value) != nullptr
                                                                             : mismatch();
  }
  bool number_unsigned(std::uint64_t value) {
    return std::in_range<std::int32_t>(value) ? number_integer(static_cast<std::int64_t>(value)) : mismatch();
  }
  bool string(std::string& value) {
    // The copy is exact in size, and leaves the parser its buffer for the next string.
    const bool fits = expects(ValueType::string) || (expects(ValueType::blob) && is_base64(value));
    return fits ? add(value) != nullptr : mismatch();
  }

  bool start_array(std::size_t /*size*/) {
    return expected_container() == Container::list ? open(Json::array(), true) : mismatch();
  }
  bool start_object(std::size_t /*size*/) {
    if (expected_container() == Container::map) return open(Json::object(), true);
    return expects(ValueType::structure) ? open(Json::object(), false) : mismatch();
  }
  bool key(std::string& name) {
    const OpenValue& parent = open_.back();
    if (!parent.is_container) {
      member_ = parent.member->structure->find(name);
      if (member_ == nullptr) return fail(unknown_parameter(name));
    }
    if (parent.value->contains(name)) return fail(repeated_parameter(name));
    key_ = name;
    return true;
  }
  bool end_array() { return close(); }
  bool end_object() {
    if (open_.size() > 1 && !in_container()) {
      refusal_ = check_required(*open_.back().member->structure, *open_.back().value);
    }
    return !refusal_ && close();
  }

  bool parse_error(std::size_t position, const std::string& /*token*/, const Json::exception& /*error*/) {
    return fail(refuse(ErrorCode::serialization, {"The request body is not valid JSON in UTF-8 at byte ",
                                                  std::to_string(position), "."}));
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

}  // namespace

Refusal read_json_input(const Structure& shape, std::string_view body, nlohmann::json& input) {
  if (body.empty()) body = "{}";
  JsonInputBuilder builder(shape, input);
  nlohmann::json::sax_parse(body.data(), body.data() + body.size(), &builder);
  return builder.take_refusal();
}

}  // namespace peerq::http::sqs::protocol
