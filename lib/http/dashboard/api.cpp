#include "http/dashboard/api.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <future>
#include <map>
#include <vector>

#include "http/dashboard/call_arguments.hpp"
#include "http/dashboard/cluster_view.hpp"
#include "http/dashboard/dead_letter_calls.hpp"
#include "http/dashboard/health.hpp"
#include "http/dashboard/overview.hpp"
#include "http/encoding.hpp"
#include "peerq/dead_letter.hpp"
#include "peerq/sqs_rules.hpp"

namespace peerq::http::dashboard {
namespace {

constexpr std::size_t messages_per_page = 25;
constexpr std::size_t topics_per_page = 25;
constexpr std::size_t groups_per_page = 10;
constexpr std::size_t schedules_shown_max = 100;
/// A page of messages that is larger than this is listed without previews.
constexpr std::uint64_t previewed_bytes_max = 8 * 1'024 * 1'024;
/// One search for dead-letter queues or subscriptions reads this many pages of the catalog.
constexpr std::size_t searched_pages_max = 5;
constexpr Milliseconds queue_timeout = std::chrono::seconds(10);
constexpr Milliseconds topic_timeout = std::chrono::seconds(3);

/// One call. Its methods use `Result::value`, and `call_api` turns the exception back into an error.
class ApiCall {
 public:
  ApiCall(const NodeAccess& node, Sampler& sampler, const UserIdentity& user, const Json& arguments,
          const std::stop_token& stop)
      : node_(node),
        sampler_(sampler),
        user_(user),
        arguments_(arguments),
        stop_(stop),
        service_(node.as(user)) {}

  /// The first page: totals, history, and one page of the queues.
  Json overview() {
    const OverviewQuery query{.search = text("search"),
                              .sort = text("sort"),
                              .is_reversed = text("reversed") == "true",
                              .only_dead_letters = text("dead_letters") == "true",
                              .offset = arguments_.number<std::size_t>("offset")};
    const auto sample = sampler_.latest().value();
    if (sample == nullptr) return {{"pending", true}};
    const QueueRights rights(node_, user_);
    Json reply = overview_of(*sample, rights, query).value();
    reply["history"] = view_of(sampler_.history_of_all(rights));
    return reply;
  }

  Json health() { return health_of(node_, user_); }

  /// The history of one queue, and what is known of its consumers.
  Json activity() {
    const std::string name = text("queue");
    if (!may_see_figures(node_.rights(user_, name)))
      throw BadResult({errc::permission_denied, "the user may not see the figures of this queue"});
    const auto sample = sampler_.latest().value();
    Json reply = sample != nullptr ? activity_of(*sample, QueueRights(node_, user_), name) : Json::object();
    reply["history"] = view_of(sampler_.history_of(name));
    return reply;
  }

  /// A page of the queues whose names have a `prefix`, with their statistics.
  Json queues() {
    auto listed =
        service_
            .list_queues(
                {.prefix = text("prefix"), .after = text("after"), .max_queues = queues_per_page + 1})
            .value();
    Json reply;
    reply["next"] = listed.size() > queues_per_page ? Json(listed[queues_per_page - 1].name) : Json();
    listed.resize(std::min(listed.size(), queues_per_page));
    std::vector<std::string> names;
    for (const QueueDescription& entry : listed) names.push_back(entry.name);
    Json& rows = reply["queues"] = rows_of(names);
    for (std::size_t i = 0; i < listed.size(); ++i) rows[i]["options"] = view_of(listed[i].options);
    return reply;
  }

  /// The statistics of the queues in `names`, which is separated by commas.
  Json statistics() {
    const std::string joined = text("names");
    std::vector<std::string> names;
    for (std::size_t at = 0; at < joined.size(); at += names.back().size() + 1)
      names.push_back(joined.substr(at, joined.find(',', at) - at));
    if (names.size() > queues_per_page) CallArguments::refuse("names lists more queues than one page has");
    Json reply;
    reply["queues"] = rows_of(names);
    return reply;
  }

