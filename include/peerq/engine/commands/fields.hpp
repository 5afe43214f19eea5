#pragma once
// Visits the fields of a command. A command, and each struct inside one, declares its layout once, in
// `fields(self, visit)`. A struct that is also stored in a table has the `layout` of a row instead.
#include "peerq/base/header_begin.ipp"

#include <type_traits>

#include "peerq/base/ids.hpp"
#include "peerq/base/shard_options.hpp"
#include "peerq/base/spreading.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::engine {
inline namespace v1 {

namespace detail {

/// The type that has the `fields` of `T`. The structs of the API do not show theirs to users.
template <class T>
struct FieldList {
  using Type = T;
};
template <>
struct FieldList<MessageId> {
  using Type = FieldList;
  static void fields(auto& self, auto visit) { visit(self.incarnation, self.sequence); }
};
template <>
struct FieldList<SpreadOptions> {
  using Type = FieldList;
  static void fields(auto& self, auto visit) { visit(self.shards, self.deduplicate_by_group); }
};
template <>
struct FieldList<ShardOptions> {
  using Type = FieldList;
  static void fields(auto& self, auto visit) {
    visit(self.spread_by_default, self.replicas, self.replicas_per_peer);
  }
};

template <class T, class... Fields>
concept BeginsWithFields = requires(Fields... fields) { T{fields...}; };
template <class T, class... Fields>
concept HasFurtherField = requires(Fields... fields) { T{fields..., {}}; };

}  // namespace detail

template <class T>
concept HasFields = requires(T& value) { detail::FieldList<T>::Type::fields(value, nullptr); };

/// Such a struct owns its data.
template <class T>
concept HasRowLayout = requires(RowWriter& writer, T& row) { T::layout(writer, row); };

/// Calls `visit` with each field in turn. It does not compile if the layout lacks one.
template <class Struct, class Visit>
void for_each_field(Struct& value, Visit&& visit) {
  using T = std::remove_const_t<Struct>;
  detail::FieldList<T>::Type::fields(value, [&](auto&... fields) {
    static_assert(
        detail::BeginsWithFields<T, decltype(fields)...> && !detail::HasFurtherField<T, decltype(fields)...>,
        "`fields` must list every field of the struct, in the order of their declarations");
    (visit(fields), ...);
  });
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
