#include "peerq/testkit/transport_conformance.hpp"

#include <array>

#include "peerq/port/framing.hpp"
#include "testkit/transport_cases.hpp"

namespace peerq::testkit {

namespace {

template <void (*body)(stage::Stage&)>
std::optional<std::string> run_case(const TransportFactory& make) {
  try {
    stage::Stage stage(make);
    body(stage);
    stage.finish();
    return std::nullopt;
  } catch (const stage::CaseFailed& failed) {
    return failed.text;
  }
}

constexpr auto connections = TransportNeeds::connections;
constexpr auto death = TransportNeeds::death;
constexpr auto stream = TransportNeeds::stream;

constexpr auto all_cases = std::to_array<TransportCase>({
    {"frames of any size and part count arrive intact", connections, run_case<stage::sizes_and_parts>},
    {"a dial fails without a listener", connections, run_case<stage::dial_without_listener>},
    {"a bad address is refused", connections, run_case<stage::bad_address>},
    {"the acceptor may refuse", connections, run_case<stage::refusal_by_the_acceptor>},
    {"two listeners cannot share an address", connections, run_case<stage::two_listeners>},
    {"destroying a listener frees its address", connections, run_case<stage::address_is_free_again>},
    {"a listener can be destroyed during dials", connections, run_case<stage::listener_goes_under_dials>},
    {"the connection limit is enforced", connections, run_case<stage::connections_at_once>},
    {"both sides report consistent identities", connections, run_case<stage::identity>},
    {"a pending dial can be cancelled", connections, run_case<stage::cancelled_dials>},
    {"frames sent before on_open arrive", connections, run_case<stage::sends_before_open>},
    {"frames of 1 byte and of 16 MiB arrive", connections, run_case<stage::huge_frames>},
    {"a frame above the limit ends the connection", connections, run_case<stage::frame_above_the_limit>},
    {"a raised limit applies to the next frame", connections, run_case<stage::raised_limit>},
    {"an empty frame is not sent", connections, run_case<stage::empty_frame>},
    {"each thread's frames stay ordered in both directions", connections,
     run_case<stage::order_of_many_threads>},
    {"a slow reader causes backpressure", connections, run_case<stage::slow_reader>},
    {"a paused reader gets no frames until it resumes", connections, run_case<stage::paused_reader>},
    {"exceeding the unsent limit ends the connection", connections, run_case<stage::slow_consumer>},
    {"close delivers what was sent before", connections, run_case<stage::close_delivers>},
    {"close under load loses nothing that was sent", connections, run_case<stage::close_under_load>},
    {"close completes without a reader", connections, run_case<stage::close_without_a_reader>},
    {"cancel under load ends both sides", connections, run_case<stage::cancel_under_load>},
    {"destroying the last pointer ends both sides", connections, run_case<stage::last_pointer>},
    {"handlers may use every function", connections, run_case<stage::everything_from_handlers>},
    {"destroying a transport ends its connections", connections, run_case<stage::transport_destroyed>},
    {"a side can reconnect after losing its connection", connections, run_case<stage::reconnecting>},
    {"thousands of connections leak nothing", connections, run_case<stage::many_connects>},
    {"a crash of the remote side is reported", death, run_case<stage::death_of_the_other_side>},
    {"a truncated frame is reported", stream, run_case<stage::death_inside_a_frame>},
    {"frames received byte by byte arrive intact", stream, run_case<stage::one_byte_at_a_time>},
    {"the stream is laid out as documented", stream, run_case<stage::layout_of_the_stream>},
    {"invalid data ends only its own connection", stream, run_case<stage::garbage>},
    {"an empty frame in the stream ends it", stream, run_case<stage::empty_frame_in_the_stream>},
    {"an oversized frame header allocates no memory", stream, run_case<stage::size_without_memory>},
});

}  // namespace

std::span<const TransportCase> transport_cases() noexcept { return all_cases; }

std::unique_ptr<RawStream> TransportSubject::connect_raw(const std::string&) { return nullptr; }

bool TransportSubject::send_and_die(const std::string& address, Bytes frame) {
  const auto raw = connect_raw(address);
  if (raw == nullptr) return false;
  static constexpr std::array<std::byte, port::frame_alignment> zeros{};
  raw->write(port::frame_head(frame.size()));
  raw->write(frame);
  raw->write(Bytes(zeros).first(port::padding_of(frame.size())));
  return true;
}

}  // namespace peerq::testkit
