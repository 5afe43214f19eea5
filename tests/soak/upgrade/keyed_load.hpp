#pragma once
// Publishes numbered messages to a topic, each twice and with a unique key, so that the peers keep storing
// what the fifth release was the first to store.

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

  /// Ends the load, and returns the number of messages. Throws if a publish has failed, or unless the plain
  /// subscriber has each message once and has counted each duplicate, and the other has the last of each key.
  std::uint64_t finish();

 private:
  std::uint64_t publish_until_stopped();

  Client client_;
  const Topic topic_;
  const Queue all_;
  const Queue latest_;
  std::mutex publishing_;
  std::atomic<bool> is_stopped_ = false;
  std::future<std::uint64_t> published_;
};

}  // namespace peerq::upgrade
