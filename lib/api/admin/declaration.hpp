#pragma once
// Applies a declaration to the options of a queue.

#include "peerq/queue_declaration.hpp"

namespace peerq::detail {

/// Returns `options` with the values that `named` gives.
QueueOptions with_declared(QueueOptions options, const QueueDeclaration& named);

}  // namespace peerq::detail
