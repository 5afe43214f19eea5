#pragma once
// Derives deduplication ids from the content of messages, for content-based deduplication (S17).

#include <algorithm>
#include <array>
#include <string_view>

#include "call/service.hpp"

namespace peerq::node {

/// The digest of a message's group, subject and body. Stored ids fix the form without a group, and that
/// without either. SQS compares only bodies.
inline port::Digest::Value content_digest(const port::Digest& digest, const engine::SendItem& item,
                                          std::string_view subject, Bytes body) {
  const port::Digest::Value of_body = digest.of(body);
  if (item.sqs_rules || (subject.empty() && item.group_id.empty())) return of_body;
  // An empty subject keeps its place, so that a group is never taken for a subject of the same name.
  std::array<std::byte, 3 * sizeof(port::Digest::Value)> parts{};
  auto end = parts.begin();
  if (!item.group_id.empty()) end = std::ranges::copy(digest.of(item.group_id), end).out;
  end = std::ranges::copy(digest.of(as_bytes(subject)), end).out;
  end = std::ranges::copy(of_body, end).out;
  return digest.of(Bytes(parts.begin(), end));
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
