#pragma once
// Reads a list of queues, topics or users to its end. It is not part of the stable API.
#include "peerq/base/header_begin.ipp"

#include "peerq/queue_service.hpp"

namespace peerq::detail {

/// Calls `visit` with each item, from `options.after` on. `list` is such as `&QueueService::list_queues`.
template <class Page, class Options, class Visit>
Result<void> for_each_listed(QueueService& service, Result<Page> (QueueService::*list)(const Options&),
                             Options options, Visit visit) {
  for (;;) {
    const auto page = (service.*list)(options);
    if (!page || page->empty()) return page.error();
    for (const auto& item : *page) visit(item);
    options.after = page->back().name;
  }
}

template <class Visit>
Result<void> for_each_queue(QueueService& service, const ListQueuesOptions& options, Visit visit) {
  return for_each_listed(service, &QueueService::list_queues, options, visit);
}

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
