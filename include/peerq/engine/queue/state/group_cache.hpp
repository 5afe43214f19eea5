#pragma once
// A cache of the recently used groups of one queue. Between entries it matches the tables, so any group may
// be dropped. During an entry, touched groups keep their address. The cache only saves lookups and never
// changes a result.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/engine/rows/group_rows.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// A group in memory. `row` is the current value, and `stored` the value in the tables if `in_tables` is set.
struct GroupContext {
  GroupRow row;
  GroupRow stored;
  bool in_tables = false;
  /// The current entry has reset the group after a purge.
  bool purged = false;
  /// The current entry has used the group, so it will be written back.
  bool touched = false;
};

/// A hash table with two sets of chains, by number and by name. Nothing is ever visited in their order.
/// **Thread** one at a time.
class GroupCache {
  struct Node;

 public:
  /// The caches of a shard share one such list of unused nodes, whose names keep their buffers.
  using Nodes = std::vector<std::unique_ptr<Node>>;

  /// Returns the cached group and marks it as touched, or returns null.
  GroupContext* find(std::uint64_t number) {
    Node* node = node_of(number);
    return node == nullptr ? nullptr : &touch(*node);
  }
  /// Returns the group if it is the one that the current entry has used last, and otherwise null.
  GroupContext* last(std::uint64_t number) const noexcept {
    return last_ != nullptr && last_->number == number ? &last_->group : nullptr;
  }
  /// Like `find`, without touching the group.
  const GroupContext* peek(std::uint64_t number) const {
    const Node* node = node_of(number);
    return node == nullptr ? nullptr : &node->group;
  }
  /// The lowest number at or above `number` among the groups that are not in the tables yet.
  std::optional<std::uint64_t> first_created_from(std::uint64_t number) const {
    const auto at = std::find_if(std::lower_bound(created_.begin(), created_.end(), number), created_.end(),
                                 [&](std::uint64_t created) { return node_of(created) != nullptr; });
    return at == created_.end() ? std::nullopt : std::optional(*at);
  }
  /// The number of the group with this name, or 0 if it is not cached.
  std::uint64_t number_of(std::string_view name) const {
    if (nodes_.empty()) return 0;
    const std::uint64_t hash = hash_of(name);
    const Node* node = by_name_[slot(hash)];
    while (node != nullptr && (node->name_hash != hash || node->group.row.name != name)) {
      node = node->next_by_name;
    }
    return node == nullptr ? 0 : node->number;
  }

  /// Adds and touches a group that is not cached. Its row has only the name, which must not change. A new
  /// group's number must be greater than all others.
  GroupContext& add(std::uint64_t number, std::string_view name, bool in_tables, Nodes& spares) {
    if (nodes_.size() == by_number_.size()) grow();
    if (spares.empty()) spares.push_back(std::make_unique<Node>());
    Node& node = *nodes_.emplace_back(std::move(spares.back()));
    spares.pop_back();
    node.group = {.row = {}, .stored = {}, .in_tables = in_tables};  // libstdc++ keeps the names' buffers
    node.group.row.name = name;
    node.number = number;
    node.name_hash = hash_of(name);
    node.index = nodes_.size() - 1;
    link(node);
    if (!in_tables) created_.push_back(number);
    return touch(node);
  }
  void drop(std::uint64_t number, Nodes& spares) {
    Node* node = node_of(number);
    if (node->group.touched) std::erase(touched_, std::pair(number, node));
    forget(*node, spares);
  }

  bool is_touched() const noexcept { return !touched_.empty(); }
  std::size_t size() const noexcept { return nodes_.size(); }

