#pragma once
// Refuses a change that takes away a right on a topic to no effect, because its user can still read a
// subscriber (S103). The leader checks this before it logs the change, so that it holds for every client.

#include "call/request.hpp"
#include "node/shard/shard_status.hpp"

namespace peerq::node {

/// Returns whether the request may take away `receive` on a topic, and is to be checked.
bool takes_topic_rights(const Request& request) noexcept;

/// Checks a request for which `takes_topic_rights` holds. `view` must have all topics. **Errors** in_use.
Error check_no_readable_subscriber(const Request& request, const CatalogView& view,
                                   port::CatalogMachine& catalog);

}  // namespace peerq::node
