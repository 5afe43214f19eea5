#include "node/catalog/catalog_publisher.hpp"

#include <string>
#include <utility>
#include <vector>

#include "node/shard/placement.hpp"
#include "peerq/engine/catalog/layout_changes.hpp"

namespace peerq::node {
namespace {

/// Returns the routing information for a queue. Parts that are still being created are left out, so that no
/// call is routed to them.
QueuePlace place_of(const engine::QueueConfig& queue) {
  QueuePlace place{queue.name, shard_of(queue), home_of(queue)};
  place.is_topic = queue.topic.is_topic;
  place.coalescing = coalescing_of(queue);
  place.max_message_size = static_cast<std::uint32_t>(queue.options.max_message_size);
  if (queue.shards.empty()) return place;
  const bool is_creating = queue.spreading.progress.stage == SpreadStage::creating;
  engine::QueueConfig routed = is_creating ? engine::before_last_generation(queue) : queue;
  if (engine::is_spread(routed.shards.back()))
    place.spread = std::make_shared<const engine::QueueConfig>(std::move(routed));
  return place;
}

bool has_outdated_place(const CatalogView& view, const engine::QueueConfig& queue) {
  const QueuePlace* const place = view.queues.find(queue.id);
  if (place == nullptr) return false;
  return queue.spreading.is_used() || place->coalescing != coalescing_of(queue) ||
         place->home != home_of(queue) || place->max_message_size != queue.options.max_message_size;
}

void set_queue(CatalogView& view, const engine::QueueConfig& queue) {
  view.queues.set(queue.id, place_of(queue));
  if (queue.topic.is_topic) view.topics.set(queue.id, {});
  const engine::Spreading& spreading = queue.spreading;
  if (!spreading.is_used()) return;
  ++view.parts_version;
  if (spreading.part_block != QueueId()) view.part_blocks.set(spreading.part_block, queue.id);
  view.has_part_blocks = view.has_part_blocks || spreading.part_block != QueueId();
  view.spreading[queue.id] = engine::spread_status_of(queue);
  if (spreading.progress.stage == SpreadStage::complete) view.spreading.erase(queue.id);
}

void erase_queue(CatalogView& view, const engine::QueueConfig& queue) {
  view.queues.erase(queue.id);
  view.topics.erase(queue.id);
  view.part_blocks.erase(queue.spreading.part_block);
  view.spreading.erase(queue.id);
}

ScanProgress add_queue_slice(port::CatalogMachine& catalog, std::string& after, CatalogView& view) {
  const auto page = catalog.list("", after, scan_slice);
  for (const auto& queue : page) set_queue(view, queue);
  if (!page.empty()) after = page.back().name;
  return progress_after(page.size());
}

void set_permissions(CatalogView& view, port::Permissions permissions, port::Freshness freshness) {
  permissions.set_freshness(freshness);
  view.permissions = std::make_shared<const port::Permissions>(std::move(permissions));
}

}  // namespace

CatalogView& CatalogPublisher::replace() {
  const auto next = std::make_shared<CatalogView>(view_.catalog());
  view_.edit().catalog = next;
  return *next;
}

void CatalogPublisher::load(port::Freshness freshness, Scans& scans) {
  port::CatalogMachine& catalog = context_.catalog();
  view_.edit().has_all_queues = false;
  CatalogView& next = replace();
  next.shards = std::make_shared<const engine::ShardMap>(catalog.shards());
  if (!context_.is_clustered() && !next.shards->is_used()) {
    publish_users(catalog.users(), freshness);
    load_on_demand(scans);
  } else {
    // A queue that is missing from the view counts as deleted if its id is below `next_queue`. Set that field
    // to 0 during the scan, so that calls for a queue that has not been read yet wait instead of failing.
    next.next_queue = {};
    view_.edit().is_loading = true;
    scans.start(Scan::queues,
                [this, freshness, loaded = Loaded()]() mutable { return load_slice(loaded, freshness); });
    // A single node with spread shards must read all queues now, because it starts to route calls at once.
    // On-demand lookups cannot help it: the tables have no index from the id of a part to its queue.
    if (!context_.is_clustered()) scans.finish(Scan::queues);
  }
}

/// Reads the next slice of the catalog. The users are read before the queues, so that if a newly installed
/// snapshot revokes a right, the revocation takes effect soon.
ScanProgress CatalogPublisher::load_slice(Loaded& loaded, port::Freshness freshness) {
  PEERQ_ASSERT(view_.is_loading());
  port::CatalogMachine& catalog = context_.catalog();
  if (!loaded.has_users) {
    const std::string after = loaded.users.empty() ? "" : loaded.users.back().name;
    std::size_t rows = 0;
    for (engine::UserInfo& user : catalog.users_after(after, scan_slice)) {
      rows += 1 + user.rights.size();
      loaded.users.push_back(std::move(user));
    }
    if (rows >= scan_slice) return ScanProgress::unfinished;
    loaded.has_users = true;
    publish_users(std::move(loaded.users), freshness);
  }
  CatalogView& read = loaded.view;
  if (add_queue_slice(catalog, loaded.last_queue, read) == ScanProgress::unfinished)
    return ScanProgress::unfinished;
  CatalogView& next = replace();
  next.next_queue = catalog.next_queue();
  next.queues = read.queues;
  next.topics = read.topics;
  next.part_blocks = read.part_blocks;
  next.spreading = std::move(read.spreading);
  next.has_part_blocks = next.has_part_blocks || read.has_part_blocks;
  next.parts_version += read.parts_version;
  view_.edit().has_all_queues = true;
  view_.edit().is_loading = false;
  return ScanProgress::finished;
}

void CatalogPublisher::publish_users(std::vector<engine::UserInfo> users, port::Freshness freshness) {
  CatalogView& next = replace();
  // If the catalog is corrupt, keep the former permissions, so that the node does not appear to have no
  // users.
  if (context_.catalog().damage() == errc::ok)
    set_permissions(next, port::Permissions(std::move(users)), freshness);
  ++next.users_version;
}

void CatalogPublisher::load_on_demand(Scans& scans) {
  PEERQ_ASSERT(stored_ == nullptr);
  port::CatalogMachine& catalog = context_.catalog();
  const auto read = [&catalog](QueueId id) -> Result<std::optional<QueuePlace>> {
    const auto queue = catalog.find(id);
    if (catalog.damage() != errc::ok) return catalog.damage();
    return queue ? std::optional(place_of(*queue)) : std::nullopt;
  };
  CatalogView& next = replace();
  next.next_queue = catalog.next_queue();
  stored_ = std::make_shared<StoredPlaces>(next.next_queue, read);
  next.queues.set_stored(stored_);
  scans.start(Scan::queues, [this, after = std::string()]() mutable { return load_stored_slice(after); });
}

ScanProgress CatalogPublisher::load_stored_slice(std::string& after) {
  CatalogView& next = replace();
  if (add_queue_slice(context_.catalog(), after, next) == ScanProgress::unfinished)
    return ScanProgress::unfinished;
  view_.edit().has_all_queues = true;
  // If the catalog is corrupt, keep the on-demand lookup, so that unreadable queues do not appear to be
  // deleted.
  if (context_.catalog().damage() != errc::ok) return ScanProgress::finished;
  next.queues.set_stored(nullptr);
  // Other threads may still hold earlier views that use `stored_`. Answer their lookups from memory from now
  // on.
  stored_->read_from([all = next.queues](QueueId id) -> Result<std::optional<QueuePlace>> {
    const QueuePlace* const place = all.find(id);
    return place != nullptr ? std::optional(*place) : std::nullopt;
  });
  stored_.reset();
  return ScanProgress::finished;
}

void CatalogPublisher::release_store() noexcept {
  if (stored_ == nullptr) return;
  stored_->read_from([](QueueId) -> Result<std::optional<QueuePlace>> { return errc::closed; });
}

/// New and deleted queues are found in `reply.to_configure`, which lists the queues that must be passed to
/// their shards. Queues that were updated, moved or spread are found in `reply.config`. No other change
/// affects a queue's `QueuePlace`.
void CatalogPublisher::note_applied(const engine::Effects& effects) {
  CatalogView* next = nullptr;
  const auto edited = [&]() -> CatalogView& { return *(next = next != nullptr ? next : &replace()); };
  for (const engine::Reply& reply : effects.replies) {
    if (reply.config && has_outdated_place(view_.catalog(), *reply.config))
      set_queue(edited(), *reply.config);
    for (const auto& [queue, removed] : reply.to_configure) {
      if (removed && stored_ != nullptr) stored_->keep(queue.id, place_of(queue));
      if (view_.catalog().queues.contains(queue.id) != removed) continue;
      if (removed) {
        erase_queue(edited(), queue);
      } else {
        set_queue(edited(), queue);
      }
    }
  }
  if (const QueueId id = context_.catalog().next_queue(); id > view_.catalog().next_queue)
    edited().next_queue = id;
  if (effects.shards) edited().shards = std::make_shared<const engine::ShardMap>(context_.catalog().shards());
  for (const std::string& name : effects.users) {
    const port::Permissions& former = *edited().permissions;
    set_permissions(*next, former.with(name, context_.catalog().user(name)), former.freshness());
    ++next->users_version;
  }
  if (effects.members && context_.is_clustered()) load_members();
}

void CatalogPublisher::load_members() {
  CatalogView& next = replace();
  next.members = context_.catalog().members();
  ++next.members_version;
  std::vector<std::string> addresses;
  for (const auto& member : next.members) addresses.push_back(member.address);
  context_.network->expect(addresses);
}

void CatalogPublisher::set_freshness(port::Freshness freshness) {
  const auto permissions = view_.catalog().permissions;
  if (freshness != permissions->freshness()) set_permissions(replace(), *permissions, freshness);
}

}  // namespace peerq::node
