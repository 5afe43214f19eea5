#pragma once
// How values are written in an export, and read back. A reader throws `BadExportValue` for a wrong value.

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/queue_option_table.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool::exported {

struct BadExportValue {
  std::string problem;
};

/// Throws "must be WANTED, not VALUE".
[[noreturn]] void refuse_value(const Json& value, std::string_view wanted);

/// Text is a JSON string. Other bytes are `{"base64": "..."}`.
Json bytes_json(std::string_view bytes);

/// An object, or an array of `[key, value]` pairs if a key is not text.
template <class Compare>
Json pairs_json(const std::map<std::string, std::string, Compare>& pairs) {
  Json object = Json::object();
  Json array = Json::array();
  for (const auto& [key, value] : pairs) {
    array.push_back(Json::array({bytes_json(key), bytes_json(value)}));
    if (array.back().front().is_string()) object[key] = array.back().back();
  }
  return object.size() == array.size() ? object : array;
}

/// The key and the value of one option.
std::string option_key(const detail::QueueOption& option);
Json option_json(const detail::QueueOption& option, const QueueOptions& options);
/// The options under the keys of `peerq queue show --json`.
Json options_json(const QueueOptions& options);
/// The same without the numbered options that have their defaults, so that an older version can import them.
/// Throws a `Failure` if the queue has an option that this version does not know.
Json portable_options_json(const QueueOptions& options);

std::uint64_t read_unsigned(const Json& value, std::uint64_t max);

void read_value(const Json& value, bool& out);
void read_value(const Json& value, std::string& out);
void read_value(const Json& value, std::uint32_t& out);
void read_value(const Json& value, std::uint64_t& out);
void read_value(const Json& value, Milliseconds& out);
void read_value(const Json& value, std::chrono::system_clock::time_point& out);
void read_value(const Json& value, Attributes& out);
void read_value(const Json& value, MissedRuns& out);
void read_value(const Json& value, FailureCause& out);
/// Options that are left out have their defaults.
void read_value(const Json& value, QueueOptions& out);

template <class T>
void read_value(const Json& value, std::optional<T>& out) {
  out.reset();
  if (!value.is_null()) read_value(value, out.emplace());
}

/// Reads the fields of an object, and refuses those that nobody asked for.
class Fields {
 public:
  explicit Fields(const Json& object);

  /// Calls `read` with the value of the field, if it is there, and names the field in any error.
  bool with(const char* name, const std::function<void(const Json&)>& read);
  template <class T>
  bool optional(const char* name, T& out) {
    return with(name, [&out](const Json& value) { read_value(value, out); });
  }
  template <class T>
  void required(const char* name, T& out) {
    if (!optional(name, out)) throw BadExportValue{std::string("\"") + name + "\" is missing"};
  }
  void refuse_others() const;

 private:
  const Json& object_;
  std::vector<std::string_view> found_;
};

}  // namespace peerq::tool::exported
