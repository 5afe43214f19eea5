#include "node/shard/restart_horizon.hpp"

#include <string>

#include "peerq/engine/rows/layout.hpp"

namespace peerq::node {

SharedBytes CloseMark::encode() const {
  std::string body;
  engine::RowWriter writer(body);
  writer.field(catalog);
  writer.field(data);
  return SharedBytes::copy(as_bytes(body));
}

std::optional<CloseMark> CloseMark::decode(Bytes body) noexcept {
  CloseMark mark;
  engine::RowReader reader(body);
  reader.field(mark.catalog);
  reader.field(mark.data);
  return reader.ok() ? std::optional(mark) : std::nullopt;
}

}  // namespace peerq::node