  /// Calls `visit(number, group)` for each touched group in order of number, and clears the marks. A group is
  /// dropped if `visit` returns false.
  template <class Visit>
  void finish(Nodes& spares, Visit visit) {
    std::sort(touched_.begin(), touched_.end(),
              [](const auto& a, const auto& b) { return a.first < b.first; });
    for (const auto& [number, node] : touched_) {
      node->group.touched = false;
      if (!visit(number, node->group)) forget(*node, spares);
    }
    touched_.clear();
    created_.clear();
    last_ = nullptr;
    if (nodes_.empty()) clear(spares);
  }
  /// Calls `visit(number, group)` for each touched group, in the order in which they were touched.
  template <class Visit>
  void for_each_touched(Visit visit) {
    for (const auto& [number, node] : touched_) visit(number, node->group);
  }
  /// Drops all groups. No group may be touched.
  void clear(Nodes& spares) {
    for (auto& node : nodes_) spares.push_back(std::move(node));
    *this = GroupCache();
  }

 private:
  struct Node {
    std::uint64_t number = 0;
    Node* next_by_number = nullptr;
    std::uint64_t name_hash = 0;
    Node* next_by_name = nullptr;
    /// Its position in `nodes_`.
    std::size_t index = 0;
    GroupContext group;
  };

  static constexpr std::size_t slots_min = 16;

  static std::uint64_t mix(std::uint64_t value) noexcept {
    value *= 0x9e37'79b9'7f4a'7c15;
    return value ^ value >> 32U;
  }
  static std::uint64_t hash_of(std::string_view name) noexcept {
    std::uint64_t hash = name.size();
    for (std::uint64_t word = 0; name.size() >= sizeof(word); name.remove_prefix(sizeof(word))) {
      std::memcpy(&word, name.data(), sizeof(word));
      hash = mix(hash ^ word);
    }
    for (const char byte : name) hash = mix(hash ^ static_cast<unsigned char>(byte));
    return mix(hash);
  }
  std::size_t slot(std::uint64_t hash) const noexcept { return hash & (by_number_.size() - 1); }

  Node* node_of(std::uint64_t number) const noexcept {
    Node* node = nodes_.empty() ? nullptr : by_number_[slot(mix(number))];
    while (node != nullptr && node->number != number) node = node->next_by_number;
    return node;
  }
  GroupContext& touch(Node& node) {
    if (!std::exchange(node.group.touched, true)) touched_.emplace_back(node.number, &node);
    last_ = &node;
    return node.group;
  }
  void link(Node& node) noexcept {
    node.next_by_number = std::exchange(by_number_[slot(mix(node.number))], &node);
    node.next_by_name = std::exchange(by_name_[slot(node.name_hash)], &node);
  }
  static void unlink(Node*& first, Node* Node::* next, const Node& node) noexcept {
    Node** at = &first;
    while (*at != &node) at = &((*at)->*next);
    *at = node.*next;
  }
  void grow() {
    by_number_.assign(std::max(2 * by_number_.size(), slots_min), nullptr);
    by_name_.assign(by_number_.size(), nullptr);
    for (const auto& node : nodes_) link(*node);
  }
  void forget(Node& node, Nodes& spares) {
    last_ = nullptr;
    unlink(by_number_[slot(mix(node.number))], &Node::next_by_number, node);
    unlink(by_name_[slot(node.name_hash)], &Node::next_by_name, node);
    nodes_.back()->index = node.index;
    std::swap(nodes_[node.index], nodes_.back());
    spares.push_back(std::move(nodes_.back()));
    nodes_.pop_back();
  }

  /// All cached groups, in no order.
  Nodes nodes_;
  /// The group that the current entry has used last, which a command asks for many times; may be null.
  Node* last_ = nullptr;
  /// The first node of each chain. Both have the same size: 0 or a power of two, and at least that of
  /// `nodes_`.
  std::vector<Node*> by_number_;
  std::vector<Node*> by_name_;
  /// The groups that the current entry has used, with their numbers.
  std::vector<std::pair<std::uint64_t, Node*>> touched_;
  /// The ascending numbers of the groups that it has created. Some may have been dropped since.
  std::vector<std::uint64_t> created_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
