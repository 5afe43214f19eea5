#include "http/dashboard/api.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <future>
#include <map>
#include <vector>

namespace peerq::http::dashboard {
namespace {

constexpr std::size_t queues_per_page = 50;
constexpr std::size_t messages_per_page = 25;
constexpr std::size_t preview_size = 160;
/// A page of messages that is larger than this is listed without previews.
constexpr std::uint64_t previewed_bytes_max = 8 * 1'024 * 1'024;
/// One search for dead-letter queues reads this many pages of the catalog.
constexpr std::size_t searched_pages_max = 5;
constexpr std::size_t sources_shown_max = 5;
constexpr Milliseconds queue_timeout = std::chrono::seconds(10);

/// One call. Its methods use `Result::value`, and `call_api` turns the exception back into an error.
class ApiCall {
 public:
  ApiCall(const NodeAccess& node, const UserIdentity& user, const Json& arguments)
      : node_(node), user_(user), arguments_(arguments), service_(node.as(user)) {}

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
    if (names.size() > queues_per_page) refuse("names lists more queues than one page has");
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
    reply["options"] = view_of(opened.options().value());
    if (!may(Right::look, opened.name())) return reply;
    const QueueStatistics counters = opened.allow_partial().statistics().value();
    reply["statistics"] = view_of(counters);
    if (!counters.missing_shards.empty()) return reply;  // the status of a redrive needs every part
    if (const auto status = opened.redrive_status().value()) reply["redrive"] = view_of(*status);
    return reply;
  }

  Json messages() {
    const Queue opened = open().allow_partial();
    ListOptions options{.status = state(),
                        .after = number<std::uint64_t>("after"),
                        .max_messages = messages_per_page,
                        .with_body = false};
    ListPage page = opened.list(options).value();
    std::uint64_t bytes = 0;
    for (const MessageSummary& listed : page.messages) bytes += listed.size;
    options.with_body = !page.messages.empty() && bytes <= previewed_bytes_max;
    if (options.with_body) page = opened.list(options).value();
    Json reply;
    reply["next"] = page.next ? Json(std::to_string(*page.next)) : Json();
    reply["messages"] = Json::array();
    for (const MessageSummary& listed : page.messages) {
      Json& row = reply["messages"].emplace_back(view_of(listed));
      if (options.with_body) row["body"] = view_of_bytes(listed.body, preview_size);
    }
    return reply;
  }

  /// One message, and the reasons why it waits.
  Json message() {
    const Queue opened = open();
    const MessageId id = parse_message_id(text("id")).value();
    Json reply = detailed_view_of(opened.get(id).value());
    reply["holds"] = view_of(opened.explain(id).value());
    return reply;
  }

  Json pause() {
    open().pause().value();
    return logged("paused");
  }

  Json resume() {
    open().resume().value();
    return logged("resumed");
  }

  Json purge() {
    if (text("confirm") != text("queue")) refuse("to confirm the purge, type the name of the queue");
    const std::uint64_t purged = open().purge().value();
    Json reply = logged("purged");
    reply["purged"] = std::to_string(purged);
    return reply;
  }

  Json redrive() {
    open()
        .redrive({.target = text("target"), .causes = causes(), .rate = number<std::uint32_t>("rate")})
        .value();
    return logged("started a redrive of");
  }

  Json stop_redrive() {
    open().stop_redrive().value();
    return logged("stopped the redrive of");
  }

  Json cluster() {
    Json reply = view_of(service_.cluster_status().value());
    if (const auto disk = service_.statistics())
      reply["disk_bytes"] = std::to_string(disk->log_bytes + disk->state_bytes);
    return reply;
  }

 private:
  [[noreturn]] static void refuse(std::string why) {
    throw BadResult({errc::invalid_argument, std::move(why)});
  }

  std::string text(const char* name) const { return text_argument(arguments_, name).value(); }

  /// A missing number is 0.
  template <class Number>
  Number number(const char* name) const {
    const std::string digits = text(name);
    const char* const end = digits.data() + digits.size();
    Number value = 0;
    const auto parsed = std::from_chars(digits.data(), end, value);
    if (!digits.empty() && (parsed.ec != std::errc() || parsed.ptr != end))
      refuse(std::string(name) + " is not a whole number in the allowed range");
    return value;
  }

