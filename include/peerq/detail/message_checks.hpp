#pragma once
// The checks that a send makes before it submits a message. They are not part of the stable API.
#include "peerq/base/header_begin.ipp"

#include "peerq/base/errc.hpp"
#include "peerq/base/export.hpp"
#include "peerq/message.hpp"
#include "peerq/queue.hpp"
#include "peerq/topic.hpp"

namespace peerq::detail {

/// Returns the error with which a send of this message alone would fail at once, or `ok`. **Thread** any.
PEERQ_API Error check_before_send(const Queue& queue, const Message& message);
PEERQ_API Error check_before_send(const Topic& topic, const Message& message);

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
