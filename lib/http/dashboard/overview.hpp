#pragma once
// The JSON form of a sample, for one user: totals, and the queues in a chosen order.

#include <cstddef>
#include <string>

#include "http/dashboard/history.hpp"
#include "http/dashboard/queue_rights.hpp"
#include "http/dashboard/views.hpp"

namespace peerq::http::dashboard {

inline std::int64_t milliseconds_since(Instant time) {
  return std::chrono::duration_cast<Milliseconds>(std::chrono::steady_clock::now() - time).count();
}

struct OverviewQuery {
  /// Part of the name, in any case.
  std::string search = {};
  /// `name`, or a figure, of which the highest comes first. If empty, the worst queue comes first, and among
  /// equally bad ones, that with the most waiting messages.
  std::string sort = {};
  bool is_reversed = false;
  bool only_dead_letters = false;
  std::size_t offset = 0;
};

/// The totals do not depend on the query. **Errors** invalid_argument: there is no such order.
Result<Json> overview_of(const Sample& sample, const QueueRights& rights, const OverviewQuery& query);
/// What the sample knows of one queue beyond its statistics. The caller has checked the user's rights on it.
Json activity_of(const Sample& sample, const QueueRights& rights, std::string_view name);
/// Adds to the view of a topic what the sample knows of it and its subscribers, as far as the user may see
/// it.
void add_topic_activity(Json& topic, const Sample& sample, const QueueRights& rights);

Json view_of(const Timeline& timeline);
/// The start of a queue's row: its name, and what the user may do with it.
Json view_of_rights(const std::string& name, Rights rights);

}  // namespace peerq::http::dashboard
