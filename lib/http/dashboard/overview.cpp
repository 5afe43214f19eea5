#include "http/dashboard/overview.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <span>
#include <tuple>
#include <utility>
#include <vector>

namespace peerq::http::dashboard {
namespace {

constexpr std::size_t queues_per_page = 50;
/// How many of the queues that name a dead-letter queue are listed.
constexpr std::size_t sources_shown_max = 5;
/// A queue has a backlog once a ready message has waited this long.
constexpr std::chrono::minutes backlog_age{1};

bool has_backlog(const SampledQueue& queue) {
  return !queue.holds_dead_letters && queue.figures.ready != 0 && queue.figures.oldest_age >= backlog_age;
}

/// Higher ranks come first.
using Rank = std::pair<int, double>;

Rank rank_by_count(std::uint64_t count) { return {0, static_cast<double>(count)}; }

/// Dead letters are not counted in the column of any state.
Rank rank_by_state(const SampledQueue& queue, std::uint64_t count) {
  return rank_by_count(queue.holds_dead_letters ? 0 : count);
}

Rank rank_by_trouble(const SampledQueue& queue) {
  const QueueFigures& figures = queue.figures;
  const auto waiting = static_cast<double>(figures.ready + figures.parked);
  if (figures.is_incomplete) return {4, waiting};
  if (queue.is_full()) return {3, waiting};
  if (has_backlog(queue) || figures.parked + figures.parked_groups != 0 ||
      (queue.holds_dead_letters && queue.depth() != 0))
    return {2, waiting};
  return waiting > 0 ? Rank(1, waiting) : rank_by_count(queue.depth());
}

struct QueueOrder {
  std::string_view name;
  Rank (*rank)(const SampledQueue&);
};

constexpr std::array queue_orders{
    QueueOrder{"", rank_by_trouble},
    QueueOrder{"name", [](const SampledQueue&) { return Rank(); }},
    QueueOrder{"ready", [](const SampledQueue& one) { return rank_by_state(one, one.figures.ready); }},
    QueueOrder{"in_flight",
               [](const SampledQueue& one) { return rank_by_state(one, one.figures.in_flight); }},
    QueueOrder{"delayed", [](const SampledQueue& one) { return rank_by_state(one, one.figures.delayed); }},
    QueueOrder{"parked",
               [](const SampledQueue& one) {
                 return rank_by_state(one, one.figures.parked + one.figures.parked_groups);
               }},
    QueueOrder{
        "oldest",
        [](const SampledQueue& one) { return Rank(0, static_cast<double>(one.figures.oldest_age.count())); }},
    QueueOrder{"added", [](const SampledQueue& one) { return Rank(0, one.traffic.added); }},
    QueueOrder{"deleted", [](const SampledQueue& one) { return Rank(0, one.traffic.deleted); }}};

bool name_contains(std::string_view name, std::string_view part) {
  const auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; };
  return part.empty() || !std::ranges::search(name, part, {}, lower, lower).empty();
}

/// The sum of one figure, and the queue that has the most of it.
struct FigureTotal {
  std::uint64_t sum = 0;
  std::uint64_t most = 0;
  std::string_view queue = {};

  void add(const SampledQueue& from, std::uint64_t count) {
    sum += count;
    if (count <= most) return;
    most = count;
    queue = from.figures.name;
  }
};

/// Counts the queues or topics that have one problem, and keeps the first few names for the banner.
class AffectedNames {
 public:
  void add(std::string_view name) {
    if (++count_ <= names_max) names_.push_back(name);
  }

  Json view() const { return {{"count", count_}, {"names", names_}}; }

 private:
  static constexpr std::size_t names_max = 3;
  std::size_t count_ = 0;
  Json names_ = Json::array();
};

Json unmatched_topics_of(const Sample& sample, const QueueRights& rights) {
  AffectedNames unmatched;
  for (const auto& [name, topic] : sample.topics) {
    if (topic.matches_nobody && rights.sees_figures(name)) unmatched.add(name);
  }
  return unmatched.view();
}

class OverviewTotals {
 public:
  void add(const SampledQueue& queue) {
    const QueueFigures& figures = queue.figures;
    incomplete_ += figures.is_incomplete ? 1 : 0;
    if (queue.is_full()) full_.add(figures.name);
    if (queue.holds_dead_letters) return dead_letters_.add(queue, queue.depth());
    ready_.add(queue, figures.ready);
    in_flight_.add(queue, figures.in_flight);
    delayed_.add(queue, figures.delayed);
    parked_.add(queue, figures.parked);
    parked_groups_.add(queue, figures.parked_groups);
    if (figures.ready != 0) oldest_.add(queue, static_cast<std::uint64_t>(figures.oldest_age.count()));
  }