  /// The dead-letter queues named by a bounded part of the catalog, each with some of its source queues.
  Json dead_letter_queues() {
    std::map<std::string, std::vector<std::string>> sources;
    std::string after = text("after");
    for (std::size_t page = 0; page < searched_pages_max; ++page) {
      const auto listed = service_.list_queues({.after = after}).value();
      for (const QueueDescription& entry : listed) {
        const std::string& target = entry.options.dead_letter_queue;
        if (target.empty() || node_.rights(user_, target).empty()) continue;
        if (auto& known = sources[target]; known.size() < sources_shown_max) known.push_back(entry.name);
      }
      after = listed.size() < limits::page_max ? "" : listed.back().name;
      if (after.empty()) break;
    }
    Json reply;
    reply["sources"] = sources;
    reply["next"] = after.empty() ? Json() : Json(after);
    return reply;
  }

  Json queue() {
    const Queue opened = open();
    Json reply = row_of(opened.name());
    const QueueOptions options = opened.options().value();
    reply["options"] = view_of(options);
    if (!may_see_figures(node_.rights(user_, opened.name()))) return reply;
    const QueueStatistics counters = opened.allow_partial().statistics().value();
    reply["statistics"] = view_of(counters);
    const SampledQueue current{.figures = {.ready = counters.ready,
                                           .delayed = counters.delayed,
                                           .in_flight = counters.in_flight,
                                           .parked = counters.parked},
                               .capacity = capacity_of(options, counters)};
    reply["full"] = current.is_full();
    reply["bridges"] = Json::array();
    for (const BridgeStatus& bridge : list_bridges(node_, user_)) {
      if (bridge.source == opened.name()) reply["bridges"].push_back(view_of(bridge));
    }
    // The status of a redrive needs every part.
    if (!counters.missing_shards.empty() || !may(Right::look, opened.name())) return reply;
    if (const auto status = opened.redrive_status().value()) reply["redrive"] = view_of(*status);
    return reply;
  }

  /// The topics that the user may see and the queue subscribes to, each with only that subscription.
  Json subscriptions() {
    const std::string name = open().name();
    Json reply;
    reply["topics"] = Json::array();
    std::string after;
    for (std::size_t page = 0; page < searched_pages_max; ++page) {
      auto listed = service_.list_topics({.after = after}).value();
      for (TopicDescription& topic : listed) {
        std::erase_if(topic.subscriptions, [&](const Subscription& one) { return one.queue != name; });
        if (!topic.subscriptions.empty()) reply["topics"].push_back(view_of(topic));
      }
      if (listed.size() < limits::page_max) break;
      after = listed.back().name;
    }
    return reply;
  }

  /// A page of the topics. If their shards do not answer in time, the later ones come without counters.
  Json topics() {
    auto listed =
        service_
            .list_topics(
                {.prefix = text("prefix"), .after = text("after"), .max_topics = topics_per_page + 1})
            .value();
    Json reply;
    reply["next"] = listed.size() > topics_per_page ? Json(listed[topics_per_page - 1].name) : Json();
    listed.resize(std::min(listed.size(), topics_per_page));
    reply["topics"] = Json::array();
    if (listed.empty()) return reply;
    const auto sample = sampler_.latest();
    const QueueRights rights(node_, user_);
    const auto deadline = std::chrono::steady_clock::now() + queue_timeout;
    for (const TopicDescription& entry : listed) {
      Json& row = reply["topics"].emplace_back(view_of(entry));
      if (sample && *sample != nullptr) add_topic_activity(row, **sample, rights);
      if (!may_see_figures(node_.rights(user_, entry.name)) || std::chrono::steady_clock::now() >= deadline)
        continue;
      const auto topic = service_.open_topic(entry.name);
      const Result<TopicStatistics> counters =
          topic ? topic->within(topic_timeout).statistics() : topic.error();
      if (counters) {
        row.update(view_of(*counters));
      } else {
        row["failure"] = view_of(counters.error());
      }
    }
    return reply;
  }

  Json messages() {
    const Queue opened = open().allow_partial();
    ListOptions options{.status = arguments_.enumerator("state", MessageStatus::ready),
                        .after = arguments_.number<std::uint64_t>("after"),
                        .max_messages = messages_per_page,
                        .with_body = false};
    ListPage page = opened.list(options).value();
    std::uint64_t bytes = 0;
    for (const MessageSummary& listed : page.messages) bytes += listed.size;
    options.with_body = !page.messages.empty() && bytes <= previewed_bytes_max;
    if (options.with_body) page = opened.list(options).value();
    Json reply = view_of(page);
    if (options.with_body) return reply;
    for (Json& row : reply["messages"]) row.erase("body");
    return reply;
  }

