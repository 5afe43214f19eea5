#include "catalog/catalog_publisher.hpp"

#include <string>
#include <utility>
#include <vector>

#include "peerq/engine/catalog/layout_changes.hpp"
#include "shard/placement.hpp"

namespace peerq::node {
namespace {

/// No call is routed to parts that are still being created.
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
         place->max_message_size != queue.options.max_message_size;
}

void set_queue(CatalogView& view, const engine::QueueConfig& queue) {
  view.queues.set(queue.id, place_of(queue));
  view.has_topics = view.has_topics || queue.topic.is_topic;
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
  view.part_blocks.erase(queue.spreading.part_block);
  view.spreading.erase(queue.id);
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

void CatalogPublisher::load(port::Freshness freshness) {
  port::CatalogMachine& catalog = context_.catalog();
  CatalogView& next = replace();
  port::Permissions permissions(catalog.users());
  // A corrupt catalog must not look like one without users.
  if (catalog.damage() == errc::ok) set_permissions(next, std::move(permissions), freshness);
  ++next.users_version;
  next.next_queue = catalog.next_queue();
  next.shards = std::make_shared<const engine::ShardMap>(catalog.shards());
  next.queues = {};
  next.part_blocks = {};
  next.spreading.clear();
  for (std::string after;;) {
    const auto page = catalog.list("", after, limits::page_max);
    if (page.empty()) return;
    after = page.back().name;
    for (const auto& queue : page) set_queue(next, queue);
  }
}

/// Every new or deleted queue is passed to its shard. The place of another changes only if it is spread
/// later or updated.
void CatalogPublisher::note_applied(const engine::Effects& effects) {
  CatalogView* next = nullptr;
  const auto edited = [&]() -> CatalogView& { return *(next = next != nullptr ? next : &replace()); };
  for (const engine::Reply& reply : effects.replies) {
    if (reply.config && has_outdated_place(view_.catalog(), *reply.config))
      set_queue(edited(), *reply.config);
    for (const auto& [queue, removed] : reply.to_configure) {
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
