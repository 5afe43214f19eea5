#pragma once
// What the cluster page shows.

#include "http/dashboard/views.hpp"

namespace peerq::http::dashboard {

/// Answers the call `cluster`. Throws `BadResult`.
Json cluster_view(QueueService& service);

}  // namespace peerq::http::dashboard
