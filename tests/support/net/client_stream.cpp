#include "support/net/client_stream.hpp"
#include "remote/forwarding.hpp"

#include <algorithm>

#include "adapters/wire/codec.hpp"
#include "adapters/wire/protocol.hpp"
#include "peerq/port/framing.hpp"
#include "support/joined.hpp"

namespace peerq::test {

StreamBytes streamed(const port::ProtocolMessage& message) {
  static const auto codec = wire::make_protocol_codec();
  const SharedBytes frame = joined(codec->encode(message));
  const auto head = port::frame_head(frame.size());
  StreamBytes bytes(head.size() + frame.size() + port::padding_of(frame.size()));
  std::copy(frame.bytes().begin(), frame.bytes().end(), std::copy(head.begin(), head.end(), bytes.begin()));
  return bytes;
}

StreamBytes streamed_login() {
  StreamBytes bytes = streamed(port::Hello{.features = remote::feature_last_release, .cluster = {}});
  const StreamBytes login = streamed(port::Login());
  bytes.insert(bytes.end(), login.begin(), login.end());
  return bytes;
}

StreamBytes streamed_send(QueueId queue, std::string_view body) {
  static const auto codec = wire::make_codec();
  port::MessageParts parts;
  parts.body = as_bytes(body);
  const SharedBytes message = codec->make_message(parts);
  const engine::SendItem item{.payload = message.bytes(), .own = &message};
  port::Call call;
  call.number = 1;
  call.shard = data_shard;
  call.body = engine::Command{{}, engine::Send{.queue = queue, .items = {&item, 1}}};
  return streamed(call);
}

StreamBytes streamed_page(QueueId queue, std::uint64_t number) {
  port::Ask ask;
  ask.question = port::Question::page;
  ask.queue = ask.page.queue = queue;
  ask.page.max_messages = limits::page_max;
  port::Call call;
  call.number = number;
  call.shard = data_shard;
  call.body = ask;
  return streamed(call);
}

}  // namespace peerq::test