  /// One message, and the reasons why it waits.
  Json message() {
    const Queue opened = open();
    const MessageId id = parse_message_id(text("id")).value();
    MessageSummary found = opened.get(id).value();
    if (found.is_dead_letter) found.expires_at = dead_letter_expiry(opened, id).value();
    Json reply = detailed_view_of(found);
    reply["sqs_message_id"] = to_uuid(id);
    reply["holds"] = view_of_value(opened.explain(id).value().holds);
    reply["may_manage"] = may(Right::manage, opened.name());
    return reply;
  }

  Json groups() {
    ListGroupsOptions options{.after = arguments_.bytes_in_hex("after"), .max_groups = groups_per_page};
    if (const auto state = arguments_.enumerator("state", GroupState::parked)) options.state = *state;
    const GroupPage page = open().allow_partial().list_groups(options).value();
    Json reply = view_of(page);
    if (page.next) reply["next"] = to_hex(*page.next);
    return reply;
  }

  Json schedules() {
    auto listed = open().schedules().value();
    Json reply;
    reply["count"] = listed.size();
    listed.resize(std::min(listed.size(), schedules_shown_max));
    reply["schedules"] = view_of_value(listed);
    return reply;
  }

  Json retry() {
    const MessageId id = parse_message_id(text("id")).value();
    return view_of(retry_dead_letter(open(), id, text("target")).value());
  }

  Json search_dead_letters() { return search_step(open(), arguments_, stop_); }
  Json count_dead_letters() { return count_step(open(), arguments_, stop_); }
  Json retry_dead_letters() { return retry_step(open(), arguments_); }
  Json delete_dead_letters() { return delete_step(open(), arguments_); }

  Json kick() {
    const MessageId id = parse_message_id(text("id")).value();
    if (open().kick(std::span(&id, 1)).value() == 0)
      throw BadResult({errc::message_not_found, "the message is no longer parked"});
    return Json::object();
  }

  Json retry_now() {
    const MessageId id = parse_message_id(text("id")).value();
    if (open().retry_now(std::span(&id, 1)).value() == 0)
      throw BadResult({errc::message_not_found, "the message has no retry delay"});
    return Json::object();
  }

  Json retry_all_now() {
    const std::uint64_t retried = open().retry_all_now().value();
    Json reply;
    reply["retried"] = std::to_string(retried);
    return reply;
  }

  Json cancel() {
    const MessageId id = parse_message_id(text("id")).value();
    const Queue opened = open();
    const auto cancelled = text("running") == "true" ? opened.cancel_running(id) : opened.cancel(id);
    if (cancelled.value().already_gone)
      throw BadResult({errc::message_not_found, "the message is no longer in the queue"});
    return Json::object();
  }

  Json resume_group() {
    open().resume_group(arguments_.bytes_in_hex("group")).value();
    return Json::object();
  }

  Json unpark_group() {
    open().resume_parked_group(arguments_.bytes_in_hex("group")).value();
    return Json::object();
  }

  Json pause() {
    open().pause().value();
    return Json::object();
  }

  Json resume() {
    open().resume().value();
    return Json::object();
  }

  Json purge() {
    if (text("confirm") != text("queue"))
      CallArguments::refuse("to confirm the purge, type the name of the queue");
    const std::uint64_t purged = open().purge().value();
    Json reply;
    reply["purged"] = std::to_string(purged);
    return reply;
  }

  Json redrive() {
    RedriveOptions options{.target = text("target"), .rate = arguments_.number<std::uint32_t>("rate")};
    if (const auto cause = arguments_.enumerator("cause", FailureCause::attempts))
      options.causes.push_back(*cause);
    open().redrive(options).value();
    return Json::object();
  }

  Json stop_redrive() {
    open().stop_redrive().value();
    return Json::object();
  }

  Json cluster() { return cluster_view(service_); }

 private:
  std::string text(const char* name) const { return arguments_.text(name); }
  Queue open() { return service_.open_queue(text("queue")).value().within(queue_timeout); }
  bool may(Right right, std::string_view name) const { return node_.rights(user_, name).has(right); }

  Json row_of(const std::string& name) const { return view_of_rights(name, node_.rights(user_, name)); }

