#pragma once
// A cache of the recently used groups of one queue. Between entries it matches the tables, so any group may
// be dropped. During an entry, touched groups keep their address. The cache only saves lookups and never
// changes a result.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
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

/// **Thread** one at a time.
class GroupCache {
 public:
  GroupCache() = default;
  GroupCache(GroupCache&&) = default;
  GroupCache& operator=(GroupCache&&) = default;
  GroupCache(const GroupCache&) = delete;
  GroupCache& operator=(const GroupCache&) = delete;
  ~GroupCache() = default;

  /// Returns the cached group and marks it as touched, or returns null.
  GroupContext* find(std::uint64_t number) {
    const auto at = groups_.find(number);
    if (at == groups_.end()) return nullptr;
    touch(number, at->second);
    return &at->second;
  }
  /// Like `find`, without touching the group.
  const GroupContext* peek(std::uint64_t number) const {
    const auto at = groups_.find(number);
    return at == groups_.end() ? nullptr : &at->second;
  }
  /// The lowest cached group number at or above `number`.
  std::optional<std::uint64_t> first_from(std::uint64_t number) const {
    const auto at = groups_.lower_bound(number);
    return at == groups_.end() ? std::nullopt : std::optional(at->first);
  }
  /// The number of the group with this name, or 0 if it is not cached.
  std::uint64_t number_of(std::string_view name) const {
    const auto at = names_.find(name);
    return at == names_.end() ? 0 : at->second;
  }
  /// Adds and touches a group that is not cached. Its name must not change afterwards.
  GroupContext& add(std::uint64_t number, GroupRow row) {
    GroupContext& group = groups_[number];
    group.row = std::move(row);
    names_[group.row.name] = number;
    touch(number, group);
    return group;
  }
  void drop(std::uint64_t number) {
    const auto at = groups_.find(number);
    if (at->second.touched) std::erase(touched_, number);
    forget(at);
  }

  bool is_touched() const noexcept { return !touched_.empty(); }
  std::size_t size() const noexcept { return groups_.size(); }

  /// Calls `visit(number, group)` for each touched group in order of number, and clears the marks. A group is
  /// dropped if `visit` returns false.
  template <class Visit>
  void finish(Visit visit) {
    std::sort(touched_.begin(), touched_.end());
    for (const std::uint64_t number : touched_) {
      const auto at = groups_.find(number);
      at->second.touched = false;
      if (!visit(number, at->second)) forget(at);
    }
    touched_.clear();
  }
  /// Calls `visit(number, group)` for each touched group, in the order in which they were touched.
  template <class Visit>
  void for_each_touched(Visit visit) {
    for (const std::uint64_t number : touched_) visit(number, groups_.find(number)->second);
  }
  /// No group may be touched.
  void clear() noexcept {
    names_.clear();
    groups_.clear();
  }

 private:
  using Map = std::map<std::uint64_t, GroupContext>;

  void touch(std::uint64_t number, GroupContext& group) {
    if (group.touched) return;
    group.touched = true;
    touched_.push_back(number);
  }
  void forget(Map::iterator at) {
    names_.erase(at->second.row.name);
    groups_.erase(at);
  }

  Map groups_;
  /// The keys point into the rows in `groups_`.
  std::map<std::string_view, std::uint64_t> names_;
  std::vector<std::uint64_t> touched_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine
