#include "tools/peerq/commands/dead_letter_scan.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iostream>
#include <set>
#include <sstream>

#include "peerq/bridge.hpp"
#include "peerq/detail/enum_words.hpp"
#include "peerq/detail/message_display.hpp"
#include "peerq/engine/commands/partition.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/input/interrupts.hpp"

namespace peerq::tool {

namespace {

constexpr std::size_t reason_id_digits = 10;

/// Each value can have several ids, separated by commas or white space.
std::vector<MessageId> distinct_message_ids(const std::vector<std::string>& values) {
  std::set<MessageId> ids;
  for (std::string value : values) {
    std::ranges::replace(value, ',', ' ');
    std::istringstream words(value);
    for (std::string word; words >> word;) ids.insert(need(parse_message_id(word)));
  }
  if (ids.empty()) refuse_usage("--id needs at least one message id");
  return {ids.begin(), ids.end()};
}

}  // namespace

void DeadLetterFlags::add_to(CLI::App& command) {
  const auto add = [&](const char* name, auto& value, const char* description) {
    CLI::Option* option = take_nonempty(command.add_option(name, value, description));
    option->group("Filters (a message must match all that are given)");
    options_.push_back(option);
    return option;
  };
  command.add_flag("--parked", parked_, "Work on the queue's parked messages instead of its dead letters");
  add("--reason-id", reason_id_, "It is in this row of `peerq dead-letter reasons`")->type_name("ID");
  add("--reason", reason_,
      "This is its whole reason, apart from ids, mail addresses and numbers other than error codes");
  add("--exact-reason", exact_reason_, "This is its whole reason, byte for byte");
  take_word(add("--cause", cause_, "It failed for this cause"), detail::enum_words(FailureCause::attempts));
  add("--from", source_, "It failed in this queue")->type_name("QUEUE");
  add("--text", text_,
      "This occurs in its body, reason, subject, group, correlation id or an attribute's value, or is its "
      "id; the case of ASCII letters is ignored");
  add("-a,--attribute", attribute_, "It has this attribute")->type_name("KEY[=VALUE]");
  id_option_ =
      add("--id", ids_, "It has one of these ids or SQS MessageIds")->type_name("ID")->default_str("");
}

bool DeadLetterFlags::any_given() const {
  return std::ranges::any_of(options_, [](const CLI::Option* option) { return option->count() != 0; });
}

DeadLetterFilter DeadLetterFlags::filter() const {
  DeadLetterFilter filter;
  filter.cause = detail::enum_of_word<FailureCause>(cause_);
  if (!reason_.empty()) filter.reason = reason_;
  if (!exact_reason_.empty()) filter.exact_reason = exact_reason_;
  filter.parked = parked_;
  if (!source_.empty()) filter.source = source_;
  if (!text_.empty()) filter.text = text_;
  const std::size_t equals = attribute_.find('=');
  if (equals == 0) refuse_usage("--attribute must be KEY or KEY=VALUE, not " + attribute_);
  if (!attribute_.empty()) filter.attribute = attribute_.substr(0, equals);
  if (equals != std::string::npos) filter.attribute_value = attribute_.substr(equals + 1);
  if (id_option_->count() != 0) filter.ids = distinct_message_ids(ids_);
  return filter;
}

std::string DeadLetterFlags::reason_id() const {
  if (reason_id_.empty()) return {};
  std::string id = folded(reason_id_);
  if (id.size() != reason_id_digits || id.find_first_not_of("0123456789abcdef") != std::string::npos) {
    refuse_usage(fmt::format(
        "--reason-id must be {} hexadecimal digits, as `peerq dead-letter reasons` prints them, not {}",
        reason_id_digits, reason_id_));
  }
  return id;
}

std::string reason_id_of(const DeadLetterGroup& group) {
  // Scripts store these ids, so this needs a hash that is the same in every version and on every platform.
  const std::string key = fmt::format("{}:{}", name_of(group.cause), group.reason);
  return fmt::format("{:016x}", engine::partition_hash(peerq::as_bytes(key))).substr(0, reason_id_digits);
}

DeadLetterScan::DeadLetterScan(const Common& common, const Queue& queue, const DeadLetterFlags& flags)
    : common_(common), queue_(queue), start_{.filter = flags.filter()} {
  catch_interrupts();
  if (const std::string id = flags.reason_id(); !id.empty()) select_group(id);
}

DeadLetterCounts DeadLetterScan::count() {
  DeadLetterOptions options = start_;
  DeadLetterCounts counts;
  do {
    counts = need(count_dead_letters(queue_, options, counts));
    options.cursor = counts.progress.next;
  } while (finish_step(counts.progress, counts.matched));
  end_progress();
  return counts;
}

bool DeadLetterScan::search(std::uint64_t limit,
                            const std::function<void(const std::vector<MessageSummary>&)>& visit) {
  DeadLetterOptions options = start_;
  for (std::uint64_t found = 0; found < limit && std::cout;) {
    options.max_messages = std::min<std::uint64_t>(limit - found, limits::page_default);
    const DeadLetterPage page = need(search_dead_letters(queue_, options));
    options.cursor = page.progress.next;
    found += page.messages.size();
    if (!page.messages.empty()) {
      end_progress();
      visit(page.messages);
      std::cout.flush();
    }
    if (!finish_step(page.progress, found)) break;
  }
  end_progress();
  return progress_.next.empty();
}

void DeadLetterScan::check_interrupt() const {
  if (!was_interrupted()) return;
  const std::string text = fmt::format("interrupted after examining {} of about {}; nothing was changed",
                                       progress_.examined, count_with_noun(progress_.total, "message"));
  fail_with(errc::cancelled, text);
}

/// An id cannot be turned back into its reason, so this counts until the group appears.
void DeadLetterScan::select_group(const std::string& reason_id) {
  DeadLetterOptions options = start_;
  DeadLetterCounts counts;
  for (bool has_more = true; has_more;) {
    counts = need(count_dead_letters(queue_, options, counts));
    options.cursor = counts.progress.next;
    has_more = finish_step(counts.progress, counts.matched);
    check_interrupt();
    for (const DeadLetterGroup& group : counts.groups) {
      if (reason_id_of(group) != reason_id) continue;
      start_.filter.cause = group.cause;
      start_.filter.reason = group.reason;
      return;
    }
  }
  std::string text = fmt::format("queue {} has no matching {} with reason id {}", queue_.name(),
                                 selected_noun(filter()), reason_id);
  if (counts.other != 0) {
    text =
        fmt::format("reason id {} is not among the most frequent in queue {}; narrow the search with --text",
                    reason_id, queue_.name());
  }
  throw Failure{{errc::message_not_found, text}};
}

bool DeadLetterScan::finish_step(const DeadLetterProgress& progress, std::uint64_t matched) {
  // This does not wait for the end, because the scan of a source queue with a backlog would take long.
  const bool is_first_step = start_.cursor.empty();
  if (is_first_step && matched == 0) warn_of_failures_elsewhere();
  start_.cursor = progress.snapshot;
  progress_ = progress;
  if (progress.next.empty() && matched == 0) warn_of_own_attribute();
  if (progress.next.empty() || was_interrupted()) return false;
  show_progress(
      fmt::format("examined {} of about {} messages (Ctrl-C cancels)", progress.examined, progress.total));
  return true;
}

void DeadLetterScan::warn_of_own_attribute() const {
  const std::string name = filter().attribute.value_or("");
  const bool is_subject = name == subject_attribute;
  if (!is_subject && name != bridge_sent_at_attribute && name != detail::sqs_metadata_attribute) return;
  end_progress();
  std::string text =
      fmt::format("--attribute matches only the sender's own attributes, and {} is peerq's", name);
  if (is_subject)
    text +=
        fmt::format("; to search subjects, use --text '{}'", filter().attribute_value.value_or("SUBJECT"));
  warn(common_, text);
}

void DeadLetterScan::warn_of_failures_elsewhere() const {
  warn_of_parked_groups(common_, queue_);
  if (filter().parked) return;
  if (const auto options = queue_.options(); options && !options->dead_letter_queue.empty()) {
    warn(common_, fmt::format("the dead letters of {0} are in queue {1}: "
                              "see `peerq dead-letter reasons {1} --from {0}`",
                              queue_.name(), options->dead_letter_queue));
  }
  if (const auto counters = queue_.statistics(); counters && counters->parked != 0) {
    warn(common_, fmt::format("queue {} has {}: add --parked to work on parked messages", queue_.name(),
                              count_with_noun(counters->parked, "parked message")));
  }
}

}  // namespace peerq::tool
