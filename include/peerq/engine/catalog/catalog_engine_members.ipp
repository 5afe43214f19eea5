#pragma once
// CatalogEngine: the desired cluster membership.

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "peerq/engine/catalog/catalog_engine.hpp"
#include "peerq/engine/catalog/members.hpp"

namespace peerq::engine {
inline namespace v1 {

template <Tables T>
void CatalogEngine<T>::change_members(const ChangeMembers& command, Reply& reply) {
  const std::vector<MemberInfo> before = members();
  std::vector<MemberInfo> now = before;
  if (Error error = apply_change(command, now); error.code != errc::ok) return fail(reply, std::move(error));
  const auto row_in = [](const std::vector<MemberInfo>& in, const std::string& address) -> const MemberRow* {
    const auto matches = [&](const MemberInfo& member) { return member.address == address; };
    const auto found = std::find_if(in.begin(), in.end(), matches);
    return found == in.end() ? nullptr : &found->row;
  };
  for (const MemberInfo& member : before) {
    if (row_in(now, member.address) == nullptr) tables_->template erase<MemberRow>(TextKey{member.address});
  }
  for (const MemberInfo& member : now) {
    const MemberRow* const had = row_in(before, member.address);
    if (had == nullptr) {
      tables_->template insert<MemberRow>(TextKey{member.address}, member.row);
    } else if (*had != member.row) {
      tables_->template update<MemberRow>(TextKey{member.address}, member.row);
    }
  }
  effects_->members = true;
}

template <Tables T>
std::vector<MemberInfo> CatalogEngine<T>::members() const {
  std::vector<MemberInfo> out;
  const TextKey end{"\x7f"};
  TextKey from;
  while (auto found = tables_->template first<MemberRow>(from, end)) {
    from.text = found->key.text + '\0';
    out.push_back({std::move(found->key.text), found->row});
  }
  return out;
}

}  // namespace v1
}  // namespace peerq::engine
