#pragma once
// Derives deduplication ids from the bodies of messages, for content-based deduplication (S17).

#include "node/call/service.hpp"

namespace peerq::node {

/// If the queue deduplicates by content and a message has no deduplication id, sets the id to the digest of
/// the message's body. Normally the sender's thread has already computed the digests. They are computed here
/// if the sender's queue handle did not know yet that the queue needs them.
inline void identify_by_content(const Environment& environment, const QueueOptions& queue, Outgoing& sent) {
  sent.content_based = queue.content_based_deduplication;
  if (!sent.content_based) return;
  if (sent.digests.size() != sent.items.size()) {
    sent.digests.clear();
    for (const SharedBytes& payload : sent.payloads) {
      const auto view = environment.codec->read_message(payload);
      PEERQ_ASSERT(view.has_value());  // this codec has encoded or validated the payload
      sent.digests.push_back(environment.digest->of(view->body));
    }
  }
  for (std::size_t i = 0; i < sent.items.size(); ++i) {
    engine::SendItem& item = sent.items[i];
    // In the modes `keep_first` and `keep_last`, an imported message keeps the deduplication id that it had
    // when it was exported. If it had none, it must not get one now (S96).
    if (queue.deduplication_mode != DeduplicationMode::window && !item.past.empty()) continue;
    if (engine::compared_id(queue, item).empty()) item.deduplication_id = sent.digests[i];
  }
}

}  // namespace peerq::node