  Json view() const {
    Json out;
    for (const auto& [name, total] :
         {std::pair("ready", &ready_), std::pair("in_flight", &in_flight_), std::pair("delayed", &delayed_),
          std::pair("parked", &parked_), std::pair("parked_groups", &parked_groups_),
          std::pair("dead_letters", &dead_letters_)}) {
      out[name] = std::to_string(total->sum);
      if (total->most != 0) out["most"][name] = total->queue;
    }
    out["oldest_age"] = ready_.sum != 0 ? Json(oldest_.most) : Json();
    out["backlog"] = Milliseconds(oldest_.most) >= backlog_age;
    if (oldest_.most != 0) out["most"]["oldest_age"] = oldest_.queue;
    out["incomplete"] = incomplete_;
    out["full"] = full_.view();
    return out;
  }

 private:
  FigureTotal ready_;
  FigureTotal in_flight_;
  FigureTotal delayed_;
  FigureTotal parked_;
  FigureTotal parked_groups_;
  FigureTotal dead_letters_;
  /// Only its maximum is used.
  FigureTotal oldest_;
  std::size_t incomplete_ = 0;
  AffectedNames full_;
};

Json rates_of(const Traffic& traffic, double seconds) {
  Json rates = Json::object();
  if (seconds <= 0) return rates;
  rates["added"] = static_cast<double>(traffic.added) / seconds;
  rates["received"] = static_cast<double>(traffic.received) / seconds;
  rates["deleted"] = static_cast<double>(traffic.deleted) / seconds;
  return rates;
}

Json overview_row(const Sample& sample, const SampledQueue& queue, Rights rights) {
  const QueueFigures& figures = queue.figures;
  Json row = view_of_rights(figures.name, rights);
  row["options"]["type"] = view_of(figures.type);
  row["options"]["durability"] = view_of(figures.durability);
  row["options"]["spread"] = figures.is_spread;
  row["holds_dead_letters"] = queue.holds_dead_letters;
  if (!may_see_figures(rights)) return row;
  Json& statistics = row["statistics"];
  statistics["ready"] = std::to_string(figures.ready);
  statistics["in_flight"] = std::to_string(figures.in_flight);
  statistics["delayed"] = std::to_string(figures.delayed);
  statistics["parked"] = std::to_string(figures.parked);
  statistics["parked_groups"] = std::to_string(figures.parked_groups);
  statistics["oldest_age"] = queue.depth() != 0 ? Json(figures.oldest_age.count()) : Json();
  statistics["paused"] = figures.paused;
  statistics["at_in_flight_cap"] = figures.at_in_flight_cap;
  statistics["window_closed"] = figures.window_closed;
  statistics["at_rate_limit"] = figures.at_rate_limit;
  row["incomplete"] = figures.is_incomplete;
  row["backlog"] = has_backlog(queue);
  row["full"] = queue.is_full();
  row["rates"] = rates_of(queue.traffic, sample.seconds);
  return row;
}

/// Gives each dead-letter queue among `rows` some of its sources that the user may see.
void add_sources(Json& rows, const Sample& sample, const QueueRights& rights) {
  std::map<std::string, Json*, std::less<>> targets;
  for (Json& row : rows) {
    if (row["holds_dead_letters"] == false) continue;
    Json& sources = row["sources"] = Json::array();
    targets[row["name"].get<std::string>()] = &sources;
  }
  if (targets.empty()) return;
  for (const SampledQueue& source : sample.queues) {
    const auto target = targets.find(source.figures.dead_letter_queue);
    if (target == targets.end() || target->second->size() == sources_shown_max) continue;
    if (rights.sees_name(source.figures.name)) target->second->push_back(source.figures.name);
  }
}

/// A queue's rank, and its position in the sample, which is the order of the names.
using RankedQueue = std::pair<Rank, std::size_t>;

/// Sorts as far as needed, and returns the page that begins at the query's offset.
std::span<const RankedQueue> sorted_page(std::vector<RankedQueue>& ranked, const OverviewQuery& query) {
  const auto comes_first = [&](const RankedQueue& a, const RankedQueue& b) {
    const auto& [first, second] = query.is_reversed ? std::tie(b, a) : std::tie(a, b);
    return std::tie(second.first, first.second) < std::tie(first.first, second.second);
  };
  const std::size_t offset = std::min(query.offset, ranked.size());
  const auto begin = ranked.begin() + static_cast<std::ptrdiff_t>(offset);
  const auto end = begin + static_cast<std::ptrdiff_t>(std::min(queues_per_page, ranked.size() - offset));
  if (offset != 0) std::nth_element(ranked.begin(), begin, ranked.end(), comes_first);
  std::partial_sort(begin, end, ranked.end(), comes_first);
  return {begin, end};
}

}  // namespace