  std::optional<MessageStatus> state() const {
    const std::string name = text("state");
    if (name.empty()) return std::nullopt;
    if (name == "ready") return MessageStatus::ready;
    if (name == "delayed") return MessageStatus::delayed;
    if (name == "in_flight") return MessageStatus::in_flight;
    if (name == "parked") return MessageStatus::parked;
    refuse("state must be ready, delayed, in_flight or parked");
  }

  std::vector<FailureCause> causes() const {
    const std::string name = text("cause");
    if (name.empty()) return {};
    for (const FailureCause cause :
         {FailureCause::attempts, FailureCause::rejected, FailureCause::time_to_live, FailureCause::retention,
          FailureCause::overflow}) {
      if (name == name_of(cause)) return {cause};
    }
    refuse("cause must be attempts, rejected, time_to_live, retention or overflow");
  }

  Queue open() { return service_.open_queue(text("queue")).value().within(queue_timeout); }
  bool may(Right right, std::string_view name) const { return node_.rights(user_, name).has(right); }

  Json row_of(const std::string& name) const {
    Json row;
    row["name"] = name;
    row["may_look"] = may(Right::look, name);
    row["may_manage"] = may(Right::manage, name);
    return row;
  }

  /// Asks all queues at once, so that shards without a leader cost one timeout and fail only their own rows.
  Json rows_of(const std::vector<std::string>& names) {
    Json rows = Json::array();
    std::map<std::size_t, std::future<Result<QueueStatistics>>> pending;
    for (const std::string& name : names) {
      Json& row = rows.emplace_back(row_of(name));
      if (!may(Right::look, name)) continue;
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

  /// Logs who made a change, and returns an empty reply.
  Json logged(const std::string& action) const {
    const std::string who = user_.id == 0 ? "an anonymous user" : "user \"" + user_.name + "\"";
    node_.log(LogLevel::info, "dashboard: " + who + " " + action + " queue \"" + text("queue") + "\"");
    return Json::object();
  }

  const NodeAccess& node_;
  const UserIdentity& user_;
  const Json& arguments_;
  UserHandle service_;
};

struct ApiRoute {
  std::string_view name;
  Json (ApiCall::*method)();
};

constexpr std::array api_routes{ApiRoute{"queues", &ApiCall::queues},
                                ApiRoute{"statistics", &ApiCall::statistics},
                                ApiRoute{"dead_letter_queues", &ApiCall::dead_letter_queues},
                                ApiRoute{"queue", &ApiCall::queue},
                                ApiRoute{"messages", &ApiCall::messages},
                                ApiRoute{"message", &ApiCall::message},
                                ApiRoute{"pause", &ApiCall::pause},
                                ApiRoute{"resume", &ApiCall::resume},
                                ApiRoute{"purge", &ApiCall::purge},
                                ApiRoute{"redrive", &ApiCall::redrive},
                                ApiRoute{"stop_redrive", &ApiCall::stop_redrive},
                                ApiRoute{"cluster", &ApiCall::cluster}};

bool lacks_leader(const NodeAccess& node) {
  const auto status = node.as({.administrator = true}).cluster_status();
  return status && !status->has_leader;
}

}  // namespace

Result<std::string> text_argument(const Json& arguments, const char* name) {
  const auto found = arguments.find(name);
  if (found == arguments.end()) return std::string();
  if (!found->is_string()) return Error(errc::invalid_argument, std::string(name) + " must be a string");
  return found->get<std::string>();
}

Result<Json> call_api(const NodeAccess& node, const UserIdentity& user, std::string_view name,
                      const Json& arguments) {
  const auto route = std::ranges::find(api_routes, name, &ApiRoute::name);
  if (route == api_routes.end()) return Error(errc::not_supported, "the dashboard has no such call");
  const Readiness readiness = node.readiness();
  // Without a leader, each poll would occupy a worker until its timeout.
  if (!readiness.ready && name != "cluster" && lacks_leader(node)) return Error(errc::no_quorum);
  try {
    ApiCall call(node, user, arguments);
    Json reply = (call.*route->method)();
    if (!readiness.ready) reply["warning"] = readiness.reason;
    return reply;
  } catch (const BadResult& failure) {
    return failure.error();
  }
}

}  // namespace peerq::http::dashboard