  /// Asks all queues at once, so that shards without a leader cost one timeout and fail only their own rows.
  Json rows_of(const std::vector<std::string>& names) {
    Json rows = Json::array();
    std::map<std::size_t, std::future<Result<QueueStatistics>>> pending;
    for (const std::string& name : names) {
      Json& row = rows.emplace_back(row_of(name));
      if (!may_see_figures(node_.rights(user_, name))) continue;
      const auto opened = service_.open_queue(name, {.stale_ok = true});
      if (!opened) {
        row["failure"] = view_of(opened.error());
        continue;
      }
      std::promise<Result<QueueStatistics>> promise;
      pending[rows.size() - 1] = promise.get_future();
      opened->allow_partial()
          .within(queue_timeout)
          .statistics_async(
              [answer = std::move(promise)](Result<QueueStatistics> result) mutable {
                answer.set_value(std::move(result));
              },
              RunOn::any_thread);
    }
    for (auto& [index, future] : pending) {
      const auto result = future.get();
      rows[index][result ? "statistics" : "failure"] = result ? view_of(*result) : view_of(result.error());
    }
    return rows;
  }

  const NodeAccess& node_;
  Sampler& sampler_;
  const UserIdentity& user_;
  const CallArguments arguments_;
  const std::stop_token& stop_;
  UserHandle service_;
};

struct ApiRoute {
  std::string_view name;
  Json (ApiCall::*method)();
  /// Otherwise this peer answers from what it has itself.
  bool needs_leader = true;
};

constexpr std::array api_routes{ApiRoute{"overview", &ApiCall::overview, false},
                                ApiRoute{"health", &ApiCall::health, false},
                                ApiRoute{"activity", &ApiCall::activity, false},
                                ApiRoute{"queues", &ApiCall::queues},
                                ApiRoute{"statistics", &ApiCall::statistics},
                                ApiRoute{"dead_letter_queues", &ApiCall::dead_letter_queues},
                                ApiRoute{"queue", &ApiCall::queue},
                                ApiRoute{"subscriptions", &ApiCall::subscriptions},
                                ApiRoute{"topics", &ApiCall::topics},
                                ApiRoute{"messages", &ApiCall::messages},
                                ApiRoute{"message", &ApiCall::message},
                                ApiRoute{"groups", &ApiCall::groups},
                                ApiRoute{"schedules", &ApiCall::schedules},
                                ApiRoute{"retry", &ApiCall::retry},
                                ApiRoute{"search_dead_letters", &ApiCall::search_dead_letters},
                                ApiRoute{"count_dead_letters", &ApiCall::count_dead_letters},
                                ApiRoute{"retry_dead_letters", &ApiCall::retry_dead_letters},
                                ApiRoute{"delete_dead_letters", &ApiCall::delete_dead_letters},
                                ApiRoute{"kick", &ApiCall::kick},
                                ApiRoute{"retry_now", &ApiCall::retry_now},
                                ApiRoute{"retry_all_now", &ApiCall::retry_all_now},
                                ApiRoute{"cancel", &ApiCall::cancel},
                                ApiRoute{"resume_group", &ApiCall::resume_group},
                                ApiRoute{"unpark_group", &ApiCall::unpark_group},
                                ApiRoute{"pause", &ApiCall::pause},
                                ApiRoute{"resume", &ApiCall::resume},
                                ApiRoute{"purge", &ApiCall::purge},
                                ApiRoute{"redrive", &ApiCall::redrive},
                                ApiRoute{"stop_redrive", &ApiCall::stop_redrive},
                                ApiRoute{"cluster", &ApiCall::cluster, false}};

bool lacks_leader(const NodeAccess& node) {
  const auto status = node.as({.administrator = true}).cluster_status();
  return status && !status->has_leader;
}

}  // namespace

Result<Json> call_api(const NodeAccess& node, Sampler& sampler, const UserIdentity& user,
                      std::string_view name, const Json& arguments, const std::stop_token& stop) {
  const auto route = std::ranges::find(api_routes, name, &ApiRoute::name);
  if (route == api_routes.end()) return Error(errc::not_supported, "the dashboard has no such call");
  const Readiness readiness = node.readiness();
  // Without a leader, each poll would occupy a worker until its timeout.
  if (!readiness.ready && route->needs_leader && lacks_leader(node)) return Error(errc::no_quorum);
  try {
    ApiCall call(node, sampler, user, arguments, stop);
    Json reply = (call.*route->method)();
    if (!readiness.ready) reply["warning"] = readiness.reason;
    return reply;
  } catch (const BadResult& failure) {
    return failure.error();
  }
}

}  // namespace peerq::http::dashboard
