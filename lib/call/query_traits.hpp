#pragma once
// What a query declares about itself, so that rights and routing need no list of queries
// (docs/contributing/README.md, adding a query).

#include <cstdint>
#include <optional>
#include <string_view>

#include "peerq/base/rights.hpp"
#include "peerq/engine/commands/traits.hpp"

namespace peerq::node {

using engine::Callers;
using engine::Scope;

/// What a user needs in order to make a query. The node's owner and administrators may make every query.
struct QueryRight {
  enum class Kind : std::uint8_t { unset, none, user, any_on_queue, on_queue, administrator };

  static constexpr QueryRight none() noexcept { return {.kind = Kind::none}; }
  /// The user has not been removed. The code that answers must leave out what the user may not see.
  static constexpr QueryRight user() noexcept { return {.kind = Kind::user}; }
  static constexpr QueryRight any_on_queue() noexcept { return {.kind = Kind::any_on_queue}; }
  /// A refusal names `needed`, although `other` is enough too.
  static constexpr QueryRight on_queue(Right needed, std::optional<Right> other = {}) noexcept {
    return {.kind = Kind::on_queue, .right = needed, .alternative = other};
  }
  /// A refusal says "only an administrator can", followed by `what`.
  static constexpr QueryRight administrator(std::string_view what) noexcept {
    return {.kind = Kind::administrator, .action = what};
  }

  friend constexpr bool operator==(const QueryRight&, const QueryRight&) = default;

  Kind kind = Kind::unset;
  Right right = Right::manage;
  std::optional<Right> alternative = {};
  std::string_view action = {};
};

/// How the router answers a query for a spread queue from the queue's parts (routing/parts/queries.cpp).
enum class Merge : std::uint8_t {
  unset,
  none,         ///< The query is addressed to one part or shard, and never to a whole queue.
  all_parts,    ///< Every part must answer, and an overload of `merge_results` joins the results.
  first_found,  ///< Every part is asked for a message, and the one that has it gives the result.
  custom        ///< An overload of `route_to_parts` chooses the parts.
};

/// Each query has one as its static member `traits`. It must set `scope`, `callers` and `right`, and with the
/// scope `queue` also `merge`. The static methods return the traits of the usual kinds of query.
struct QueryTraits {
  /// A client reads the tables of a queue.
  static constexpr QueryTraits queue_read(Merge how, Right needed, std::optional<Right> other = {}) noexcept {
    const QueryRight rights = QueryRight::on_queue(needed, other);
    return QueryTraits{Scope::queue, Callers::clients, rights, how}.with(&QueryTraits::reads_tables);
  }
  static constexpr QueryTraits catalog_read(QueryRight needed) noexcept {
    return {.scope = Scope::catalog, .callers = Callers::clients, .right = needed, .reads_tables = true};
  }
  static constexpr QueryTraits for_administrators(Scope where, std::string_view what) noexcept {
    return {where, Callers::clients, QueryRight::administrator(what), Merge::none};
  }
  static constexpr QueryTraits for_monitor(QueryRight needed) noexcept {
    return {.scope = Scope::node, .callers = Callers::clients, .right = needed, .is_for_monitor = true};
  }
  /// A peer asks one part of a queue, or one shard.
  static constexpr QueryTraits for_peers(QueryRight needed) noexcept {
    return {Scope::queue, Callers::peers, needed, Merge::none};
  }
  constexpr QueryTraits waiting() const noexcept { return with(&QueryTraits::waits); }
  constexpr QueryTraits partial() const noexcept { return with(&QueryTraits::may_be_partial); }

  Scope scope = Scope::internal;
  Callers callers = Callers::none;
  QueryRight right = {};
  Merge merge = Merge::unset;
  /// The query waits for an event, so that a late answer is normal.
  bool waits = false;
  /// The query is answered at once from a shard's tables. With `stale_ok`, any peer answers it (S28).
  bool reads_tables = false;
  /// The result may leave out unavailable parts, if the caller accepts that (S85).
  bool may_be_partial = false;
  /// The peer that gets the query answers it without passing it to a shard (`Router::set_monitor_calls`).
  bool is_for_monitor = false;

 private:
  constexpr QueryTraits with(bool QueryTraits::* flag) const noexcept {
    QueryTraits traits = *this;
    traits.*flag = true;
    return traits;
  }
};

/// Returns whether the traits that have no default are set, and fit the scope.
constexpr bool is_complete(const QueryTraits& traits) noexcept {
  using Kind = QueryRight::Kind;
  if (traits.callers == Callers::none || traits.right.kind == Kind::unset) return false;
  if (traits.is_for_monitor && traits.scope != Scope::node) return false;
  switch (traits.scope) {
    case Scope::queue: return traits.merge != Merge::unset;
    case Scope::catalog: return true;
    case Scope::users:
    case Scope::node: return traits.right.kind != Kind::on_queue && traits.right.kind != Kind::any_on_queue;
    default: return false;
  }
}

template <class Query>
concept IsQuery = requires { typename Query::Result; } && is_complete(Query::traits);

template <IsQuery Query>
using ResultOf = typename Query::Result;

}  // namespace peerq::node
