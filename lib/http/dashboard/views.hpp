#pragma once
// The JSON form of what the dashboard shows. Every 64-bit integer is a decimal string, because JavaScript's
// numbers have 53 bits. Times are milliseconds since 1970, and durations are milliseconds. A result is an
// object with the keys of its list in peerq/detail/result_fields.hpp.

#include <concepts>
#include <cstddef>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

#include "http/json.hpp"
#include "peerq/detail/enum_words.hpp"
#include "peerq/detail/result_fields.hpp"
#include "peerq/queue_service.hpp"

namespace peerq::http::dashboard {

using Json = nlohmann::json;

/// Returns `size`, `truncated`, and at most `limit` bytes as `text`, or as `hex` if they are binary.
Json view_of_bytes(std::string_view bytes, std::size_t limit = 1'024);

template <std::integral Number>
Json view_of(Number number) {
  return sizeof(Number) == sizeof(std::uint64_t) ? Json(std::to_string(number)) : Json(number);
}
template <class Enum>
  requires std::is_enum_v<Enum>
Json view_of(Enum value) {
  return peerq::detail::enum_word(value);
}
inline Json view_of(errc code) { return code == errc::ok ? Json() : Json(name_of(code)); }
inline Json view_of(PeerProblem problem) { return explanation_of(problem); }
inline Json view_of(Milliseconds duration) { return duration.count(); }
inline Json view_of(std::chrono::system_clock::time_point time) {
  return view_of(std::chrono::duration_cast<Milliseconds>(time.time_since_epoch()));
}
inline Json view_of(const MessageId& id) { return to_string(id); }
/// Null if there is no error.
Json view_of(const Error& error);
Json view_of(const Attributes& attributes);
Json view_of(const QueueOptions& options);

/// Adds `healthy`.
Json view_of(const BridgeStatus& bridge);
/// Adds `key`, the group's id in hex, by which calls name it.
Json view_of(const GroupSummary& group);
/// The message in a list: with a preview of its body, and without its attributes.
Json view_of(const MessageSummary& message);
/// Adds the body, the sender's attributes, and what peerq stores in attributes of its own.
Json detailed_view_of(const MessageSummary& message);

template <peerq::detail::ListedResult Struct>
Json view_of_fields(const Struct& result);
template <peerq::detail::ListedResult Struct>
Json view_of(const Struct& result) {
  return view_of_fields(result);
}

/// The view of any value: also of a string, an optional value or a list.
template <class T>
Json view_of_value(const T& value, peerq::detail::FieldForm form = {}) {
  if constexpr (std::is_same_v<T, std::string>) {
    return form == peerq::detail::FieldForm::bytes ? view_of_bytes(value) : Json(value);
  } else if constexpr (requires { value.has_value(); }) {
    return value ? view_of_value(*value, form) : Json();
  } else if constexpr (requires { value.front(); }) {
    Json items = Json::array();
    for (const auto& item : value) items.push_back(view_of_value(item, form));
    return items;
  } else {
    return view_of(value);
  }
}

template <peerq::detail::ListedResult Struct>
Json view_of_fields(const Struct& result) {
  using peerq::detail::FieldForm;
  Json view;
  peerq::detail::for_each_result_field(result, [&view](const auto& field) {
    if (field.form == FieldForm::merged) {
      view.update(view_of_value(field.value));
    } else if (field.form != FieldForm::secret) {
      view[std::string(field.name)] = view_of_value(field.value, field.form);
    }
  });
  return view;
}

}  // namespace peerq::http::dashboard
