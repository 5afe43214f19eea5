#pragma once
// What client, server and peers say, with every field filled, and its comparison.

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "peerq/port/protocol.hpp"

namespace peerq::test {

const port::ProtocolCodec& protocol_codec();

struct ProtocolSample {
  /// Of its golden file; empty: it has none.
  std::string name;
  port::ProtocolMessage message;
};

/// Messages of every kind, always the same; with a `seed` drawn from it, some fields at their defaults.
class ProtocolSamples {
 public:
  explicit ProtocolSamples(std::uint64_t seed = 0);
  ~ProtocolSamples();
  ProtocolSamples(const ProtocolSamples&) = delete;
  ProtocolSamples& operator=(const ProtocolSamples&) = delete;

  const std::vector<ProtocolSample>& all() const noexcept { return all_; }

 private:
  struct Kept;

  void add_peers();

  std::vector<ProtocolSample> all_;
  std::unique_ptr<Kept> kept_;
};

bool same(const port::ProtocolMessage& a, const port::ProtocolMessage& b);

}  // namespace peerq::test
