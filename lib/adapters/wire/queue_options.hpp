#pragma once
// A queue's parameters inside an entry (`QueueOptions` in entry.capnp). Values are carried as they
// are: whether they make sense is the engine's to say, the same way on every peer.

#include <capnp/any.h>
#include <entry.capnp.h>

#include "adapters/wire/field_map.hpp"
#include "peerq/base/queue_options.hpp"

namespace peerq::wire {

void write_options(capnp::AnyPointer::Builder pointer, const QueueOptions& options);
/// Throws `Malformed` if the lists cannot be those of any queue.
void read_options(schema::QueueOptions::Reader from, const Reading& reading, QueueOptions& options);

/// Maps the field `options`. It must be the second pointer, as it is after `name`.
void map_options(auto io, auto& options) {
  if constexpr (io.reads) {
    read_options(io.from.getOptions(), io.reading, options);
  } else {
    write_options(capnp::toAny(io.to).getPointerSection()[1], options);
  }
}

/// The fields of a queue's configuration that an entry and an answer have in common.
template <class In, class Out>
void map_config(auto io, auto& config) {
  io.field(&In::getVersion, &Out::setVersion, config.version);
  io.field(&In::getDeadLetter, &Out::setDeadLetter, config.dead_letter);
  io.field(&In::getPaused, &Out::setPaused, config.paused);
  io.blob(&In::getName, &Out::initName, config.name);
  map_options(io, config.options);
}

template <ReaderOf<schema::ShardOptions> In, class Out>
void map_fields(auto io, auto& options) {
  io.field(&In::getSpreadByDefault, &Out::setSpreadByDefault, options.spread_by_default);
  io.field(&In::getReplicas, &Out::setReplicas, options.replicas);
  io.field(&In::getReplicasPerPeer, &Out::setReplicasPerPeer, options.replicas_per_peer);
}

}  // namespace peerq::wire
