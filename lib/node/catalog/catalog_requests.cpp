#include "node/catalog/catalog_requests.hpp"

#include <algorithm>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "call/in_memory.hpp"
#include "call/reply_queues.hpp"
#include "peerq/base/queue_option_table.hpp"
#include "peerq/engine/catalog/layout_changes.hpp"
#include "peerq/engine/catalog/shard_changes.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/commands/validate.hpp"

namespace peerq::node {
namespace {

/// The approximate size of a catalog change in a log entry.
constexpr std::size_t change_bytes = 1024;

/// Returns whether the request does nothing but replace the caller's existing password by a new one.
bool changes_own_password(const Request& request, const port::Permissions& users) {
  const auto* put = command_if<engine::PutUser>(request);
  if (put == nullptr || put->create || put->administrator || put->keys || put->password.value_or("").empty())
    return false;
  const auto user = users.find(request.origin.principal);
  return user != nullptr && user->name() == put->name && !user->info().row.password.empty();
}

/// A short secret can be guessed. A key that is already stored may be added again, whatever its secret.
Error check_secret_size(const Request& request, const port::Permissions& users) {
  const auto* add = command_if<engine::AddAccessKey>(request);
  if (add == nullptr || request.condition.is_unchecked ||
      add->secret.size() >= limits::access_key_secret_size_min)
    return {};
  const auto user = users.find(add->user);
  if (user != nullptr && user->info().row.find_access_key(add->id) != nullptr) return {};
  return {errc::invalid_argument,
          "the secret of a new access key must have at least " +
              std::to_string(limits::access_key_secret_size_min) +
              " characters, so that it cannot be guessed; give none to have one generated"};
}

/// Returns whether the request could put new parts on spread shards. The request must hold a `CreateQueue` or
/// a `SpreadQueue`.
bool may_add_parts(const Request& request, port::CatalogMachine& catalog) {
  if (const auto* spread = command_if<engine::SpreadQueue>(request)) {
    const auto queue = catalog.find(spread->name);
    return queue && queue->spreading.progress.stage == SpreadStage::complete;
  }
  const auto& create = std::get<engine::CreateQueue>(request.get<CommandRequest>().body);
  if (create.options.beside.empty()) return !create.holders.empty() && !catalog.find(create.name);
  const auto other = catalog.find(create.options.beside);
  return other && !other->shards.empty() && !catalog.find(create.name);
}

CatalogEntry catalog_entry_of(engine::QueueConfig config, port::CatalogMachine& catalog) {
  CatalogEntry entry{.created = catalog.created(config.name)};
  if (config.spreading.is_used()) entry.spreading = engine::spread_status_of(config);
  for (const engine::Subscriber& subscriber : config.topic.subscribers) {
    const QueueOptions options = catalog.find(subscriber.name).value_or(engine::QueueConfig{}).options;
    QueueOptions& shown = entry.subscriber_options.emplace_back();
    shown.type = options.type;
    shown.max_message_size = options.max_message_size;
    if (options.max_messages || options.max_bytes) shown.overflow = options.overflow;
    shown.deduplication_mode = options.deduplication_mode;
    shown.deduplication_window = options.deduplication_window;
    shown.deduplication_scope = options.deduplication_scope;
    shown.time_to_live = options.time_to_live.value_or(limits::expiry_max);
  }
  entry.config = std::move(config);
  return entry;
}

/// Lists topics. Their names are taken from the `CatalogView`, which has a separate index of topics. The
/// catalog's tables have none, so a search there would have to read all queues too.
std::vector<CatalogEntry> list_topics(const CatalogView& view, port::CatalogMachine& catalog,
                                      const ListQueues& query, PrincipalId principal) {
  std::vector<std::string_view> names;
  view.topics.visit_keys([&](QueueId id) {
    const std::string_view name = view.queues.find(id)->name;
    if (!name.starts_with(query.prefix) || name <= query.after) return;
    if (!view.permissions->rights(principal, name).empty()) names.push_back(name);
  });
  std::ranges::sort(names);
  std::vector<CatalogEntry> listed;
  std::size_t counted = 0;
  for (const std::string_view name : names) {
    if (counted >= query.max) break;
    auto topic = catalog.find(name);
    if (!topic) continue;
    counted += 1 + topic->topic.subscribers.size();
    listed.push_back(catalog_entry_of(std::move(*topic), catalog));
  }
  return listed;
}

/// Returns whether the request adds a new subscriber, and so needs disk space. Repeating an existing
/// subscription needs none. A program that subscribes at each start can therefore still start on a full disk,
/// and drain its queue.
bool adds_subscriber(const Request& request, port::CatalogMachine& catalog) {
  if (holds<engine::CreateSubscribedTopic>(request)) return true;
  const auto* subscribe = command_if<engine::Subscribe>(request);
  const auto topic = subscribe != nullptr ? catalog.find(subscribe->queue) : std::nullopt;
  return topic && topic->topic.find(subscribe->subscriber) == nullptr;
}

/// Checks that the node supports the durability that the request asks for. A node without a data directory
/// has only `memory` queues (S114). On such a node, this function changes the durability to `memory` for
/// topics and reply queues, because their callers cannot specify one.
Error admit_durability(Request& request, const ClusterId& cluster) {
  auto* const create = std::get_if<engine::CreateQueue>(&request.get<CommandRequest>().body);
  if (!is_in_memory(cluster)) {
    if (create == nullptr || !create->is_topic || create->options.durability == Durability::sync) return {};
    return {errc::invalid_argument, "a topic has only a type, partitions and a placement"};
  }
  // `CreateSubscribedTopic` can create only a `sync` topic. Refuse it, so that the caller falls back to
  // subscribing the queues one by one (S111).
  if (holds<engine::CreateSubscribedTopic>(request))
    return {errc::not_supported, "this node has no data directory"};
  if (create != nullptr && (create->is_topic || is_reply_queue(create->name)))
    create->options.durability = Durability::memory;
  const QueueOptions* const options = options_of(request);
  if (options == nullptr || options->durability == Durability::memory) return {};
  std::string text = "queue " + engine::in_quotes(subject_of(request)) + " cannot have durability " +
                     peerq::detail::shown_option("durability", *options);
  if (options->durability == Durability::sync) text += " (the default of create_queue and QueueOptions)";
  return {errc::not_supported, text +
                                   ", because this node has no data directory; set its durability to memory, "
                                   "or use declare_queue without a durability"};
}

}  // namespace

void CatalogRequests::admit_queues(const RequestPointer& request) {
  PEERQ_ASSERT(catalog_.services.strand.is_current());
  Results& results = context_.results;
  if (results.refuse(request, catalog_.replica.stopped) ||
      results.refuse(request, access_.check_catalog(context_.catalog(), *request)))
    return;
  if (auto* query = request->as<QueryRequest>()) {
    if (!catalog_.replica.may_read_for(*query)) return catalog_.intake.push(request);
    return answer_query(request);
  }
  if (results.refuse(request, admit_durability(*request, context_.store->identity().cluster))) return;
  if (results.refuse(request, placement_.check_home(*request))) return;
  if (const auto* spread = command_if<engine::SpreadQueue>(*request)) {
    const std::size_t parts = spread->options.shards != 0 ? spread->options.shards : limits::partitions_max;
    if (results.refuse(request, reserve_room(request, spread->holders, parts))) return;
  }
  if (adds_subscriber(*request, context_.catalog()) &&
      results.refuse(request, catalog_.replica.check_room(0)))
    return;
  const auto* create = command_if<engine::CreateQueue>(*request);
  Error no_room =
      create != nullptr ? reserve_room(request, create->holders, create->options.partitions) : Error();
  if (no_room == errc::ok) return catalog_.intake.push(request, change_bytes);
  // The disk is full, but a queue that already exists needs no space. Return the existing queue, so that a
  // program that wants to drain it still gets a handle (S6).
  request->reply.config = find_equal(*create);
  const auto& existing = request->reply.config;
  if (existing && !configurator_.is_usable(*existing))
    return configurator_.finish_when_usable(request, *existing);
  results.finish(request, existing ? Error() : std::move(no_room));
}

/// Checks that there is disk space for the change, and on a single node reserves the space for any new
/// shards. The reservation is needed because each new shard gets its own store, which is created only after
/// the change has been committed. A cluster reserves nothing: if one peer has no space for the store, the
/// shard can still run on the others.
Error CatalogRequests::reserve_room(const RequestPointer& request,
                                    std::span<const engine::ShardHolder> holders, std::size_t parts) {
  if (Error error = catalog_.replica.check_room(0); error != errc::ok) return error;
  if (context_.is_clustered() || !may_add_parts(*request, context_.catalog())) return {};
  // Refuse while the shard of an earlier spread queue still waits for disk space for its store. The new parts
  // could be placed on that shard. Even if they were not, that shard could take the space that is reserved
  // here for the new parts.
  if (configurator_.awaits_room())
    return {errc::storage_full, "there is no room for the shards of an earlier spread queue yet"};
  if (holders.empty()) return {};
  engine::ShardMap map = *catalog_.view.catalog().shards;
  const std::size_t before = map.shards.size();
  (void)engine::choose_shards(map, holders, parts);
  const std::size_t after = map.shards.size();
  if (after == before) return {};
  // Concurrent requests share one reservation instead of making one each, because they usually create the
  // same queue. If they create different queues and the space runs out, `QueueConfigurator` deletes the new
  // queue that does not fit, and fails its creation.
  if (const std::size_t covered = std::max(before, reserved_shards_); after > covered) {
    if (!context_.store->reserve_replicas(static_cast<std::uint32_t>(after - covered))) {
      return {errc::storage_full,
              "there is no room for the " + std::to_string(after - before) + " new shards of a spread queue"};
    }
    reserved_shards_ = after;
    catalog_.services.storage.refresh();
  }
  reserving_.push_back(request);
  return {};
}

void CatalogRequests::release_room() {
  if (reserving_.empty()) return;
  std::erase_if(reserving_, [](const RequestPointer& request) { return request->stage == Stage::finished; });
  if (!reserving_.empty()) return;
  reserved_shards_ = 0;
  context_.store->release_replicas();
  catalog_.services.storage.refresh();
}

std::optional<engine::QueueConfig> CatalogRequests::find_equal(const engine::CreateQueue& command) const {
  auto found = context_.catalog().find(command.name);
  if (!found || found->topic.is_topic != command.is_topic) return std::nullopt;
  const QueueOptions wanted = engine::as_placed(*found, command.options, command.any_home);
  const bool may_be_unread = configurator_.is_resuming() && found->shards.empty();
  if (!engine::first_difference(found->options, wanted).empty() ||
      !(may_be_unread || configurator_.is_usable(*found)))
    found.reset();
  return found;
}

void CatalogRequests::answer_query(const RequestPointer& request) {
  visit_query(request->get<QueryRequest>(), [&]<class Query>(QueryOf<Query>& typed) {
    if constexpr (Query::traits.scope == Scope::catalog || Query::traits.scope == Scope::users)
      answer(request, typed.query, typed.result);
  });
}

/// Answers a lookup of a queue by name. A new queue appears in listings as soon as the catalog has it, so the
/// leader must not answer that the queue does not exist. However, a handle is useless until the queue's shard
/// has the queue too, so the leader delays its answer until then.
void CatalogRequests::answer(const RequestPointer& request, const FindQueue& query, CatalogEntry& entry) {
  auto found = context_.catalog().find(query.name);
  const auto missing = query.is_topic ? engine::no_such_topic : engine::no_such_queue;
  if (!found) return catalog_.finish_read(request, missing(query.name));
  if (found->topic.is_topic != query.is_topic)
    return catalog_.finish_read(
        request, engine::wrong_kind(errc::queue_not_found, found->name, found->topic.is_topic));
  const Error& stopped = catalog_.view[shard_of(*found)].stopped;
  if (found->shards.empty() && !placement_.is_remote(home_of(*found)) && stopped != errc::ok)
    return catalog_.finish_read(request, stopped);
  configurator_.resume_queue(*found);
  // Only the leader can ask the queue's shard to confirm the queue, so a follower relies on local knowledge.
  // That knowledge is incomplete while the scan of `QueueConfigurator::resume` runs or the shard is still
  // loading its queues. During that time, the follower assumes that every queue in the catalog is usable.
  const bool is_trusted = !catalog_.view.serves_both() &&
                          (configurator_.is_resuming() || !catalog_.view[shard_of(*found)].has_all_queues);
  const bool is_usable = query.accepts_unconfirmed || is_trusted || configurator_.is_usable(*found);
  if (!is_usable && !catalog_.view.serves_both()) return catalog_.finish_read(request, missing(query.name));
  entry = catalog_entry_of(std::move(*found), context_.catalog());
  if (is_usable) {
    catalog_.finish_read(request, {});
  } else {
    configurator_.finish_when_usable(request, entry.config);
  }
}

void CatalogRequests::answer(const RequestPointer& request, const ListQueues& query,
                             std::vector<CatalogEntry>& listed) {
  const PrincipalId principal = request->origin.principal;
  listed = query.of_topics ? list_topics(catalog_.view.catalog(), context_.catalog(), query, principal)
                           : list_queues(query, principal);
  catalog_.finish_read(request, {});
}

/// Lists the queues that the caller may see. The node's internal queues (`_sys.`) are listed only if an
/// administrator requests that prefix. Other users see only the queues on which they have a right. The search
/// skips ahead to the next name that the user's rights can match, so the work depends on what the user was
/// granted and not on the size of the catalog.
std::vector<CatalogEntry> CatalogRequests::list_queues(const ListQueues& query, PrincipalId principal) const {
  constexpr std::string_view own = "_sys.";
  const bool is_administrator = access_.current().administrator(principal);
  const auto user = access_.current().find(principal);
  const bool shows_own = is_administrator && query.prefix.starts_with(own);
  std::vector<CatalogEntry> listed;
  for (std::string after = query.after; listed.size() < query.max;) {
    const std::size_t step = is_administrator ? limits::page_max : 16;
    auto page = context_.catalog().list(query.prefix, after, std::min(step, query.max - listed.size()));
    if (page.empty()) break;
    after = page.back().name;
    if (!shows_own && after.starts_with(own)) after = "_sys/";  // sorts after all internal queues
    for (auto& config : page) {
      if (!shows_own && config.name.starts_with(own)) continue;
      if (!is_administrator && user->rights(config.name).empty()) continue;
      if (config.topic.is_topic) continue;
      listed.push_back(catalog_entry_of(std::move(config), context_.catalog()));
      if (listed.size() >= query.max) return listed;
    }
    if (is_administrator || !user->rights(after).empty()) continue;
    const auto next = user->next(after);
    if (!next) break;
    after = *next;
    --after.back();
    after.push_back('\x7f');  // `after` now sorts just before `next`
  }
  return listed;
}

void CatalogRequests::admit_users(const RequestPointer& request) {
  PEERQ_ASSERT(catalog_.services.strand.is_current() && request->scope == Scope::users);
  Results& results = context_.results;
  if (catalog_.stop_if_damaged()) return results.finish(request, catalog_.replica.stopped);
  if (const auto* query = request->as<QueryRequest>()) {
    if (!results.refuse(request, access_.check_query(*query))) answer_query(request);
    return;
  }
  if (!changes_own_password(*request, access_.current()) &&
      results.refuse(request, access_.check_administrator(*request, "list or change users")))
    return;
  if (results.refuse(request, check_secret_size(*request, access_.current()))) return;
  const auto* put = command_if<engine::PutUser>(*request);
  const bool grows =
      holds<engine::GrantRights, engine::AddAccessKey>(*request) || (put != nullptr && put->create);
  if (!grows || !results.refuse(request, catalog_.replica.check_room(0)))
    catalog_.intake.push(request, change_bytes);
}

void CatalogRequests::answer(const RequestPointer& request, const ReadPasswordHash& query,
                             std::string& hash) {
  if (const auto user = access_.current().find(query.user)) hash = user->info().row.password;
  context_.results.finish(request);
}

void CatalogRequests::answer(const RequestPointer& request, const ListUsers& query,
                             std::vector<engine::UserSummary>& listed) {
  constexpr std::size_t page_patterns_max = 10'000;
  const auto& all = access_.current().users();
  const auto is_before = [&](const auto& user) { return user->name() <= query.after; };
  std::size_t patterns = 0;
  for (auto at = std::partition_point(all.begin(), all.end(), is_before); at != all.end(); ++at) {
    const engine::UserInfo& user = (*at)->info();
    patterns += user.rights.size();
    if (!listed.empty() && (listed.size() == query.max || patterns > page_patterns_max)) break;
    listed.push_back({.name = user.name,
                      .principal = user.row.principal,
                      .administrator = user.row.administrator,
                      .has_password = !user.row.password.empty(),
                      .keys = user.row.keys,
                      .rights = user.rights});
    for (const auto& key : user.row.access_keys) listed.back().access_keys.push_back(key.id);
  }
  context_.results.finish(request);
}

}  // namespace peerq::node
