// The actions that create, list, change and delete queues.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>

#include "http/encoding.hpp"
#include "http/sqs/actions/management.hpp"
#include "http/sqs/actions/parameters.hpp"
#include "http/sqs/actions/policies.hpp"
#include "http/sqs/actions/queue_attributes.hpp"
#include "peerq/detail/declaration_support.hpp"

namespace peerq::http::sqs {

namespace {

constexpr std::string_view fifo_suffix = ".fifo";

constexpr const char* ready_count = "ApproximateNumberOfMessages";
constexpr const char* in_flight_count = "ApproximateNumberOfMessagesNotVisible";
constexpr const char* delayed_count = "ApproximateNumberOfMessagesDelayed";
constexpr std::array<std::string_view, 6> read_only_attributes{
    ready_count, in_flight_count, delayed_count, "QueueArn", "CreatedTimestamp", "LastModifiedTimestamp"};

nlohmann::json url_output(const Call& request, std::string_view name) {
  return {{"QueueUrl", queue_url(request, name)}};
}

SqsError invalid_queue_name(std::string_view name) {
  return invalid_parameter(fmt::format(
      "the queue name {} must have 1 to {} letters, digits, hyphens or underscores, including the "
      "suffix {} if, and only if, FifoQueue is true",
      quoted_input(name), limits::queue_name_size_max, fifo_suffix));
}

/// Checks that queue `source` may have this dead-letter queue. The node would create a missing one (S11),
/// which would hide a misspelled name.
void check_dead_letter_queue(ManagementCall& call, std::string_view source, const std::string& name) {
  if (name.empty()) return;
  const auto found = call.service.describe_queue(name);
  if (found.error() == errc::queue_not_found) {
    const char* const problem = call.service.open_topic(name) ? "is a topic, not a queue" : "does not exist";
    throw invalid_parameter(fmt::format("the dead-letter queue \"{}\" {}", name, problem));
  }
  if (allows_redrive_from(settings_of(need(found).options).allow_policy, source)) return;
  throw invalid_parameter(
      fmt::format(R"(the RedriveAllowPolicy of queue "{}" does not allow queue "{}")", name, source));
}

void check_enforced(const ManagementCall& call, const QueueOptions& before, const QueueOptions& after) {
  if (call.accepts_unenforced) return;
  const auto unenforced = newly_unenforced(before, after);
  if (unenforced.empty()) return;
  throw SqsError{ErrorCode::unsupported_operation,
                 fmt::format("{} would have no effect: {}. To store it all the same, start the server with "
                             "--sqs-accept-unenforced (HttpOptions::sqs_accept_unenforced)",
                             unenforced.front().name, unenforced.front().reason)};
}

void log_unenforced(const ManagementCall& call, std::string_view queue,
                    const std::vector<UnenforcedAttribute>& unenforced) {
  for (const auto& [name, reason] : unenforced) {
    call.node.log(LogLevel::warning, fmt::format("SQS: {} of queue \"{}\" is stored, but has no effect: {}",
                                                 name, queue, reason));
  }
}

/// Names each attribute that differs, with both of its values. Empty if none does.
std::string attribute_differences(const AttributeValues& existing, const AttributeValues& wanted) {
  const auto shown = [](const std::string& value) { return value.empty() ? "unset" : quoted_input(value); };
  std::map<std::string, std::pair<std::string, std::string>> both;
  for (const auto& [name, value] : existing) both[name].first = value;
  for (const auto& [name, value] : wanted) both[name].second = value;
  std::string text;
  for (const auto& [name, values] : both) {
    if (values.first == values.second) continue;
    if (!text.empty()) text += "; ";
    text += fmt::format("{} is {}, not {}", name, shown(values.first), shown(values.second));
  }
  return text;
}

/// Answers CreateQueue for an existing queue. Only the attributes and tags that were given must match.
nlohmann::json match_existing_queue(const Call& request, const QueueDescription& existing) {
  QueueOptions wanted = existing.options;
  apply_attributes(request, existing.name, wanted);
  const auto differs = [&](std::string_view what) {
    return SqsError{ErrorCode::queue_name_exists,
                    fmt::format("queue \"{}\" already exists with different {}", existing.name, what)};
  };
  const std::string differences = attribute_differences(read_attributes(existing.options, request.region),
                                                        read_attributes(wanted, request.region));
  if (!differences.empty()) throw differs("attributes: " + differences);
  const nlohmann::json& tags = member_of(request.input, "tags");
  for (auto tag = tags.begin(); tag != tags.end(); ++tag) {
    const auto found = existing.options.tags.find(tag.key());
    if (found == existing.options.tags.end() || found->second != string_of(tags, tag.key()))
      throw differs(fmt::format("tags: {} is missing or has another value", quoted_input(tag.key())));
  }
  return url_output(request, existing.name);
}

QueueOptions options_of_new_queue(ManagementCall& call, std::string_view name) {
  QueueOptions options = default_queue_options();
  options.durability = peerq::detail::default_durability(call.service);
  options.poison = Poison::skip;  // SQS has no call that resumes a group
  apply_attributes(call.request, {}, options);
  const bool has_suffix = name.ends_with(fifo_suffix);
  const std::string_view stem = name.substr(0, name.size() - (has_suffix ? fifo_suffix.size() : 0));
  if (has_suffix != (options.type == QueueType::fifo) || !is_identifier(stem, limits::queue_name_size_max))
    throw invalid_queue_name(name);
  add_tags(member_of(call.request.input, "tags"), options);
  check_enforced(call, {}, options);
  check_dead_letter_queue(call, name, options.dead_letter_queue);
  return options;
}

/// Returns the names of the user's queues, until there are at least `enough`. If `dead_letter_queue` is not
/// empty, it returns only that queue's sources.
std::vector<std::string> find_queue_names(UserHandle& service, ListQueuesOptions options,
                                          std::string_view dead_letter_queue, std::size_t enough) {
  if (dead_letter_queue.empty()) options.max_queues = std::min(enough, limits::page_max);
  std::vector<std::string> names;
  while (names.size() < enough) {
    const auto page = need(service.list_queues(options));
    if (page.empty()) break;
    options.after = page.back().name;
    for (const QueueDescription& queue : page) {
      const bool matches = dead_letter_queue.empty() || queue.options.dead_letter_queue == dead_letter_queue;
      if (matches && is_visible_queue(queue.name)) names.push_back(queue.name);
    }
  }
  return names;
}

/// Returns a page of queue URLs in the member `list_name`.
nlohmann::json list_queue_urls(ManagementCall& call, const char* list_name,
                               std::string_view dead_letter_queue) {
  const nlohmann::json& input = call.request.input;
  check_integer(input, "MaxResults", queues_per_page);
  const auto max_results = integer_of(input, "MaxResults");
  const auto wanted = static_cast<std::size_t>(max_results.value_or(queues_per_page.max));
  ListQueuesOptions options;
  options.prefix = string_of(input, "QueueNamePrefix");
  if (const std::string_view token = string_of(input, "NextToken"); !token.empty()) {
    options.after = base64_decode(token).value_or("");
    if (!is_visible_queue(options.after)) throw invalid_parameter("NextToken is not valid");
  }
  // One name more than is wanted shows that there is another page.
  auto names = find_queue_names(call.service, std::move(options), dead_letter_queue, wanted + 1);
  nlohmann::json output;
  if (names.size() > wanted) {
    names.resize(wanted);
    if (max_results) output["NextToken"] = base64_encode(names.back());
  }
  if (!dead_letter_queue.empty()) output[list_name] = nlohmann::json::array();  // a required member
  for (const std::string& name : names) output[list_name].push_back(queue_url(call.request, name));
  return output;
}

/// Also lifts the limit on receives from the sources that the user may manage. They would otherwise park
/// their failed messages (S37), where SQS clients cannot reach them.
Result<void> delete_dead_letter_queue(ManagementCall& call) {
  const auto sources = find_queue_names(call.service, {}, call.queue_name, SIZE_MAX);
  if (auto deleted = call.service.delete_queue(call.queue_name, {.force = true}); !deleted) return deleted;
  for (const std::string& source : sources) {
    (void)call.service.edit_queue(source, [](QueueOptions& options) {
      if (options.dead_letter_queue.empty()) options.max_receives = 0;
    });
  }
  return {};
}

/// Adds the message counts that were asked for. With `All`, it leaves out those that the user may not see.
void add_message_counts(ManagementCall& call, const std::set<std::string_view>& names,
                        AttributeValues& values) {
  const bool names_other_counts = names.contains(in_flight_count) || names.contains(delayed_count);
  if (!names_other_counts && !names.contains(ready_count) && !names.contains("All")) return;
  // Celery reads the number of ready messages whenever it declares a queue, so any right is enough for that
  // one figure. The caller has already found the queue under the user's own rights.
  const bool ready_only =
      !names_other_counts &&
      (call.node.rights(call.request.user, call.queue_name) & (Right::look | Right::monitor)).empty();
  UserHandle reader = call.node.as(ready_only ? UserIdentity() : call.request.user);
  // The figures are approximate in SQS, and a part that is down must not keep workers from starting.
  const auto statistics = need(need(reader.open_queue(call.queue_name)).allow_partial().statistics());
  values[ready_count] = std::to_string(statistics.ready);
  if (ready_only) return;
  values[in_flight_count] = std::to_string(statistics.in_flight);
  values[delayed_count] = std::to_string(statistics.delayed);
}

/// Changes the queue's options without losing concurrent changes. If `edit` fails, they stay as they are.
nlohmann::json edit_options(ManagementCall& call, UniqueFunction<void(QueueOptions&)> edit) {
  // The node denies and audits the call of a user without the right, whatever else is wrong with it.
  const bool may_manage = !(call.node.rights(call.request.user, call.queue_name) & Right::manage).empty();
  std::optional<SqsError> refusal;
  std::vector<UnenforcedAttribute> unenforced;
  const auto edited = call.service.edit_queue(call.queue_name, [&](QueueOptions& options) {
    try {
      QueueOptions changed = options;
      edit(changed);
      refusal.reset();
      unenforced = newly_unenforced(options, changed);
      options = std::move(changed);
    } catch (const SqsError& error) {
      // `edit_queue` would store the unchanged options, which the audit log would report as an update.
      if (may_manage) throw;
      refusal = error;
    }
  });
  call.queues.invalidate(call.queue_name);
  need(edited);
  if (refusal) throw SqsError(*refusal);
  log_unenforced(call, call.queue_name, unenforced);
  return nullptr;
}

void note_modification(QueueOptions& options) {
  QueueSettings settings = settings_of(options);
  settings.modified = epoch_milliseconds(std::chrono::system_clock::now()) / 1'000;
  store_settings(settings, options);
}

void change_attributes(ManagementCall& call, QueueOptions& options) {
  const QueueOptions old = options;
  apply_attributes(call.request, call.queue_name, options);
  if (options == old) return;
  check_enforced(call, old, options);
  if (options.dead_letter_queue != old.dead_letter_queue)
    check_dead_letter_queue(call, call.queue_name, options.dead_letter_queue);
  note_modification(options);
}

}  // namespace

nlohmann::json create_queue(ManagementCall& call) {
  const std::string name(string_of(call.request.input, "QueueName"));
  if (!is_visible_queue(name)) throw invalid_queue_name(name);
  // Looking first lets a user without the `manage` right "create" a queue that exists, as Celery does.
  auto existing = call.service.describe_queue(name);
  if (existing.error() == errc::queue_not_found) {
    if (call.serves_topics && call.service.open_topic(name)) throw topic_refusal(call.request, name, true);
    const auto options = options_of_new_queue(call, name);
    const auto created = call.service.create_queue(name, options);
    call.queues.invalidate(name);
    if (created) {
      log_unenforced(call, name, newly_unenforced({}, options));
      return url_output(call.request, name);
    }
    if (created.error() != errc::queue_exists) throw to_sqs_error(created.error());
    existing = call.service.describe_queue(name);  // another caller was first
  }
  return match_existing_queue(call.request, need(existing));
}

nlohmann::json get_queue_url(ManagementCall& call) {
  const std::string_view name = string_of(call.request.input, "QueueName");
  if (!is_visible_queue(name)) throw no_such_queue(name);
  const auto found = need(call.queues.open(call.request.user, std::string(name)));
  if (found->is_topic && !call.serves_topics) throw topic_refusal(call.request, name, false);
  return url_output(call.request, name);
}

nlohmann::json list_queues(ManagementCall& call) { return list_queue_urls(call, "QueueUrls", ""); }

nlohmann::json list_dead_letter_source_queues(ManagementCall& call) {
  need(call.service.open_queue(call.queue_name));
  return list_queue_urls(call, "queueUrls", call.queue_name);
}

nlohmann::json delete_queue(ManagementCall& call) {
  auto deleted = call.service.delete_queue(call.queue_name);
  if (deleted.error() == errc::in_use) deleted = delete_dead_letter_queue(call);
  call.queues.invalidate(call.queue_name);
  need(deleted);
  return nullptr;
}

nlohmann::json purge_queue(ManagementCall& call) {
  const auto queue = need(call.service.open_queue(call.queue_name));
  if (call.request.is_abandoned()) throw to_sqs_error(errc::cancelled);
  need(queue.purge());
  return nullptr;
}

nlohmann::json get_queue_attributes(ManagementCall& call) {
  std::set<std::string_view> names;
  for (const nlohmann::json& element : member_of(call.request.input, "AttributeNames")) {
    const std::string_view name = element.get_ref<const std::string&>();
    if (name != "All" && !is_settable_attribute(name) && !std::ranges::contains(read_only_attributes, name))
      throw SqsError{ErrorCode::invalid_attribute_name, "unknown attribute " + quoted_input(name)};
    names.insert(name);
  }
  const auto queue = need(call.service.describe_queue(call.queue_name));
  AttributeValues values = read_attributes(queue.options, call.request.region);
  const std::int64_t created = epoch_milliseconds(queue.created) / 1'000;
  values["QueueArn"] = queue_arn(call.request.region, call.queue_name);
  values["CreatedTimestamp"] = std::to_string(created);
  values["LastModifiedTimestamp"] = std::to_string(std::max(created, settings_of(queue.options).modified));
  add_message_counts(call, names, values);
  nlohmann::json output;
  for (const auto& [name, value] : values) {
    if (names.contains("All") || names.contains(name)) output["Attributes"][name] = value;
  }
  return output;
}

nlohmann::json set_queue_attributes(ManagementCall& call) {
  return edit_options(call, [&call](QueueOptions& options) { change_attributes(call, options); });
}

nlohmann::json tag_queue(ManagementCall& call) {
  const nlohmann::json& tags = member_of(call.request.input, "Tags");
  if (tags.empty()) throw SqsError{ErrorCode::missing_parameter, "Tags must not be empty"};
  return edit_options(call, [&tags](QueueOptions& options) { add_tags(tags, options); });
}

nlohmann::json untag_queue(ManagementCall& call) {
  const nlohmann::json& keys = member_of(call.request.input, "TagKeys");
  if (keys.empty()) throw invalid_parameter("TagKeys must not be empty");
  return edit_options(call, [&keys](QueueOptions& options) { remove_tags(keys, options); });
}

nlohmann::json list_queue_tags(ManagementCall& call) {
  const auto queue = need(call.service.describe_queue(call.queue_name));
  nlohmann::json output;
  for (const auto& [key, value] : queue.options.tags) {
    // The application's tags can hold bytes that no response can carry.
    if (!detail::is_sqs_attribute_tag(key) && is_xml_text(key) && is_xml_text(value))
      output["Tags"][key] = value;
  }
  return output;
}

nlohmann::json add_permission(ManagementCall& call) {
  return edit_options(call, [&call](QueueOptions& options) {
    const QueueOptions old = options;
    apply_policy(with_permission(settings_of(old).policy, call.request, call.queue_name), options);
    note_modification(options);
    check_enforced(call, old, options);
  });
}

nlohmann::json remove_permission(ManagementCall& call) {
  return edit_options(call, [&call](QueueOptions& options) {
    apply_policy(without_permission(settings_of(options).policy, call.request), options);
    note_modification(options);
  });
}

bool is_dead_letter_queue(const ManagementCall& call, std::string_view name) {
  UserHandle owner = call.node.as(UserIdentity());
  return !find_queue_names(owner, {}, name, 1).empty();
}

}  // namespace peerq::http::sqs
