#include "api/dead_letters/filter.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>
#include <vector>

#include "api/arguments.hpp"
#include "os/escapes.hpp"
#include "os/utf8.hpp"
#include "peerq/message_display.hpp"

namespace peerq {
namespace {

std::string folded_for_search(std::string_view text) {
  std::string folded(text);
  char* const end = folded.data() + folded.size();
  for (char* c = folded.data(); c != end; ++c) {
    if (*c >= 'A' && *c <= 'Z') *c += 'a' - 'A';
  }
  return folded;
}

bool is_reason_digit(char c) { return c >= '0' && c <= '9'; }
bool is_reason_alphanumeric(char c) {
  return is_reason_digit(c) || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

/// The word that begins `text`, if any. Inner punctuation belongs to it, as in a UUID or a mail address.
std::string_view first_reason_word(std::string_view text) {
  std::size_t length = 0;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (is_reason_alphanumeric(text[i])) {
      length = i + 1;
    } else if (i == 0 || std::string_view("-_.+@").find(text[i]) == std::string_view::npos) {
      break;
    }
  }
  const std::string_view word = text.substr(0, length);
  if (word.find('@') != std::string_view::npos) return word;
  // A name such as "urllib3.ReadTimeout" is two words.
  for (std::size_t i = 1; i + 1 < length; ++i) {
    if (word[i] == '.' && is_reason_alphanumeric(word[i - 1]) && !is_reason_digit(word[i + 1]))
      return word.substr(0, i);
  }
  return word;
}

/// A status code tells causes apart, as in "HTTP 503" or "exit status 2".
bool is_reason_status(std::string_view word, std::string_view previous) {
  constexpr std::array<std::string_view, 11> introductions{"answered", "code",   "errno",      "error",
                                                           "exit",     "http",   "returned",   "signal",
                                                           "smtp",     "status", "status_code"};
  if (word.size() > 3 || !std::ranges::all_of(word, is_reason_digit)) return false;
  const std::string folded = folded_for_search(previous);
  return std::ranges::find(introductions, std::string_view(folded)) != introductions.end();
}

bool varies_between_reasons(std::string_view word) {
  constexpr std::array<std::string_view, 8> names{"base64", "ec2",   "oauth2", "s3",
                                                  "sha256", "utf-8", "utf8",   "x509"};
  const auto is_digit_or_at = [](char c) { return is_reason_digit(c) || c == '@'; };
  const auto is_hex = [](char c) { return os::hex_digit_value(c) >= 0; };
  if (std::ranges::none_of(word, is_digit_or_at))
    return word.size() >= 8 && std::ranges::all_of(word, is_hex);
  const std::string folded = folded_for_search(word);
  return std::ranges::find(names, std::string_view(folded)) == names.end();
}

/// The texts that are set, with the names of their fields.
std::vector<std::pair<std::string_view, std::string_view>> filter_texts(const DeadLetterFilter& filter) {
  std::vector<std::pair<std::string_view, std::string_view>> texts;
  if (filter.reason) texts.emplace_back("reason", *filter.reason);
  if (!filter.source.empty()) texts.emplace_back("source", filter.source);
  if (!filter.text.empty()) texts.emplace_back("text", filter.text);
  if (!filter.attribute.empty()) texts.emplace_back("attribute", filter.attribute);
  if (filter.attribute_value) texts.emplace_back("attribute_value", *filter.attribute_value);
  return texts;
}

}  // namespace

/// The pattern of a pattern is that pattern, so a filter can take either a reason or a pattern.
std::string reason_pattern(std::string_view reason) {
  std::string pattern;
  std::string_view previous_word;
  while (!reason.empty()) {
    const std::string_view word = first_reason_word(reason);
    const std::size_t length = word.empty() ? os::utf8_sequence_length(reason) : word.size();
    std::string_view piece = length == 0 ? "?" : reason.substr(0, length);
    reason.remove_prefix(std::max<std::size_t>(length, 1));
    if (!word.empty()) {
      const bool is_variable = varies_between_reasons(word) && !is_reason_status(word, previous_word);
      if (is_variable || word.size() > limits::reason_pattern_size_max) piece = "#";
      if (word != "1.1") previous_word = word;  // "HTTP/1.1 503"
    } else if (static_cast<unsigned char>(piece[0]) <= ' ' || piece[0] == '\x7f') {
      piece = pattern.empty() || pattern.back() == ' ' ? "" : " ";
    }
    if (pattern.size() + piece.size() > limits::reason_pattern_size_max) break;
    pattern += piece;
  }
  if (pattern.ends_with(' ')) pattern.pop_back();
  return pattern;
}

namespace detail {

Error check_filter(const DeadLetterFilter& filter) {
  for (const auto& [name, text] : filter_texts(filter)) {
    if (text.size() <= limits::filter_text_size_max) continue;
    return {errc::invalid_argument, fmt::format("the filter's {} has {} bytes; it can have at most {}", name,
                                                text.size(), limits::filter_text_size_max)};
  }
  if (filter.cause > FailureCause::overflow) return {errc::invalid_argument, "the filter's cause is unknown"};
  if (filter.attribute_value && filter.attribute.empty())
    return {errc::invalid_argument, "the filter has the value of an attribute, but not its name"};
  return filter.ids ? check_batch(filter.ids->size(), "message ids") : Error();
}

std::string describe_filter(const DeadLetterFilter& filter) {
  constexpr std::size_t bytes_shown = 256;
  constexpr std::size_t ids_shown = 10;
  DeadLetterFilter applied = filter;
  if (filter.reason) applied.reason = reason_pattern(*filter.reason);
  std::vector<std::string> terms;
  if (filter.cause) terms.push_back(fmt::format("cause {}", name_of(*filter.cause)));
  for (const auto& [name, text] : filter_texts(applied))
    terms.push_back(
        fmt::format("{} '{}{}'", name, text.substr(0, bytes_shown), text.size() > bytes_shown ? "..." : ""));
  const std::size_t ids = filter.ids ? filter.ids->size() : 0;
  for (std::size_t i = 0; i < std::min(ids, ids_shown); ++i)
    terms.push_back("id " + to_string((*filter.ids)[i]));
  if (ids > ids_shown) terms.push_back(fmt::format("and {} more", ids - ids_shown));
  return terms.empty() ? "all" : fmt::format("{}", fmt::join(terms, ", "));
}

LetterMatcher::LetterMatcher(const DeadLetterFilter& filter)
    : filter_(filter),
      pattern_(reason_pattern(filter.reason.value_or(""))),
      lowercase_text_(folded_for_search(filter.text)) {
  if (const auto id = parse_message_id(filter.text)) text_as_id_ = *id;
  if (filter.ids) ids_.insert(filter.ids->begin(), filter.ids->end());
}

bool LetterMatcher::matches(const MessageSummary& message) const {
  const Failure& failure = message.failure;
  if (!message.is_dead_letter) return false;
  if (filter_.cause && *filter_.cause != failure.cause) return false;
  if (!filter_.source.empty() && filter_.source != failure.source) return false;
  if (filter_.reason && pattern_ != reason_pattern(failure.last_error)) return false;
  if (filter_.ids && !ids_.contains(message.id)) return false;
  return !needs_body() || matches_content(message);
}

bool LetterMatcher::matches_content(const MessageSummary& message) const {
  const SplitAttributes attributes = split_attributes(message.attributes);
  if (!filter_.attribute.empty()) {
    const auto found = attributes.user.find(filter_.attribute);
    if (found == attributes.user.end()) return false;
    if (filter_.attribute_value && *filter_.attribute_value != found->second) return false;
  }
  if (filter_.text.empty() || text_as_id_ == message.id) return true;
  const auto has_text_in_value = [this](const auto& attribute) { return has_text(attribute.second); };
  return has_text(message.failure.last_error) || has_text(message.group_id) ||
         has_text(message.correlation_id) || has_text(attributes.subject) ||
         std::ranges::any_of(attributes.user, has_text_in_value) || has_text(message.body);
}

/// Unlike `std::string::find`, `memmem` takes linear time for any input.
bool LetterMatcher::has_text(std::string_view field) const {
  const std::string folded = folded_for_search(field);
  return ::memmem(folded.data(), folded.size(), lowercase_text_.data(), lowercase_text_.size()) != nullptr;
}

}  // namespace detail
}  // namespace peerq
