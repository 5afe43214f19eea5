#pragma once
// The trials that measure how available a cluster stays, over TLS and under the blocking load.
//
// Each client has a stream to a shared FIFO queue (`shared`), one without keys to a spread queue (`keyless`),
// and a group in every part of a spread FIFO queue (`groups`). The rates *hold* if those of acknowledgements
// and deliveries stay within the bound of bounds.hpp. A trial prints the lowest ratios of each queue, as in
// `groups 0.98/0.95`. They need about one core; on a busier machine they measure the other programs.
// - two_shards_*: after 3 s the rates hold and no call fails, except in the groups on the two lost shards,
//   which must stop.
// - every_link_*: each link between two servers is cut in turn, and no call fails.
// - *_leader_disk: after 10 s the rates hold, no call fails, and the status shows the problem.
// - every_zone: each of three zones is unplugged and later killed.
// - grow_and_shrink: three servers grow to five, one loses its directory, all restart in turn and two leave
//   at once. No call fails.

#include <vector>

#include "trial.hpp"

namespace peerq::partition {

std::vector<Fault> availability_faults();

}  // namespace peerq::partition
