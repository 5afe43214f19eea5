#pragma once
// Publishes numbered messages with unique keys to a topic, and sends each twice to a queue that drops
// duplicates. So the peers keep storing what the fifth release was the first to store.

#include <atomic>
#include <cstdint>
#include <future>
#include <mutex>

#include "peerq/client.hpp"

namespace peerq::upgrade {

class KeyedLoad {
 public:
  explicit KeyedLoad(Client client);
  KeyedLoad(const KeyedLoad&) = delete;
  KeyedLoad& operator=(const KeyedLoad&) = delete;
  ~KeyedLoad() { is_stopped_ = true; }

  /// Nothing is published while the result exists.
  std::unique_lock<std::mutex> pause() { return std::unique_lock(publishing_); }

  /// Ends the load, and returns the number of messages. Throws if a call has failed, or a queue has other
  /// messages or another count of duplicates than it should.
  std::uint64_t finish();

 private:
  std::uint64_t publish_until_stopped();

  Client client_;
  const Topic topic_;
  const Queue all_;
  const Queue latest_;
  const Queue repeated_;
  std::mutex publishing_;
  std::atomic<bool> is_stopped_ = false;
  std::future<std::uint64_t> published_;
};

}  // namespace peerq::upgrade
