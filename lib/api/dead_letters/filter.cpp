#include "api/dead_letters/filter.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "api/arguments.hpp"
#include "peerq/detail/message_display.hpp"

namespace peerq {
namespace {

/// The texts that are set, with the names of their fields.
std::vector<std::pair<std::string_view, std::string_view>> filter_texts(const DeadLetterFilter& filter) {
  std::vector<std::pair<std::string_view, std::string_view>> texts;
  if (filter.reason) texts.emplace_back("reason", *filter.reason);
  if (filter.exact_reason) texts.emplace_back("exact_reason", *filter.exact_reason);
  if (filter.source) texts.emplace_back("source", *filter.source);
  if (filter.text) texts.emplace_back("text", *filter.text);
  if (filter.attribute) texts.emplace_back("attribute", *filter.attribute);
  if (filter.attribute_value) texts.emplace_back("attribute_value", *filter.attribute_value);
  return texts;
}

}  // namespace

namespace detail {

std::string folded_for_search(std::string_view text) {
  std::string folded(text);
  char* const end = folded.data() + folded.size();
  for (char* c = folded.data(); c != end; ++c) {
    if (*c >= 'A' && *c <= 'Z') *c += 'a' - 'A';
  }
  return folded;
}

Error check_filter(const DeadLetterFilter& filter) {
  for (const auto& [name, text] : filter_texts(filter)) {
    if (text.empty() && (name == "source" || name == "text" || name == "attribute")) {
      return {errc::invalid_argument,
              fmt::format("the filter's {} is empty; leave it out to match every message", name)};
    }
    if (text.size() <= limits::filter_text_size_max) continue;
    return {errc::invalid_argument, fmt::format("the filter's {} has {} bytes; it can have at most {}", name,
                                                text.size(), limits::filter_text_size_max)};
  }
  if (filter.cause > FailureCause::overflow) return {errc::invalid_argument, "the filter's cause is unknown"};
  if (filter.attribute_value && !filter.attribute)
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
      lowercase_text_(folded_for_search(filter.text.value_or(""))) {
  if (const auto id = parse_message_id(filter.text.value_or(""))) text_as_id_ = *id;
  if (filter.ids) ids_.insert(filter.ids->begin(), filter.ids->end());
}

bool LetterMatcher::matches(const MessageSummary& message) const {
  const Failure& failure = message.failure;
  const bool is_candidate = filter_.parked ? message.status == MessageStatus::parked : message.is_dead_letter;
  if (!is_candidate) return false;
  if (filter_.cause && *filter_.cause != failure.cause) return false;
  if (filter_.source && *filter_.source != failure.source) return false;
  if (filter_.exact_reason && *filter_.exact_reason != failure.last_error) return false;
  if (filter_.reason && pattern_ != reason_pattern(failure.last_error)) return false;
  if (filter_.ids && !ids_.contains(message.id)) return false;
  return !needs_body() || matches_content(message);
}

bool LetterMatcher::matches_content(const MessageSummary& message) const {
  const SplitAttributes attributes = split_attributes(message.attributes);
  if (filter_.attribute) {
    const auto found = attributes.user.find(*filter_.attribute);
    if (found == attributes.user.end()) return false;
    if (filter_.attribute_value && *filter_.attribute_value != found->second) return false;
  }
  if (!filter_.text || text_as_id_ == message.id) return true;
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
