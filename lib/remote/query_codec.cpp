// The layouts must not change, because released peers and clients depend on them.

#include "remote/query_codec.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace peerq::remote {
namespace {

using port::Ask;
using port::Question;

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

/// Returns references to the members of a query. It does not compile unless there are `Count` of them.
template <std::size_t Count, class Query>
auto arguments_of(Query& query) {
  if constexpr (Count == 0 && std::is_empty_v<Query>) {
    return std::tie();
  } else if constexpr (Count == 1) {
    auto& [first] = query;
    return std::tie(first);
  } else if constexpr (Count == 2) {
    auto& [first, second] = query;
    return std::tie(first, second);
  } else if constexpr (Count == 3) {
    auto& [first, second, third] = query;
    return std::tie(first, second, third);
  } else {
    auto& [first, second, third, fourth] = query;
    return std::tie(first, second, third, fourth);
  }
}

template <class Query, class... Others>
constexpr bool is_query_among = (std::is_same_v<Query, Others> || ...);

/// `Fields` has a field of the `Ask` for each member of the query, in the order of their declarations. It is
/// null for a member that is not sent.
template <class Query, Question Number, auto... Fields>
struct QueryLayout {
  static void encode(const Query& query, Ask& ask) {
    ask.question = Number;
    pair_arguments(query,
                   [&ask](const auto& argument, auto field) { convert_argument(argument, ask.*field); });
  }

  /// Returns null if `ask` is not this query. Copies only the strings that the query uses. A client could
  /// otherwise fill the server's memory with queries that wait for an outcome, because waiting calls do not
  /// count towards the connection's byte limit.
  static std::shared_ptr<node::QueryRequest> decode(const Ask& ask) {
    constexpr bool needs_name =
        is_query_among<Query, node::ReadPasswordHash, node::FindSchedule, node::ReportBridge>;
    constexpr bool needs_after = is_query_among<Query, node::WatchQueues>;
    if (ask.question != Number || (needs_name && ask.name.empty()) || (needs_after && ask.after.empty()))
      return nullptr;
    Query query;
    pair_arguments(query, [&ask](auto& argument, auto field) { convert_argument(ask.*field, argument); });
    if constexpr (requires { query.max; }) query.max = std::min<std::uint32_t>(query.max, limits::page_max);
    if constexpr (requires { query.page; })
      query.page.max_messages = std::clamp<std::size_t>(query.page.max_messages, 1, limits::page_max);
    return node::make_query(std::move(query));
  }

