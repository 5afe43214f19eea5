// The layouts must not change, because released peers and clients depend on them.

#include "node/remote/query_codec.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace peerq::remote {
namespace {

using port::Question;

/// Each query has a specialization with these static members, most of which it inherits:
/// - `question`, and `is_meant`, which tells apart the queries that share a question;
/// - `fields`, which pairs each argument with a field of the `Ask`;
/// - `put` and `take`, which move the result into the `Answer` and back. `take` returns false if it is
/// missing.
template <class Query>
struct QueryLayout;

template <Question Number>
struct AskedAs {
  static constexpr Question question = Number;
  static bool is_meant(const port::Ask&) { return true; }
  template <class Query>
  static void fields(Query&, auto&, auto) {
    static_assert(std::is_empty_v<Query>, "the layout of a query with arguments must declare its `fields`");
  }
};

/// The result is this field of the `Answer`. If the field is optional, it must be set.
template <auto Field>
struct AnsweredIn {
  static void put(auto& result, port::Answer& answer) { answer.*Field = std::move(result); }
  template <class T>
  static bool take(port::Answer& answer, T& result) {
    auto& field = answer.*Field;
    if constexpr (std::is_same_v<decltype(field), T&>) {
      result = std::move(field);
    } else {
      if (!field) return false;
      result = std::move(*field);
    }
    return true;
  }
};

/// In `Answer::configs`, a topic is followed by its subscribers.
void put_entry(node::CatalogEntry& entry, port::Answer& answer) {
  answer.configs.push_back(std::move(entry.config));
  answer.created.push_back(entry.created);
  if (entry.spreading) answer.spreading.push_back(std::move(*entry.spreading));
  for (QueueOptions& options : entry.subscriber_options)
    answer.configs.emplace_back().options = std::move(options);
  answer.created.resize(answer.configs.size());
}

bool take_entries(port::Answer& answer, std::vector<node::CatalogEntry>& entries) {
  answer.created.resize(answer.configs.size());
  entries.clear();
  for (std::size_t next = 0; next < answer.configs.size();) {
    node::CatalogEntry& entry = entries.emplace_back();
    entry.created = answer.created[next];
    entry.config = std::move(answer.configs[next++]);
    const auto status = std::ranges::find(answer.spreading, entry.config.name, &SpreadStatus::queue);
    if (status != answer.spreading.end()) entry.spreading = *status;
    const std::size_t end = next + entry.config.topic.subscribers.size();
    if (end > answer.configs.size()) return false;
    while (next < end) entry.subscriber_options.push_back(std::move(answer.configs[next++].options));
  }
  return true;
}

template <>
struct QueryLayout<node::FindQueue> : AskedAs<Question::find_queue> {
  static void fields(auto& query, auto& ask, auto visit) {
    visit(query.name, ask.name);
    visit(query.is_topic, ask.of_topics);
  }
  static void put(node::CatalogEntry& entry, port::Answer& answer) { put_entry(entry, answer); }
  static bool take(port::Answer& answer, node::CatalogEntry& entry) {
    std::vector<node::CatalogEntry> entries;
    if (!take_entries(answer, entries) || entries.size() != 1) return false;
    entry = std::move(entries.front());
    return true;
  }
};

template <>
struct QueryLayout<node::ListQueues> : AskedAs<Question::list_queues> {
  static void fields(auto& query, auto& ask, auto visit) {
    visit(query.prefix, ask.name);
    visit(query.after, ask.after);
    visit(query.max, ask.max);
    visit(query.of_topics, ask.of_topics);
  }
  static void put(std::vector<node::CatalogEntry>& entries, port::Answer& answer) {
    for (node::CatalogEntry& entry : entries) put_entry(entry, answer);
  }
  static bool take(port::Answer& answer, std::vector<node::CatalogEntry>& entries) {
    return take_entries(answer, entries);
  }
};

template <>
struct QueryLayout<node::ListUsers> : AskedAs<Question::list_users>, AnsweredIn<&port::Answer::users> {
  static bool is_meant(const port::Ask& ask) { return ask.name.empty(); }
  static void fields(auto& query, auto& ask, auto visit) {
    visit(query.after, ask.after);
    visit(query.max, ask.max);
  }
};

/// The result is a text in `Answer::report`.
template <bool MayBeEmpty>
struct AnsweredInReport {
  static void put(const std::string& text, port::Answer& answer) {
    if (!text.empty()) answer.report = SharedBytes::copy(as_bytes(text));
  }
  static bool take(const port::Answer& answer, std::string& text) {
    text = as_text(answer.report.bytes());
    return MayBeEmpty || !text.empty();
  }
};

template <>
struct QueryLayout<node::ReadPasswordHash> : AskedAs<Question::list_users>, AnsweredInReport<true> {
  static bool is_meant(const port::Ask& ask) { return !ask.name.empty(); }
  /// A server of 0.5.0 ignores the name and answers with a page of users, so this asks for the smallest.
  static void fields(auto& query, auto& ask, auto visit) {
    std::uint32_t page_size = 1;
    visit(query.user, ask.name);
    visit(page_size, ask.max);
  }
};

template <>
struct QueryLayout<node::ReadStats> : AskedAs<Question::facts>, AnsweredIn<&port::Answer::facts> {
  static void fields(auto& query, auto& ask, auto visit) { visit(query.is_confirmed, ask.max); }
};

template <>
struct QueryLayout<node::ReadPage> : AskedAs<Question::page>, AnsweredIn<&port::Answer::page> {
  static void fields(auto& query, auto& ask, auto visit) { visit(query.page, ask.page); }
};

template <>
struct QueryLayout<node::GetMessage> : AskedAs<Question::get>, AnsweredIn<&port::Answer::page> {
  static void fields(auto& query, auto& ask, auto visit) { visit(query.id, ask.id); }
  static bool take(port::Answer& answer, engine::MessagePage& page) {
    return AnsweredIn::take(answer, page) && !page.messages.empty();
  }
};

template <>
struct QueryLayout<node::ExplainMessage> : AskedAs<Question::explain> {
  static void fields(auto& query, auto& ask, auto visit) { visit(query.id, ask.id); }
  static void put(node::ExplainedMessage& message, port::Answer& answer) {
    answer.explanation = std::move(message.explanation);
    answer.explained = message.proof;
  }
  static bool take(port::Answer& answer, node::ExplainedMessage& message) {
    if (!answer.explanation) return false;
    message = {std::move(*answer.explanation), answer.explained};
    return true;
  }
};

template <>
struct QueryLayout<node::ListGroups> : AskedAs<Question::groups>, AnsweredIn<&port::Answer::groups> {
  static void fields(auto& query, auto& ask, auto visit) {
    visit(query.after, ask.after);
    visit(query.max, ask.max);
    visit(query.state, ask.group_state);
  }
};

template <>
struct QueryLayout<node::ReadRedrive> : AskedAs<Question::redrive_status> {
  static void put(node::LastRedrive& redrive, port::Answer& answer) {
    answer.redrive = std::move(redrive.row);
    if (redrive.target_name.empty()) return;
    engine::QueueConfig& target = answer.configs.emplace_back();
    target.id = redrive.target;
    target.name = std::move(redrive.target_name);
  }
  static bool take(port::Answer& answer, node::LastRedrive& redrive) {
    redrive = {.row = std::move(answer.redrive)};
    if (answer.configs.empty()) return true;
    redrive.target = answer.configs.front().id;
    redrive.target_name = std::move(answer.configs.front().name);
    return true;
  }
};

template <>
struct QueryLayout<node::ListSchedules> : AskedAs<Question::schedules>, AnsweredIn<&port::Answer::schedules> {
  static bool is_meant(const port::Ask& ask) { return ask.name.empty(); }
  static void fields(auto& query, auto& ask, auto visit) { visit(query.after, ask.after); }
};

template <>
struct QueryLayout<node::FindSchedule> : AskedAs<Question::schedules> {
  static bool is_meant(const port::Ask& ask) { return !ask.name.empty(); }
  static void fields(auto& query, auto& ask, auto visit) { visit(query.name, ask.name); }
  static void put(std::optional<engine::ScheduleInfo>& schedule, port::Answer& answer) {
    if (schedule) answer.schedules.push_back(std::move(*schedule));
  }
  static bool take(port::Answer& answer, std::optional<engine::ScheduleInfo>& schedule) {
    if (!answer.schedules.empty()) schedule = std::move(answer.schedules.front());
    return true;
  }
};

template <>
struct QueryLayout<node::AwaitOutcome> : AskedAs<Question::outcome>, AnsweredIn<&port::Answer::outcome> {
  static void fields(auto& query, auto& ask, auto visit) { visit(query.id, ask.id); }
};

template <>
struct QueryLayout<node::CountAvailable> : AskedAs<Question::available> {
  /// The count that stands for `Availability::is_remembered`.
  static constexpr std::uint64_t remembered = ~std::uint64_t{0};

