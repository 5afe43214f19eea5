#include "peerq/detail/message_display.hpp"

#include <fmt/format.h>

#include <utility>

#include "os/parsing.hpp"
#include "peerq/bridge.hpp"

namespace peerq::detail {

namespace {

/// Returns the string member of that name, or an empty string. The core library has no JSON parser, so this
/// reads only the compact form that `http::sqs::to_stored_message` writes.
std::string sqs_metadata_member(std::string_view metadata, std::string_view name) {
  // The types come last, and their keys are the sender's, so they can have any name.
  metadata = metadata.substr(0, metadata.find(R"("types":{)"));
  const std::string opening = fmt::format(R"("{}":")", name);
  const std::size_t start = metadata.find(opening);
  if (start == std::string_view::npos) return {};
  std::string value;
  for (std::size_t i = start + opening.size(); i + 1 < metadata.size(); ++i) {
    char next = metadata[i];
    if (next == '"') return value;
    if (next == '\\') {
      next = metadata[++i];
      // SQS allows no other control characters.
      if (next == 'n') next = '\n';
      if (next == 'r') next = '\r';
      if (next == 't') next = '\t';
    }
    value += next;
  }
  return {};
}

void split_off_sqs_metadata(SplitAttributes& split) {
  const auto found = split.user.find(sqs_metadata_attribute);
  if (found == split.user.end() || !found->second.starts_with("{\"") || !found->second.ends_with('}')) return;
  const std::string metadata = std::move(found->second);
  split.user.erase(found);
  split.sqs_deduplication_id = sqs_metadata_member(metadata, "deduplication_id");
  split.sqs_trace_header = sqs_metadata_member(metadata, "trace_header");
  // A name that is not a valid key is stored under a numbered one.
  const std::size_t count = split.user.size();
  for (std::size_t number = 0; number < count; ++number) {
    const auto numbered = split.user.find(fmt::format("{}.{}", sqs_metadata_attribute, number));
    if (numbered == split.user.end()) continue;
    const std::string name = sqs_metadata_member(metadata, numbered->first);
    if (name.empty() || split.user.contains(name)) continue;
    split.user.emplace(name, std::move(numbered->second));
    split.user.erase(numbered);
  }
}

void split_off_first_send(SplitAttributes& split) {
  using TimePoint = std::chrono::system_clock::time_point;
  const auto found = split.user.find(bridge_sent_at_attribute);
  if (found == split.user.end()) return;
  const auto since_1970 = os::parse_integer<Milliseconds::rep>(found->second).value_or(-1);
  constexpr auto latest = std::chrono::duration_cast<Milliseconds>(TimePoint::duration::max());
  if (since_1970 < 0 || since_1970 > latest.count()) return;
  split.first_sent_at = TimePoint(Milliseconds(since_1970));
  split.user.erase(found);
}

}  // namespace

SplitAttributes split_attributes(Attributes stored) {
  SplitAttributes split{.user = std::move(stored)};
  split_off_sqs_metadata(split);
  split_off_first_send(split);
  if (const auto subject = split.user.find(subject_attribute); subject != split.user.end()) {
    split.subject = std::move(subject->second);
    split.user.erase(subject);
  }
  return split;
}

}  // namespace peerq::detail
