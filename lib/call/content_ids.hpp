#pragma once
// Derives deduplication ids from the content of messages, for content-based deduplication (S17).

#include <algorithm>
#include <array>
#include <string_view>

#include "call/service.hpp"

namespace peerq::node {

/// The digest of a message's subject and body. Without a subject it is that of the body alone, as in stored
/// ids. The subject of an SQS message does not count, because SQS compares only bodies.
inline port::Digest::Value content_digest(const port::Digest& digest, const engine::SendItem& item,
                                          std::string_view subject, Bytes body) {
  const port::Digest::Value of_body = digest.of(body);
  if (subject.empty() || item.sqs_rules) return of_body;
  const port::Digest::Value of_subject = digest.of(as_bytes(subject));
  std::array<std::byte, 2 * sizeof(port::Digest::Value)> both{};
  std::ranges::copy(of_body, std::ranges::copy(of_subject, both.begin()).out);
  return digest.of(both);
}

/// If the queue deduplicates by content and a message has no deduplication id, sets the id to the digest of
/// its content. Normally the sender's thread has already computed the digests. They are computed here
/// if the sender's queue handle did not know yet that the queue needs them.
inline void identify_by_content(const Environment& environment, const QueueOptions& queue, Outgoing& sent) {
  sent.content_based = queue.content_based_deduplication;
  if (!sent.content_based) return;
  if (sent.digests.size() != sent.items.size()) {
    sent.digests.clear();
    for (std::size_t i = 0; i < sent.items.size(); ++i) {
      const auto view = environment.codec->read_message(sent.payloads[i]);
      PEERQ_ASSERT(view.has_value());  // this codec has encoded or validated the payload
      sent.digests.push_back(
          content_digest(*environment.digest, sent.items[i], port::subject_in(*view), view->body));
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