  static bool is_meant(const port::Ask& ask) { return ask.after.empty(); }
  static void fields(auto& query, auto& ask, auto visit) {
    visit(query.wait, ask.max);
    visit(query.attempt_id, ask.name);
    visit(query.retried, ask.id);
  }
  static void put(const node::Availability& found, port::Answer& answer) {
    answer.reply.count = found.is_remembered ? remembered : found.count;
  }
  static bool take(const port::Answer& answer, node::Availability& found) {
    found.is_remembered = answer.reply.count == remembered;
    found.count = found.is_remembered ? 0 : answer.reply.count;
    return true;
  }
};

template <>
struct QueryLayout<node::WatchQueues> : AskedAs<Question::available> {
  static bool is_meant(const port::Ask& ask) { return !ask.after.empty(); }
  static void fields(auto& query, auto& ask, auto visit) {
    visit(query.wait, ask.max);
    visit(query.queues, ask.after);
  }
  static void put(std::uint64_t found, port::Answer& answer) { answer.reply.count = found; }
  static bool take(const port::Answer& answer, std::uint64_t& found) {
    found = answer.reply.count;
    return true;
  }
};

template <>
struct QueryLayout<node::ReadHandover> : AskedAs<Question::handover>, AnsweredIn<&port::Answer::handover> {
  static void fields(auto& query, auto& ask, auto visit) {
    visit(query.after, ask.after);
    visit(query.max, ask.max);
  }
};

template <>
struct QueryLayout<node::ReadShard> : AskedAs<Question::shard> {
  static void put(port::ShardView& shard, port::Answer& answer) {
    answer.cluster.emplace();  // `shards` is transmitted only with it
    answer.shards.emplace().shards.push_back(std::move(shard));
  }
  static bool take(port::Answer& answer, port::ShardView& shard) {
    if (!answer.shards || answer.shards->shards.size() != 1) return false;
    shard = std::move(answer.shards->shards.front());
    return true;
  }
};

template <>
struct QueryLayout<node::RunBackupStep> : AskedAs<Question::backup>, AnsweredIn<&port::Answer::backup> {
  static void fields(auto& query, auto& ask, auto visit) { visit(query.backup, ask.backup); }
};

template <>
struct QueryLayout<node::ReadUsage> : AskedAs<Question::usage>, AnsweredIn<&port::Answer::usage> {};

template <>
struct QueryLayout<node::ReadCluster> : AskedAs<Question::cluster> {
  static void put(node::ClusterReport& report, port::Answer& answer) {
    answer.cluster = std::move(report.cluster);
    answer.shards = std::move(report.shards);
    answer.spreading = std::move(report.spreading);
  }
  static bool take(port::Answer& answer, node::ClusterReport& report) {
    if (!answer.cluster) return false;
    report = {std::move(*answer.cluster), std::move(answer.shards), std::move(answer.spreading)};
    return true;
  }
};

template <>
struct QueryLayout<node::ReadReadiness> : AskedAs<Question::readiness>, AnsweredInReport<false> {};

template <>
struct QueryLayout<node::ReadMetrics> : AskedAs<Question::metrics>, AnsweredInReport<false> {
  static void fields(auto& query, auto& ask, auto visit) { visit(query.options, ask.name); }
};

template <>
struct QueryLayout<node::ConfirmClock> : AskedAs<Question::confirm_clock> {
  static void put(std::monostate, port::Answer&) {}
  static bool take(const port::Answer&, std::monostate) { return true; }
};

template <>
struct QueryLayout<node::ListBridges> : AskedAs<Question::bridges>, AnsweredInReport<true> {
  static bool is_meant(const port::Ask& ask) { return ask.name.empty(); }
};

template <>
struct QueryLayout<node::ReportBridge> : AskedAs<Question::bridges> {
  static bool is_meant(const port::Ask& ask) { return !ask.name.empty(); }
  static void fields(auto& query, auto& ask, auto visit) {
    visit(query.status, ask.name);
    visit(query.is_lasting, ask.max);
  }
  static void put(bool is_lasting, port::Answer& answer) {
    if (is_lasting) answer.report = SharedBytes::copy(as_bytes(std::string_view("\1")));
  }
  static bool take(const port::Answer& answer, bool& is_lasting) {
    is_lasting = !answer.report.empty();
    return true;
  }
};

/// Copies an argument into its field of the `Ask`, or back. The overloads are for an argument that borrows a
/// field of another type.
template <class From, class To>
void convert_argument(const From& from, To& to) {
  to = from;
}
void convert_argument(std::uint32_t from, bool& to) { to = from == 1; }
void convert_argument(Milliseconds from, std::uint32_t& to) { to = static_cast<std::uint32_t>(from.count()); }
void convert_argument(std::uint32_t from, Milliseconds& to) { to = Milliseconds(from); }
void convert_argument(const engine::Origin& from, MessageId& to) {
  to = {QueueId(from.session.value), Sequence{from.sequence}};
}
void convert_argument(const MessageId& from, engine::Origin& to) {
  to = {SessionId(from.incarnation.value), from.sequence.value, {}};
}

/// Copies only the strings that the query uses. A client could otherwise fill the server's memory with
/// queries that wait for an outcome, because waiting calls do not count towards the connection's byte limit.
template <class Query>
std::shared_ptr<node::QueryRequest> decode_as(const port::Ask& ask) {
  Query query;
  QueryLayout<Query>::fields(query, ask,
                             [](auto& argument, const auto& field) { convert_argument(field, argument); });
  if constexpr (requires { query.max; }) query.max = std::min<std::uint32_t>(query.max, limits::page_max);
  if constexpr (requires { query.page; })
    query.page.max_messages = std::clamp<std::size_t>(query.page.max_messages, 1, limits::page_max);
  auto request = node::make_query(std::move(query));
  request->queue = ask.queue;
  request->stale_ok = ask.stale_ok;
  request->allows_partial = ask.allows_partial && Query::traits.may_be_partial;
  return request;
}

}  // namespace

