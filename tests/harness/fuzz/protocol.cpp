#include "adapters/wire/protocol.hpp"
#include "api/monitoring/reports.hpp"
#include "harness/fuzz/fuzz.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/bridge_status.hpp"
#include "support/joined.hpp"

#include <string>
#include <vector>

namespace peerq::test {

namespace {

const port::ProtocolCodec& fuzzed_codec() {
  static const auto codec = wire::make_protocol_codec();
  return *codec;
}

template <class Report>
void check_report(Bytes bytes) {
  const auto report = peerq::detail::decode_report<Report>(bytes);
  if (!report) return;
  const std::string again = peerq::detail::encode_report(*report);
  PEERQ_ASSERT(peerq::detail::decode_report<Report>(as_bytes(again)).has_value());
}

void check_read(const Result<port::DecodedFrame>& decoded) {
  if (!decoded) {
    PEERQ_ASSERT(decoded.error() == errc::frame_invalid);
    return;
  }
  // Writing it touches everything that was read.
  const auto again = joined(fuzzed_codec().encode(*decoded->message));
  PEERQ_ASSERT(fuzzed_codec().make_decoder()->decode_from_peer(again).has_value());
}

}  // namespace

void fuzz_protocol(Bytes input) {
  const auto decoder = fuzzed_codec().make_decoder();
  const auto frame = SharedBytes::copy(input);
  static_cast<void>(decoder->decode_handshake(frame));
  check_read(decoder->decode(frame));
  // The frame decoder passes reports on unread.
  check_report<Metrics>(input);
  check_report<MetricsOptions>(input);
  check_report<Readiness>(input);
  check_report<BridgeStatus>(input);
  check_report<std::vector<BridgeStatus>>(input);
}

void fuzz_peers(Bytes input) {
  const auto decoder = fuzzed_codec().make_decoder();
  check_read(decoder->decode_from_peer(SharedBytes::copy(input)));
}

}  // namespace peerq::test
