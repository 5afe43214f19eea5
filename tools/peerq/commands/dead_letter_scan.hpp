#pragma once
// Finds the dead letters that the options of a `peerq dead-letter` command select.

#include "peerq/dead_letter_search.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

/// The filter options of one command.
class DeadLetterFlags {
 public:
  /// The object must stay in its place until the command has run.
  void add_to(CLI::App& command);

  /// Whether a filter was given. `--parked` is none.
  bool any_given() const;
  /// All conditions except `reason_id`. Throws `Failure` for a malformed value.
  DeadLetterFilter filter() const;
  /// Empty if it was not given. Throws `Failure` if it is malformed.
  std::string reason_id() const;

 private:
  std::vector<const CLI::Option*> options_;
  const CLI::Option* id_option_ = nullptr;
  bool parked_ = false;
  std::string reason_id_;
  std::string reason_;
  std::string exact_reason_;
  std::string cause_;
  std::string source_;
  std::string text_;
  std::string attribute_;
  std::vector<std::string> ids_;
};

/// What the filter selects, in the singular.
inline const char* selected_noun(const DeadLetterFilter& filter) {
  return filter.parked ? "parked message" : "dead letter";
}

/// A name for the group that needs no quoting. It depends only on the cause and the reason.
std::string reason_id_of(const DeadLetterGroup& group);

/// Runs the steps of a count or a search, with a progress line, until they end or the user interrupts them.
/// All of them cover the same snapshot of the queue.
class DeadLetterScan {
 public:
  DeadLetterScan(const Common& common, const Queue& queue, const DeadLetterFlags& flags);

  const DeadLetterFilter& filter() const noexcept { return start_.filter; }

  /// After an interrupt, the counts are those so far.
  DeadLetterCounts count();
  /// Passes up to `limit` messages to `visit`, newest first. Returns whether the scan reached its end.
  bool search(std::uint64_t limit, const std::function<void(const std::vector<MessageSummary>&)>& visit);
  /// Ends the command if the user has interrupted it.
  void check_interrupt() const;

 private:
  void select_group(const std::string& reason_id);
  /// Returns whether to take another step.
  bool finish_step(const DeadLetterProgress& progress, std::uint64_t matched);
  void warn_of_failures_elsewhere() const;
  /// Explains why a scan has matched nothing, if the filter is the cause.
  void warn_of_own_attribute() const;

  const Common& common_;
  const Queue& queue_;
  DeadLetterOptions start_;
  DeadLetterProgress progress_;
};

}  // namespace peerq::tool