void encode_query(const node::QueryRequest& request, port::Call& call) {
  auto& ask = call.body.emplace<port::Ask>();
  ask.queue = node::is_for_node(request) ? QueueId() : request.queue;
  ask.stale_ok = request.stale_ok;
  ask.allows_partial = request.allows_partial;
  node::visit_query(request, [&ask]<class Query>(const node::QueryOf<Query>& typed) {
    ask.question = QueryLayout<Query>::question;
    QueryLayout<Query>::fields(typed.query, ask,
                               [](const auto& argument, auto& field) { convert_argument(argument, field); });
  });
}

std::shared_ptr<node::QueryRequest> decode_query(const port::Call& call) {
  const auto& ask = std::get<port::Ask>(call.body);
  std::shared_ptr<node::QueryRequest> request;
  node::AllQueries::for_each([&]<class Query>(std::type_identity<Query>) {
    if (ask.question == QueryLayout<Query>::question && QueryLayout<Query>::is_meant(ask))
      request = decode_as<Query>(ask);
  });
  return request;
}

void encode_query_result(node::QueryRequest& request, port::Answer& answer) {
  answer.missing_shards = std::move(request.missing_shards);
  node::visit_query(request, [&answer]<class Query>(node::QueryOf<Query>& typed) {
    QueryLayout<Query>::put(typed.result, answer);
  });
}

bool decode_query_result(port::Answer& answer, node::QueryRequest& request) {
  request.missing_shards = std::move(answer.missing_shards);
  return node::visit_query(request, [&answer]<class Query>(node::QueryOf<Query>& typed) {
    return QueryLayout<Query>::take(answer, typed.result);
  });
}

}  // namespace peerq::remote
