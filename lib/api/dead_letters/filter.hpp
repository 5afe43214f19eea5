#pragma once
// What a `DeadLetterFilter` selects (S107).

#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "peerq/dead_letter_search.hpp"

namespace peerq::detail {

/// The text with its ASCII letters in lower case.
std::string folded_for_search(std::string_view text);

Error check_filter(const DeadLetterFilter& filter);
/// For the audit log, which escapes it.
std::string describe_filter(const DeadLetterFilter& filter);

/// Applies a filter, which must outlive it.
class LetterMatcher {
 public:
  explicit LetterMatcher(const DeadLetterFilter& filter);

  bool needs_body() const noexcept { return filter_.text || filter_.attribute; }
  bool matches(const MessageSummary& message) const;

 private:
  bool matches_content(const MessageSummary& message) const;
  bool has_text(std::string_view field) const;

  const DeadLetterFilter& filter_;
  std::string pattern_;
  std::string lowercase_text_;
  std::optional<MessageId> text_as_id_;
  std::set<MessageId> ids_;
};

}  // namespace peerq::detail
