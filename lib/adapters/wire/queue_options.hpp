#pragma once
// A queue's parameters inside an entry (`QueueOptions` in entry.capnp). Values are carried as they
// are: whether they make sense is the engine's to say, the same way on every peer.

#include <capnp/any.h>
#include <entry.capnp.h>

#include <cstddef>

#include "peerq/base/queue_options.hpp"
#include "peerq/base/shard_options.hpp"

namespace peerq::wire {

void write_options_at(capnp::AnyPointer::Builder pointer, const QueueOptions& options);

/// Sets the field `options` of `owner`. It must be the second pointer, as it is after `name`.
template <class Owner>
  requires requires(Owner owner) { owner.initOptions(); }
void write_options(Owner owner, const QueueOptions& options) {
  write_options_at(capnp::toAny(owner).getPointerSection()[1], options);
}

/// False when the lists cannot be those of any queue.
[[nodiscard]] bool read_options(schema::QueueOptions::Reader from, QueueOptions& options);

void write_shard_options(schema::ShardOptions::Builder to, const ShardOptions& options);
ShardOptions read_shard_options(schema::ShardOptions::Reader from);

}  // namespace peerq::wire