Result<Json> overview_of(const Sample& sample, const QueueRights& rights, const OverviewQuery& query) {
  const auto order = std::ranges::find(queue_orders, std::string_view(query.sort), &QueueOrder::name);
  if (order == queue_orders.end()) {
    return Error(errc::invalid_argument,
                 "sort must be name, ready, in_flight, delayed, parked, oldest, added or deleted");
  }
  // A queue's position must not reveal figures that the user may not see.
  const SampledQueue hidden{.figures = {}};
  OverviewTotals totals;
  std::size_t visible = 0;
  std::vector<RankedQueue> ranked;
  for (std::size_t i = 0; i < sample.queues.size(); ++i) {
    const SampledQueue& queue = sample.queues[i];
    const bool sees_figures = rights.sees_figures(queue.figures.name);
    if (!sees_figures && !rights.sees_name(queue.figures.name)) continue;
    ++visible;
    if (sees_figures) totals.add(queue);
    if (query.only_dead_letters && !queue.holds_dead_letters) continue;
    if (name_contains(queue.figures.name, query.search))
      ranked.emplace_back(order->rank(sees_figures ? queue : hidden), i);
  }

  Json rows = Json::array();
  for (const RankedQueue& one : sorted_page(ranked, query)) {
    const SampledQueue& queue = sample.queues[one.second];
    rows.push_back(overview_row(sample, queue, rights.on(queue.figures.name)));
  }
  if (query.only_dead_letters) add_sources(rows, sample, rights);
  const std::size_t end = std::min(query.offset, ranked.size()) + rows.size();
  Json reply;
  reply["next"] = end < ranked.size() ? Json(std::to_string(end)) : Json();
  reply["queues"] = std::move(rows);
  reply["visible"] = visible;
  reply["matching"] = ranked.size();
  reply["totals"] = totals.view();
  reply["unmatched_topics"] = unmatched_topics_of(sample, rights);
  reply["age"] = milliseconds_since(sample.at);
  return reply;
}

Json activity_of(const Sample& sample, const QueueRights& rights, std::string_view name) {
  const SampledQueue* const queue = sample.find(name);
  if (queue == nullptr) return Json::object();
  Json rows = Json::array({overview_row(sample, *queue, rights.on(name))});
  add_sources(rows, sample, rights);
  Json reply = std::move(rows[0]);
  if (queue->figures.waiting_receives) reply["waiting_receives"] = *queue->figures.waiting_receives;
  if (queue->last_delivery) reply["last_delivery_age"] = milliseconds_since(*queue->last_delivery);
  reply["observed_for"] = milliseconds_since(sample.first_at);
  return reply;
}

void add_topic_activity(Json& topic, const Sample& sample, const QueueRights& rights) {
  const auto sampled = sample.topics.find(topic["name"].get<std::string>());
  if (sampled != sample.topics.end() && rights.sees_figures(sampled->first))
    topic["matches_nobody"] = sampled->second.matches_nobody;
  for (Json& subscription : topic["subscriptions"]) {
    const std::string name = subscription["queue"].get<std::string>();
    const SampledQueue* const queue = sample.find(name);
    if (queue != nullptr && rights.sees_figures(name))
      subscription["figures"] = overview_row(sample, *queue, rights.on(name));
  }
}

Json view_of(const Timeline& timeline) {
  Json view;
  view["partial"] = timeline.is_partial;
  view["points"] = Json::array();
  for (const auto& [at, seconds, point] : timeline.entries) {
    Json& item = view["points"].emplace_back(rates_of(point.traffic, seconds));
    item["age"] = milliseconds_since(at);
    item["ready"] = point.ready;
    item["in_flight"] = point.in_flight;
    item["delayed"] = point.delayed;
    item["parked"] = point.parked;
    item["dead_letters"] = point.dead_letters;
  }
  return view;
}

Json view_of_rights(const std::string& name, Rights rights) {
  Json row;
  row["name"] = name;
  row["may_see_figures"] = may_see_figures(rights);
  row["may_look"] = rights.has(Right::look);
  row["may_manage"] = rights.has(Right::manage);
  return row;
}

}  // namespace peerq::http::dashboard
