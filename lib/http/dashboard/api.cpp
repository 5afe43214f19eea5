#include "http/dashboard/api.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <vector>

#include "http/dashboard/call_arguments.hpp"
#include "http/dashboard/cluster_view.hpp"
#include "http/dashboard/dead_letter_calls.hpp"
#include "http/dashboard/health.hpp"
#include "http/dashboard/overview.hpp"
#include "http/dashboard/stuck_calls.hpp"
#include "peerq/dead_letter.hpp"
#include "peerq/sqs_rules.hpp"

namespace peerq::http::dashboard {
namespace {

constexpr std::size_t messages_per_page = 25;
constexpr std::size_t topics_per_page = 25;
constexpr std::size_t schedules_shown_max = 100;
/// A page of messages that is larger than this is listed without previews.
constexpr std::uint64_t previewed_bytes_max = 8 * 1'024 * 1'024;
/// One search for subscriptions reads this many pages of the catalog.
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

  Json queue() {
    const Queue opened = open();
    Json reply = view_of_rights(opened.name(), node_.rights(user_, opened.name()));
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
    if (sample && *sample != nullptr) reply["age"] = milliseconds_since((*sample)->at);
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
    const bool has_held = !page.messages.empty() && opened.statistics().value().held != 0;
    for (std::size_t i = 0; i < page.messages.size(); ++i) {
      const MessageSummary& listed = page.messages[i];
      Json& row = reply["messages"][i];
      if (!options.with_body) row.erase("body");
      // A message that its group holds back is listed as ready.
      if (!has_held || listed.status != MessageStatus::ready || listed.group_id.empty()) continue;
      if (const auto explained = opened.explain(listed.id)) row["holds"] = view_of_value(explained->holds);
    }
    return reply;
  }

  /// One message, and the reasons why it waits.
  Json message() {
    const Queue opened = open();
    MessageSummary found = opened.get(id()).value();
    if (found.is_dead_letter) found.expires_at = dead_letter_expiry(opened, found.id).value();
    Json reply = detailed_view_of(found);
    reply["sqs_message_id"] = to_uuid(found.id);
    reply["holds"] = view_of_value(opened.explain(found.id).value().holds);
    reply["may_manage"] = may(Right::manage, opened.name());
    const std::string& source = found.failure.source;
    reply["may_return"] = found.is_dead_letter && may(Right::send, source) &&
                          service_.open_queue(source).error() != errc::queue_not_found;
    return reply;
  }

  Json groups() { return groups_page(open().allow_partial(), arguments_); }
  Json retries() { return {{"any", may_have_retry_delays(open().allow_partial())}}; }

  Json schedules() {
    auto listed = open().schedules().value();
    Json reply;
    reply["count"] = listed.size();
    listed.resize(std::min(listed.size(), schedules_shown_max));
    reply["schedules"] = view_of_value(listed);
    return reply;
  }

  Json retry() { return view_of(retry_dead_letter(open(), id(), text("target")).value()); }

  Json search_dead_letters() { return search_step(open(), arguments_, stop_); }
  Json count_dead_letters() { return count_step(open(), arguments_, stop_); }
  Json retry_dead_letters() { return retry_step(open(), arguments_); }
  Json delete_dead_letters() { return delete_step(open(), arguments_); }

  Json kick() { return changed_one(open().kick(std::array{id()}).value() != 0, "is no longer parked"); }
  Json retry_now() { return changed_one(end_retry_delay(open(), id()) != 0, "has no retry delay"); }
  Json retry_all_now() { return {{"retried", view_of(open().retry_all_now().value())}}; }

  Json cancel() {
    const auto cancelled = text("running") == "true" ? open().cancel_running(id()) : open().cancel(id());
    return changed_one(!cancelled.value().already_gone, "is no longer in the queue");
  }

  Json resume_group() { return done(open().resume_group(arguments_.bytes_in_hex("group"))); }
  Json unpark_group() { return done(open().resume_parked_group(arguments_.bytes_in_hex("group"))); }
  Json pause() { return done(open().pause()); }
  Json resume() { return done(open().resume()); }

  Json purge() {
    if (text("confirm") != text("queue"))
      CallArguments::refuse("to confirm the purge, type the name of the queue");
    return {{"purged", view_of(open().purge().value())}};
  }

  Json redrive() {
    RedriveOptions options{.target = text("target"), .rate = arguments_.number<std::uint32_t>("rate")};
    if (!text("source").empty()) options.source = text("source");
    if (const auto cause = arguments_.enumerator("cause", FailureCause::attempts))
      options.causes.push_back(*cause);
    return done(open().redrive(options));
  }

  Json stop_redrive() { return done(open().stop_redrive()); }
  Json cluster() { return cluster_view(service_); }

 private:
  std::string text(const char* name) const { return arguments_.text(name); }
  MessageId id() const { return parse_message_id(text("id")).value(); }
  Queue open() { return service_.open_queue(text("queue")).value().within(queue_timeout); }
  bool may(Right right, std::string_view name) const { return node_.rights(user_, name).has(right); }

  static Json done(const Result<void>& change) {
    change.value();
    return Json::object();
  }

  static Json changed_one(bool has_changed, const std::string& otherwise) {
    if (!has_changed) throw BadResult({errc::message_not_found, "the message " + otherwise});
    return Json::object();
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
                                ApiRoute{"queue", &ApiCall::queue},
                                ApiRoute{"subscriptions", &ApiCall::subscriptions},
                                ApiRoute{"topics", &ApiCall::topics},
                                ApiRoute{"messages", &ApiCall::messages},
                                ApiRoute{"message", &ApiCall::message},
                                ApiRoute{"groups", &ApiCall::groups},
                                ApiRoute{"retries", &ApiCall::retries},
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
