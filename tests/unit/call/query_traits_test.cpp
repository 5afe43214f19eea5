// Who may make each query, and where it goes.

#include "call/queries.hpp"

#include <catch2/catch_test_macros.hpp>
#include <type_traits>
#include <variant>

#include "call/request.hpp"

namespace peerq::node {
namespace {

template <class... Query>
struct QueryGroup {
  template <class One>
  static constexpr bool has = (std::is_same_v<One, Query> || ...);
};

/// Returns whether `test` accepts the traits of the queries in `Group`, and of no other.
template <class Group, class... Query>
constexpr bool holds_just_for(auto test, QueryList<Query...>) {
  return ((test(Query::traits) == Group::template has<Query>) && ...);
}
template <class... Query>
constexpr bool just(auto test) {
  return holds_just_for<QueryGroup<Query...>>(test, AllQueries());
}
template <class... Query>
constexpr bool just_need(QueryRight right) {
  return just<Query...>([right](const QueryTraits& traits) { return traits.right == right; });
}
template <class... Query>
constexpr bool just_have(auto field, auto value) {
  return just<Query...>([field, value](const QueryTraits& traits) { return traits.*field == value; });
}

TEST_CASE("query traits: each query needs its own right (S60)") {
  STATIC_CHECK(std::variant_size_v<AllQueries::Type> == 25);  // a new query needs a place below
  STATIC_CHECK(just_need<ReadReadiness, ReadShard>(QueryRight::none()));
  STATIC_CHECK(just_need<ListQueues, ReadMetrics, ListBridges, ReportBridge>(QueryRight::user()));
  STATIC_CHECK(just_need<FindQueue>(QueryRight::any_on_queue()));
  STATIC_CHECK(just_need<ReadPage, GetMessage, ExplainMessage, ListGroups, ListSchedules, FindSchedule,
                         CountAvailable, WatchQueues, ReadHandover>(QueryRight::on_queue(Right::look)));
  STATIC_CHECK(just_need<ReadStats, ReadRedrive>(QueryRight::on_queue(Right::look, Right::monitor)));
  STATIC_CHECK(just_need<AwaitOutcome>(QueryRight::on_queue(Right::send, Right::look)));
  STATIC_CHECK(just<ListUsers, ReadPasswordHash, RunBackupStep, ReadUsage, ReadCluster, ConfirmClock>(
      [](const QueryTraits& traits) { return traits.right.kind == QueryRight::Kind::administrator; }));
  STATIC_CHECK(
      just_have<CountAvailable, WatchQueues, ReadHandover, ReadShard>(&QueryTraits::callers, Callers::peers));
}

TEST_CASE("query traits: each query has its own scope and route") {
  STATIC_CHECK(just_have<FindQueue, ListQueues>(&QueryTraits::scope, Scope::catalog));
  STATIC_CHECK(just_have<ListUsers, ReadPasswordHash>(&QueryTraits::scope, Scope::users));
  STATIC_CHECK(
      just_have<ReadUsage, ReadCluster, ReadReadiness, ReadMetrics, ConfirmClock, ListBridges, ReportBridge>(
          &QueryTraits::scope, Scope::node));
  STATIC_CHECK(just_have<ReadReadiness, ReadMetrics, ConfirmClock, ListBridges, ReportBridge>(
      &QueryTraits::is_for_monitor, true));
  STATIC_CHECK(just_have<FindQueue, ListQueues, ReadStats, ReadPage, GetMessage, ExplainMessage, ListGroups,
                         ReadRedrive, ListSchedules, FindSchedule>(&QueryTraits::reads_tables, true));
  STATIC_CHECK(just_have<AwaitOutcome, CountAvailable, WatchQueues>(&QueryTraits::waits, true));
  STATIC_CHECK(just_have<ReadStats, ReadPage, ListGroups>(&QueryTraits::may_be_partial, true));
  STATIC_CHECK(just_have<ReadStats, ListGroups, ReadRedrive, ListSchedules, FindSchedule>(&QueryTraits::merge,
                                                                                          Merge::all_parts));
  STATIC_CHECK(just_have<GetMessage, ExplainMessage>(&QueryTraits::merge, Merge::first_found));
  STATIC_CHECK(just_have<ReadPage, AwaitOutcome>(&QueryTraits::merge, Merge::custom));
}

struct QueryWithoutTraits {
  using Result = int;
};

TEST_CASE("query traits: a query must state its scope, callers and right, and how parts merge") {
  STATIC_CHECK_FALSE(IsQuery<QueryWithoutTraits>);
  constexpr QueryRight look = QueryRight::on_queue(Right::look);
  STATIC_CHECK(is_complete({Scope::queue, Callers::clients, look, Merge::none}));
  STATIC_CHECK_FALSE(is_complete({.callers = Callers::clients, .right = look, .merge = Merge::none}));
  STATIC_CHECK_FALSE(is_complete({.scope = Scope::queue, .right = look, .merge = Merge::none}));
  STATIC_CHECK_FALSE(is_complete({.scope = Scope::queue, .callers = Callers::clients, .merge = Merge::none}));
  STATIC_CHECK_FALSE(is_complete({Scope::queue, Callers::clients, look}));
  STATIC_CHECK_FALSE(is_complete({Scope::node, Callers::clients, look}));  // it names no queue
}

TEST_CASE("query traits: a request is of its own query's type only") {
  const RequestPointer request = make_query(FindQueue{"jobs"});
  CHECK(request->scope == Scope::catalog);
  CHECK(subject_of(*request) == "jobs");
  CHECK(asks<ListQueues, FindQueue>(*request));
  CHECK(request->as<QueryOf<ListQueues>>() == nullptr);
  CHECK_FALSE(asks<FindQueue>(SendRequest()));
}

}  // namespace
}  // namespace peerq::node
