#pragma once
// The arguments of a dashboard call: a JSON object of strings.

#include <optional>
#include <string>
#include <string_view>

#include "http/dashboard/views.hpp"
#include "os/parsing.hpp"
#include "peerq/detail/enum_words.hpp"

namespace peerq::http::dashboard {

/// Returns a string of the object, or an empty one if it is missing. **Errors** invalid_argument.
inline Result<std::string> text_argument(const Json& arguments, const char* name) {
  const auto found = arguments.find(name);
  if (found == arguments.end()) return std::string();
  if (!found->is_string()) return Error(errc::invalid_argument, std::string(name) + " must be a string");
  return found->get<std::string>();
}

/// **Errors** the methods throw a `BadResult` with invalid_argument.
class CallArguments {
 public:
  explicit CallArguments(const Json& arguments) : arguments_(arguments) {}

  [[noreturn]] static void refuse(std::string why) {
    throw BadResult({errc::invalid_argument, std::move(why)});
  }

  std::string text(const char* name) const { return text_argument(arguments_, name).value(); }

  /// Tells a missing argument from an empty one.
  std::optional<std::string> optional_text(const char* name) const {
    if (!arguments_.contains(name)) return std::nullopt;
    return text(name);
  }

  std::string bytes_in_hex(const char* name) const {
    const std::string digits = text(name);
    std::string bytes;
    for (std::size_t at = 0; at < digits.size(); at += 2) {
      const auto byte = os::parse_integer<unsigned char>(digits.substr(at, 2), 16);
      if (!byte || at + 1 == digits.size())
        refuse(std::string(name) + " must consist of pairs of hexadecimal digits");
      bytes.push_back(static_cast<char>(*byte));
    }
    return bytes;
  }

  /// A missing number is 0.
  template <class Number>
  Number number(const char* name) const {
    const std::string digits = text(name);
    const auto value = os::parse_integer<Number>(digits.empty() ? "0" : digits);
    if (!value) refuse(std::string(name) + " is not a whole number in the allowed range");
    return *value;
  }

  /// Returns nothing if the argument is missing or empty. Accepts only the enumerators from `first` on.
  template <class Enum>
  std::optional<Enum> enumerator(const char* name, Enum first) const {
    const std::string word = text(name);
    if (word.empty()) return std::nullopt;
    const auto value = peerq::detail::enum_of_word<Enum>(word);
    if (value && *value >= first) return value;
    refuse(std::string(name) + " must be " + peerq::detail::one_of_words(peerq::detail::enum_words(first)));
  }

 private:
  const Json& arguments_;
};

}  // namespace peerq::http::dashboard