 private:
  static void pair_arguments(auto& query, auto visit) {
    [[maybe_unused]] const auto pair = [&]<class Field>([[maybe_unused]] auto& argument,
                                                        [[maybe_unused]] Field field) {
      if constexpr (!std::is_null_pointer_v<Field>) visit(argument, field);
    };
    std::apply([&](auto&... arguments) { (pair(arguments, Fields), ...); },
               arguments_of<sizeof...(Fields)>(query));
  }
};

template <class... Layouts>
struct LayoutTable : Layouts... {
  using Layouts::encode...;
  static constexpr std::array decoders{&Layouts::decode...};
};

/// Of two queries that share a question, the first is meant unless its `name` or `after` is empty.
using QueryLayouts = LayoutTable<
    QueryLayout<node::FindQueue, Question::find_queue, &Ask::name, &Ask::of_topics, nullptr>,
    QueryLayout<node::ListQueues, Question::list_queues, &Ask::name, &Ask::after, &Ask::max, &Ask::of_topics>,
    QueryLayout<node::ReadPasswordHash, Question::list_users, &Ask::name>,
    QueryLayout<node::ListUsers, Question::list_users, &Ask::after, &Ask::max>,
    QueryLayout<node::ReadStats, Question::facts, &Ask::max>,
    QueryLayout<node::ReadPage, Question::page, &Ask::page>,
    QueryLayout<node::GetMessage, Question::get, &Ask::id>,
    QueryLayout<node::ExplainMessage, Question::explain, &Ask::id>,
    QueryLayout<node::ListGroups, Question::groups, &Ask::after, &Ask::max, &Ask::group_state>,
    QueryLayout<node::ReadRedrive, Question::redrive_status>,
    QueryLayout<node::FindSchedule, Question::schedules, &Ask::name>,
    QueryLayout<node::ListSchedules, Question::schedules, &Ask::after>,
    QueryLayout<node::AwaitOutcome, Question::outcome, &Ask::id>,
    QueryLayout<node::WatchQueues, Question::available, &Ask::max, &Ask::after>,
    QueryLayout<node::CountAvailable, Question::available, &Ask::max, &Ask::name, &Ask::id>,
    QueryLayout<node::ReadHandover, Question::handover, &Ask::after, &Ask::max>,
    QueryLayout<node::ReadShard, Question::shard>,
    QueryLayout<node::RunBackupStep, Question::backup, &Ask::backup>,
    QueryLayout<node::ReadUsage, Question::usage>, QueryLayout<node::ReadCluster, Question::cluster>,
    QueryLayout<node::ReadReadiness, Question::readiness>,
    QueryLayout<node::ReadMetrics, Question::metrics, &Ask::name>,
    QueryLayout<node::ConfirmClock, Question::confirm_clock>,
    QueryLayout<node::ReportBridge, Question::bridges, &Ask::name, &Ask::max>,
    QueryLayout<node::ListBridges, Question::bridges>>;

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

/// Moves a result into an answer, or out of it. `map` has an overload for each type of result.
struct ResultMover {
  void map(std::monostate) {}
  void map(std::uint64_t& count) { move(count, answer.reply.count); }
  void map(std::vector<engine::UserSummary>& users) { move(users, answer.users); }
  void map(std::vector<engine::ScheduleInfo>& schedules) { move(schedules, answer.schedules); }
  void map(engine::QueueStats& stats) { move(stats, answer.facts); }
  void map(engine::MessagePage& page) { move(page, answer.page); }
  void map(engine::GroupPage& page) { move(page, answer.groups); }
  void map(engine::OutcomeRow& outcome) { move(outcome, answer.outcome); }
  void map(engine::HandoverReport& report) { move(report, answer.handover); }
  void map(port::BackupAnswer& backup) { move(backup, answer.backup); }
  void map(port::StoreUsage& usage) { move(usage, answer.usage); }
  void map(node::ExplainedMessage& message) {
    move(message.explanation, answer.explanation);
    move(message.proof, answer.explained);
  }
  void map(node::ClusterReport& report) {
    move(report.cluster, answer.cluster);
    move(report.shards, answer.shards);
    move(report.spreading, answer.spreading);
  }
  void map(std::string& text) {
    if (!is_writing) text = as_text(answer.report.bytes());
    if (is_writing && !text.empty()) answer.report = SharedBytes::copy(as_bytes(text));
  }
  void map(bool& is_true) {
    std::string text = is_true ? "\1" : "";
    map(text);
    is_true = !text.empty();
  }
  void map(node::Availability& found) {
    constexpr std::uint64_t remembered = ~std::uint64_t{0};
    std::uint64_t count = found.is_remembered ? remembered : found.count;
    map(count);
    found = {count == remembered, count == remembered ? 0 : count};
  }
  void map(std::optional<engine::ScheduleInfo>& schedule) {
    if (is_writing && schedule) answer.schedules.push_back(std::move(*schedule));
    if (!is_writing && !answer.schedules.empty()) schedule = std::move(answer.schedules.front());
  }
  void map(std::vector<node::CatalogEntry>& entries) {
    if (is_writing) {
      for (node::CatalogEntry& entry : entries) put_entry(entry, answer);
    } else {
      has_result = take_entries(answer, entries);
    }
  }
  void map(node::CatalogEntry& entry) {
    if (is_writing) return put_entry(entry, answer);
    std::vector<node::CatalogEntry> entries;
    has_result = take_entries(answer, entries) && entries.size() == 1;
    if (has_result) entry = std::move(entries.front());
  }
  void map(node::LastRedrive& redrive) {
    move(redrive.row, answer.redrive);
    if (is_writing && !redrive.target_name.empty()) answer.configs.emplace_back();
    if (answer.configs.empty()) return;
    move(redrive.target, answer.configs.front().id);
    move(redrive.target_name, answer.configs.front().name);
  }
  void map(port::ShardView& shard) {
    if (is_writing) {
      answer.cluster.emplace();  // `shards` is transmitted only with it
      answer.shards.emplace().shards.resize(1);
    }
    has_result = answer.shards && answer.shards->shards.size() == 1;
    if (has_result) move(shard, answer.shards->shards.front());
  }

  template <class T>
  void move(T& value, T& field) const {
    if (is_writing) {
      field = std::move(value);
    } else {
      value = std::move(field);
    }
  }
  /// The field must be set.
  template <class T>
  void move(T& value, std::optional<T>& field) {
    if (is_writing) field.emplace();
    has_result = field.has_value();
    if (field) move(value, *field);
  }

  port::Answer& answer;
  bool is_writing = false;
  bool has_result = true;
};

}  // namespace

void encode_query(const node::QueryRequest& request, port::Call& call) {
  auto& ask = call.body.emplace<Ask>();
  ask.queue = node::is_for_node(request) ? QueueId() : request.queue;
  ask.stale_ok = request.stale_ok;
  ask.allows_partial = request.allows_partial;
  node::visit_query(request, [&ask](const auto& typed) { QueryLayouts::encode(typed.query, ask); });
}

std::shared_ptr<node::QueryRequest> decode_query(const port::Call& call) {
  const auto& ask = std::get<Ask>(call.body);
  for (const auto decode : QueryLayouts::decoders) {
    auto request = decode(ask);
    if (request == nullptr) continue;
    request->queue = ask.queue;
    request->stale_ok = ask.stale_ok;
    request->allows_partial = ask.allows_partial && request->traits.may_be_partial;
    return request;
  }
  return nullptr;
}

void encode_query_result(node::QueryRequest& request, port::Answer& answer) {
  answer.missing_shards = std::move(request.missing_shards);
  node::visit_query(request, [&answer](auto& typed) {
    ResultMover{.answer = answer, .is_writing = true}.map(typed.result);
  });
}

bool decode_query_result(port::Answer& answer, node::QueryRequest& request) {
  request.missing_shards = std::move(answer.missing_shards);
  return node::visit_query(request, [&answer]<class Query>(node::QueryOf<Query>& typed) {
    ResultMover mover{answer};
    mover.map(typed.result);
    if constexpr (is_query_among<Query, node::GetMessage>)
      return mover.has_result && !typed.result.messages.empty();
    if constexpr (is_query_among<Query, node::ReadReadiness, node::ReadMetrics>) return !typed.result.empty();
    return mover.has_result;
  });
}

}  // namespace peerq::remote
