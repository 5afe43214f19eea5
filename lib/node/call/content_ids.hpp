#pragma once
// Content-based deduplication (S17).

#include "call/service.hpp"

namespace peerq::node {

/// Sets the deduplication ids that the sender left to the queue. The sender's thread has computed the
/// digests, unless its handle did not know yet that the queue needs them.
inline void identify_by_content(const Environment& environment, const QueueOptions& queue, Outgoing& sent) {
  sent.content_based = queue.content_based_deduplication;
  if (!sent.content_based) return;
  if (sent.digests.size() != sent.items.size()) {
    sent.digests.clear();
    for (const SharedBytes& payload : sent.payloads) {
      const auto view = environment.codec->read_message(payload);
      PEERQ_ASSERT(view.has_value());  // this codec made or checked it
      sent.digests.push_back(environment.digest->of(view->body));
    }
  }
  for (std::size_t i = 0; i < sent.items.size(); ++i) {
    engine::SendItem& item = sent.items[i];
    // An imported message brings its id if it held one (S96).
    if (queue.deduplication_mode != DeduplicationMode::window && !item.past.empty()) continue;
    if (engine::compared_id(queue, item).empty()) item.deduplication_id = sent.digests[i];
  }
}

}  // namespace peerq::node
