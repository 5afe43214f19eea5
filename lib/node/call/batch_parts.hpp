#pragma once
// A batch that takes several log entries and is answered once.

#include <utility>
#include <vector>

#include "peerq/engine/commands/reply.hpp"

namespace peerq::node {

/// **Thread** the strand.
template <class Item>
class BatchParts {
 public:
  /// Whether a part of the batch is decided and the rest continues.
  bool any() const noexcept { return !asked_.empty(); }

  /// Records the replies, and leaves in `items` only those whose reply `is_open`.
  template <class IsOpen>
  void keep(std::vector<Item>& items, const std::vector<engine::ItemReply>& replies, IsOpen is_open) {
    if (asked_.empty()) {
      asked_ = items;
      decided_.resize(items.size());
      for (std::size_t i = 0; i < items.size(); ++i) open_.push_back(i);
    }
    std::vector<Item> left;
    std::vector<std::size_t> open;
    for (std::size_t i = 0; i < items.size(); ++i) {
      decided_[open_[i]] = replies[i];
      if (!is_open(replies[i])) continue;
      left.push_back(items[i]);
      open.push_back(open_[i]);
    }
    items = std::move(left);
    open_ = std::move(open);
  }

  /// Restores all items and assembles their reply. An error of the last part becomes that of its items.
  Error join(std::vector<Item>& items, engine::Reply& reply, Error error) {
    if (!any()) return error;
    for (std::size_t i = 0; i < open_.size(); ++i) {
      decided_[open_[i]] = error.code == errc::ok ? reply.items[i] : engine::ItemReply{.code = error.code};
    }
    items = std::exchange(asked_, {});
    reply.items = std::exchange(decided_, {});
    reply.code = errc::ok;
    return {};
  }

 private:
  std::vector<Item> asked_;
  std::vector<engine::ItemReply> decided_;
  /// For each remaining item, its index in `asked_`.
  std::vector<std::size_t> open_;
};

}  // namespace peerq::node
