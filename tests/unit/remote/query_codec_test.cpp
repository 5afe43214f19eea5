// The fields of `Ask` and `Answer` in which each query travels, as released peers and clients encode it.

#include "remote/query_codec.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

namespace peerq::remote {
namespace {

using port::Question;

bool is_same_ask(const port::Ask& one, const port::Ask& other) {
  const auto fields = [](const port::Ask& ask) {
    return std::tie(ask.question, ask.queue, ask.name, ask.after, ask.max, ask.id, ask.page.after,
                    ask.page.max_messages, ask.group_state, ask.stale_ok, ask.backup.ticket,
                    ask.allows_partial, ask.of_topics);
  };
  return fields(one) == fields(other);
}

port::Ask ask_for(const node::QueryRequest& request) {
  port::Call call;
  encode_query(request, call);
  return std::get<port::Ask>(call.body);
}

std::shared_ptr<node::QueryRequest> query_for(const port::Ask& ask) {
  port::Call call;
  call.body = ask;
  return decode_query(call);
}

/// Returns whether the query is sent as `ask`, and `ask` arrives as the same query.
template <class Query>
bool travels_as(Query query, const port::Ask& ask) {
  const auto decoded = query_for(ask);
  return is_same_ask(ask_for(*node::make_query(std::move(query))), ask) && decoded != nullptr &&
         node::asks<Query>(*decoded) && is_same_ask(ask_for(*decoded), ask);
}

template <class Query>
port::Answer answer_with_result(node::ResultOf<Query> result) {
  node::QueryOf<Query> request{Query()};
  request.result = std::move(result);
  port::Answer answer;
  encode_query_result(request, answer);
  return answer;
}

template <class Query>
node::ResultOf<Query> result_of_answer(port::Answer answer) {
  node::QueryOf<Query> request{Query()};
  REQUIRE(decode_query_result(answer, request));
  return std::move(request.result);
}

template <class... Query>
bool all_refuse(const port::Answer& answer) {
  const auto refuses = [&answer](node::QueryRequest&& request) {
    port::Answer copy = answer;
    return !decode_query_result(copy, request);
  };
  return (refuses(node::QueryOf<Query>(Query())) && ...);
}

TEST_CASE("query codec: the arguments of each query have their own fields") {
  STATIC_CHECK(std::variant_size_v<node::AllQueries::Type> == 25);  // a new query needs a line below
  const MessageId id{QueueId(5), Sequence{9}};
  engine::PageRequest page;
  page.after = Sequence{4};
  CHECK(travels_as(node::FindQueue{"a", true},
                   {.question = Question::find_queue, .name = "a", .of_topics = true}));
  CHECK(travels_as(
      node::ListQueues{"a", "b", 3, true},
      {.question = Question::list_queues, .name = "a", .after = "b", .max = 3, .of_topics = true}));
  CHECK(travels_as(node::ListUsers{"b", 3}, {.question = Question::list_users, .after = "b", .max = 3}));
  CHECK(travels_as(node::ReadPasswordHash{"a"}, {.question = Question::list_users, .name = "a"}));
  CHECK(travels_as(node::ReadStats{}, {.question = Question::facts}));
  CHECK(travels_as(node::ReadStats{true}, {.question = Question::facts, .max = 1}));
  CHECK(travels_as(node::ReadPage{page}, {.question = Question::page, .page = page}));
  CHECK(travels_as(node::GetMessage{id}, {.question = Question::get, .id = id}));
  CHECK(travels_as(node::ExplainMessage{id}, {.question = Question::explain, .id = id}));
  CHECK(
      travels_as(node::ListGroups{"b", 3, GroupState::paused},
                 {.question = Question::groups, .after = "b", .max = 3, .group_state = GroupState::paused}));
  CHECK(travels_as(node::ReadRedrive{}, {.question = Question::redrive_status}));
  CHECK(travels_as(node::ListSchedules{"b"}, {.question = Question::schedules, .after = "b"}));
  CHECK(travels_as(node::FindSchedule{"a"}, {.question = Question::schedules, .name = "a"}));
  CHECK(travels_as(node::AwaitOutcome{id}, {.question = Question::outcome, .id = id}));
  CHECK(travels_as(node::CountAvailable{Milliseconds(20'000), "a", {SessionId(5), 9, {}}},
                   {.question = Question::available, .name = "a", .max = 20'000, .id = id}));
  CHECK(travels_as(node::WatchQueues{Milliseconds(20'000), "7,"},
                   {.question = Question::available, .after = "7,", .max = 20'000}));
  CHECK(travels_as(node::ReadHandover{"b", 3}, {.question = Question::handover, .after = "b", .max = 3}));
  CHECK(travels_as(node::ReadShard{}, {.question = Question::shard}));
  CHECK(travels_as(node::RunBackupStep{{.ticket = 7}},
                   {.question = Question::backup, .backup = {.ticket = 7}}));
  CHECK(travels_as(node::ReadUsage{}, {.question = Question::usage}));
  CHECK(travels_as(node::ReadCluster{}, {.question = Question::cluster}));
  CHECK(travels_as(node::ReadReadiness{}, {.question = Question::readiness}));
  CHECK(travels_as(node::ReadMetrics{"a"}, {.question = Question::metrics, .name = "a"}));
  CHECK(travels_as(node::ConfirmClock{}, {.question = Question::confirm_clock}));
  CHECK(travels_as(node::ListBridges{}, {.question = Question::bridges}));
  CHECK(travels_as(node::ReportBridge{"a", true}, {.question = Question::bridges, .name = "a", .max = 1}));
}

TEST_CASE("query codec: a server limits page sizes, and ignores what a query does not use") {
  const auto groups = query_for({.question = Question::groups,
                                 .queue = QueueId(5),
                                 .max = limits::page_max + 1,
                                 .stale_ok = true,
                                 .allows_partial = true});
  CHECK(is_same_ask(ask_for(*groups), {.question = Question::groups,
                                       .queue = QueueId(5),
                                       .max = limits::page_max,
                                       .stale_ok = true,
                                       .allows_partial = true}));
  for (const auto& [asked, granted] :
       {std::pair<std::size_t, std::size_t>{0, 1}, {limits::page_max + 1, limits::page_max}}) {
    port::Ask ask{.question = Question::page};
    ask.page.max_messages = asked;
    CHECK(ask_for(*query_for(ask)).page.max_messages == granted);
  }
  const auto outcome =
      query_for({.question = Question::outcome, .name = "a", .after = "b", .allows_partial = true});
  CHECK(is_same_ask(ask_for(*outcome), {.question = Question::outcome}));
  // Released servers ignore `max` in this question, so a client may send any value.
  CHECK(node::asks<node::ListSchedules>(*query_for({.question = Question::schedules, .max = 1})));
  CHECK_FALSE(query_for({.question = Question::facts, .max = 2})
                  ->get<node::QueryOf<node::ReadStats>>()
                  .query.is_confirmed);
}

TEST_CASE("query codec: a topic is followed by its subscribers") {
  std::vector<node::CatalogEntry> entries(2);
  entries[0].config.name = "events";
  entries[0].config.topic.subscribers.resize(1);
  entries[0].created = WallTime{7};
  entries[0].subscriber_options.emplace_back().max_message_size = 99;
  entries[1].config.name = "wide";
  entries[1].created = WallTime{8};
  entries[1].spreading.emplace().queue = "wide";
  port::Answer answer = answer_with_result<node::ListQueues>(entries);
  REQUIRE(answer.configs.size() == 3);
  CHECK(answer.configs[1].options.max_message_size == 99);
  CHECK(answer.created == std::vector{WallTime{7}, WallTime{}, WallTime{8}});

  const auto decoded = result_of_answer<node::ListQueues>(answer);
  REQUIRE(decoded.size() == 2);
  for (std::size_t i = 0; i < decoded.size(); ++i) {
    CHECK(decoded[i].config == entries[i].config);
    CHECK(decoded[i].created == entries[i].created);
    CHECK(decoded[i].spreading == entries[i].spreading);
    CHECK(decoded[i].subscriber_options == entries[i].subscriber_options);
  }
  CHECK(all_refuse<node::FindQueue>(answer));
  answer.configs.resize(1);
  CHECK(all_refuse<node::FindQueue, node::ListQueues>(answer));
}

TEST_CASE("query codec: a remembered call travels as a count of all ones") {
  for (const bool is_remembered : {false, true}) {
    const node::Availability found{is_remembered, is_remembered ? 0U : 7U};
    const port::Answer answer = answer_with_result<node::CountAvailable>(found);
    CHECK(answer.reply.count == (is_remembered ? ~std::uint64_t{0} : 7));
    const node::Availability decoded = result_of_answer<node::CountAvailable>(answer);
    CHECK(decoded.is_remembered == is_remembered);
    CHECK(decoded.count == found.count);
  }
}

TEST_CASE("query codec: results borrow the fields that released servers use") {
  const auto redrive = answer_with_result<node::ReadRedrive>({engine::RedriveRow(), QueueId(5), "jobs"});
  REQUIRE(redrive.configs.size() == 1);
  CHECK(redrive.configs.front().id == QueueId(5));
  CHECK(result_of_answer<node::ReadRedrive>(redrive).target_name == "jobs");

  const auto shard = answer_with_result<node::ReadShard>({.id = ShardId(9)});
  CHECK(shard.cluster.has_value());
  CHECK(result_of_answer<node::ReadShard>(shard).id == ShardId(9));

  for (const bool is_lasting : {false, true}) {
    const auto answer = answer_with_result<node::ReportBridge>(is_lasting);
    CHECK(answer.report.size() == (is_lasting ? 1 : 0));
    CHECK(result_of_answer<node::ReportBridge>(answer) == is_lasting);
  }
}

TEST_CASE("query codec: an answer without its result is refused") {
  port::Answer answer;
  CHECK(all_refuse<node::FindQueue, node::ReadStats, node::ReadPage, node::GetMessage, node::ExplainMessage,
                   node::ListGroups, node::AwaitOutcome, node::ReadHandover, node::ReadShard,
                   node::RunBackupStep, node::ReadUsage, node::ReadCluster, node::ReadReadiness,
                   node::ReadMetrics>(answer));
  answer.page.emplace();
  answer.shards.emplace();
  CHECK(all_refuse<node::GetMessage, node::ReadShard>(answer));
}

}  // namespace
}  // namespace peerq::remote
