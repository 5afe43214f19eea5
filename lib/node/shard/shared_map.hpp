#pragma once
// A copy-on-write map: copies share their memory and never affect each other. Copying the map takes constant
// time, and a change copies only one small bucket. A shard can therefore publish a large map after every
// change.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

namespace peerq::node {

/// `Key` must be an id type, with an integer field `value`.
/// **Thread** different copies may be used concurrently.
template <class Key, class Value>
class SharedMap {
 public:
  /// Returns the key's value, or null if there is none. The pointer is valid until this copy changes.
  const Value* find(Key key) const noexcept {
    const Node* node = root_.get();
    for (int level = 0; node != nullptr && level < levels; ++level)
      node = node->children[slot(key, level)].get();
    if (node == nullptr) return nullptr;
    const auto found = std::ranges::find(node->items, key, &Item::first);
    return found == node->items.end() ? nullptr : &found->second;
  }
  bool contains(Key key) const noexcept { return find(key) != nullptr; }
  std::size_t size() const noexcept { return size_; }
  /// Returns true if the two maps still share all their memory, which proves that they are equal.
  bool is_copy_of(const SharedMap& other) const noexcept { return root_ == other.root_; }
  /// Calls `visit` with each key, in no particular order.
  template <class Visit>
  void visit_keys(Visit visit) const {
    visit_below(root_.get(), visit);
  }

  void set(Key key, Value value) {
    bucket_without(key).emplace_back(key, std::move(value));
    ++size_;
  }
  void erase(Key key) {
    if (contains(key)) bucket_without(key);
  }

 private:
  using Item = std::pair<Key, Value>;
  /// The nodes of the last level have items, and all others have children.
  struct Node {
    std::vector<std::shared_ptr<const Node>> children;
    std::vector<Item> items;
  };
  /// Three levels with 16 children each give 4,096 buckets.
  static constexpr int levels = 3;
  static constexpr int bits = 4;

  static std::size_t slot(Key key, int level) noexcept {
    const std::uint64_t hash = key.value * 0x9e37'79b9'7f4a'7c15;
    return (hash << (level * bits)) >> (64 - bits);
  }

  template <class Visit>
  static void visit_below(const Node* node, Visit& visit) {
    if (node == nullptr) return;
    for (const auto& child : node->children) visit_below(child.get(), visit);
    for (const Item& item : node->items) visit(item.first);
  }

  /// Replaces the nodes on the path to the key's bucket by copies, removes the key from the copied bucket,
  /// and returns that bucket.
  std::vector<Item>& bucket_without(Key key) {
    std::shared_ptr<const Node>* link = &root_;
    for (int level = 0;; ++level) {
      const auto node = *link != nullptr ? std::make_shared<Node>(**link) : std::make_shared<Node>();
      *link = node;
      if (level == levels) {
        size_ -= std::erase_if(node->items, [key](const Item& item) { return item.first == key; });
        return node->items;
      }
      node->children.resize(std::size_t{1} << bits);
      link = &node->children[slot(key, level)];
    }
  }

  std::shared_ptr<const Node> root_;
  std::size_t size_ = 0;
};

}  // namespace peerq::node
