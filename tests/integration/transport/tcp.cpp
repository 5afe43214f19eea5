// Behaviour specific to TCP: host names, multiple addresses, silent connections and file descriptors. The
// rest is in tests/properties/conformance/transport_tcp.cpp.
#include "peerq/transports/tcp.hpp"

#include <arpa/inet.h>
#include <linux/filter.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <ctime>
#include <future>
#include <semaphore>

#include "integration/support/confinement.hpp"
#include "integration/support/recorder.hpp"
#include "peerq/port/framing.hpp"
#include "support/eventually.hpp"
#include "support/raw_socket.hpp"

namespace peerq::test {

namespace {

using Catch::Matchers::ContainsSubstring;

/// From now on nothing reaches the socket, which therefore answers nothing and sees no acknowledgement.
void drop_all_input(const RawSocket& socket) {
  sock_filter drop{BPF_RET, 0, 0, 0};
  const sock_fprog everything{1, &drop};
  REQUIRE(::setsockopt(socket.handle(), SOL_SOCKET, SO_ATTACH_FILTER, &everything, sizeof everything) == 0);
}

std::uint32_t retransmissions_of(const RawSocket& socket) {
  tcp_info info{};
  socklen_t size = sizeof info;
  REQUIRE(::getsockopt(socket.handle(), IPPROTO_TCP, TCP_INFO, &info, &size) == 0);
  return info.tcpi_total_retrans;
}

using Found = Result<std::vector<std::string>>;

/// A port of one loopback address where the system answers nobody: its queue of connections is full.
class BlackHole {
 public:
  explicit BlackHole(const char* host, const std::string& port) {
    sockaddr_in at{};
    at.sin_family = AF_INET;
    ::inet_pton(AF_INET, host, &at.sin_addr);
    at.sin_port = ::htons(static_cast<std::uint16_t>(std::stoi(port)));
    REQUIRE(::bind(listening_, reinterpret_cast<const sockaddr*>(&at), sizeof at) == 0);
    REQUIRE(::listen(listening_, 0) == 0);
    // Not all get in: that is what fills it.
    for (const int filler : fillers_)
      static_cast<void>(::connect(filler, reinterpret_cast<const sockaddr*>(&at), sizeof at));
  }
  BlackHole(const BlackHole&) = delete;
  BlackHole& operator=(const BlackHole&) = delete;
  ~BlackHole() {
    for (const int filler : fillers_) ::close(filler);
    ::close(listening_);
  }

 private:
  static int make_socket() { return ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0); }

  const int listening_ = make_socket();
  const std::array<int, 4> fillers_{make_socket(), make_socket(), make_socket(), make_socket()};
};

std::string port_of(const std::string& address) { return address.substr(address.rfind(':') + 1); }

TcpOptions finding(const std::vector<std::string>& addresses) {
  return {.look_up = [addresses](const std::string&) { return Found(addresses); }};
}

/// Whether an attempt takes less than `limit`. A slow machine delays some attempts, and a fault delays all.
bool can_end_within(Milliseconds limit, const auto& attempt) {
  return eventually([&] { return time_of(attempt) < limit; }, wait_limit, 1s);
}

}  // namespace

TEST_CASE("an address that is none is refused with what one looks like") {
  const auto transport = make_tcp_transport();
  for (const char* const address :
       {"tcp://", "tcp://127.0.0.1", "tcp://127.0.0.1:", "tcp://127.0.0.1:65536", "tcp://:7400",
        "tcp://::1:7400", "tcp://127.0.0.1:7400/queue", "tcp://user@127.0.0.1:7400", "tcp://127.0.0.1:7400?a",
        "127.0.0.1:7400"}) {
    INFO(address);
    const auto listener = transport->listen(address, {}, [](const auto&) { return nullptr; });
    REQUIRE(listener.error() == errc::invalid_argument);
    CHECK_THAT(listener.error().detail, ContainsSubstring("tcp://host:port"));
    CHECK(dial(*transport, address).recorder->end() == errc::invalid_argument);
  }
  CHECK(!transport->listen("tcp://example.org:7400", {}, [](const auto&) { return nullptr; }));
}

TEST_CASE("a listener takes IPv4, IPv6 and localhost") {
  const auto transport = make_tcp_transport();
  for (const char* const address : {"tcp://127.0.0.1:0", "tcp://[::1]:0", "tcp://localhost:0"}) {
    INFO(address);
    RecordingHost host(*transport, address);
    CHECK(dial(*transport, host.address()).recorder->opens());
    CHECK(dial(*transport, "tcp://localhost:" + port_of(host.address())).recorder->opens());
  }
}

TEST_CASE("tcp:// listens for other machines only when that is called insecure") {
  const auto accept = [](const auto&) { return nullptr; };
  for (const char* const address : {"tcp://0.0.0.0:0", "tcp://[::]:0"}) {
    const auto refused = make_tcp_transport()->listen(address, {}, accept);
    REQUIRE(refused.error() == errc::config_insecure);
    CHECK_THAT(refused.error().detail, ContainsSubstring("use tls://"));
    CHECK(make_tcp_transport({.insecure = true})->listen(address, {}, accept));
  }
}

TEST_CASE("a connection that sends nothing is dropped") {
  const auto transport = make_tcp_transport({.first_byte_time = std::chrono::milliseconds(100)});
  RecordingHost host(*transport, "tcp://127.0.0.1:0");
  CHECK(dial(*transport, host.address()).recorder->end() == errc::closed);
  // On a slow machine a connection can be dropped before its first byte.
  const auto talker_stays = [&] {
    const auto talking = dial(*transport, host.address());
    if (!talking.recorder->opens() || !send_text(*talking.connection, "hello")) return false;
    std::this_thread::sleep_for(300ms);
    return !talking.recorder->has_ended();
  };
  CHECK(eventually(talker_stays, wait_limit, 1s));
}

TEST_CASE("a peer that vanished without a word is noticed") {
  const auto transport = make_tcp_transport({.keepalive_time = std::chrono::seconds(1)});
  RecordingHost host(*transport, "tcp://127.0.0.1:0");
  RawSocket peer(host.address());
  REQUIRE(peer.write(port::frame_head(8)));
  drop_all_input(peer);
  CHECK(time_of([&] { CHECK(host.accepted(0).recorder->end() == errc::timeout); }) <
        TcpOptions().keepalive_time);
}

TEST_CASE("S121 the retransmissions of a peer that receives nothing are no progress") {
  const auto transport = make_tcp_transport({.first_byte_time = {}});
  RecordingHost host(*transport, "tcp://127.0.0.1:0");
  RawSocket peer(host.address());
  const auto accepted = host.accepted(0);
  REQUIRE(accepted.recorder->opens());
  const auto received = [&] { return accepted.connection->progress().value().received_packets; };
  const std::uint64_t at_start = received();
  drop_all_input(peer);
  REQUIRE(peer.write(port::frame_head(8)));
  REQUIRE(eventually([&] { return received() != at_start; }));
  const std::uint64_t after_new_data = received();
  const std::uint32_t earlier = retransmissions_of(peer);
  REQUIRE(eventually([&] { return retransmissions_of(peer) >= earlier + 2; }));
  CHECK(received() == after_new_data);
}

TEST_CASE(
    "S121 bytes in the kernel's buffer are no progress, and a socket that is abandoned with them is reset") {
  const auto transport = make_tcp_transport({.first_byte_time = {}});
  RecordingHost host(*transport, "tcp://127.0.0.1:0");
  const RawSocket peer(host.address());
  const auto accepted = host.accepted(0);
  REQUIRE(accepted.recorder->opens());
  // The peer reads nothing, so the rest of this stays behind its full receive buffer.
  REQUIRE(send_text(*accepted.connection, std::string(std::size_t{16} * 1024 * 1024, 'x')));
  pollfd event{.fd = peer.handle(), .events = POLLIN, .revents = 0};
  REQUIRE(::poll(&event, 1, 20'000) == 1);
  const auto progress = accepted.connection->progress().value_or(port::ConnectionProgress());
  int arrived = 0;
  REQUIRE(::ioctl(peer.handle(), FIONREAD, &arrived) == 0);
  CHECK(progress.acknowledged_bytes <= static_cast<std::uint64_t>(arrived));
  CHECK(progress.pending_bytes > 0);
  accepted.connection->cancel();
  event.events = 0;
  REQUIRE(::poll(&event, 1, 20'000) == 1);
  CHECK((event.revents & POLLERR) != 0);
}

TEST_CASE("of several addresses the first that answers is used") {
  const auto listening = make_tcp_transport();
  RecordingHost host(*listening, "tcp://127.0.0.1:0");
  const std::string port = port_of(host.address());
  const std::string name = "tcp://several:" + port;
  const BlackHole silent("127.0.0.2", port);

  SECTION("a silent one holds up the next for a quarter of a second") {
    const auto dialling = make_tcp_transport(finding({"127.0.0.2", "127.0.0.1"}));
    const auto connect = [&] { REQUIRE(dial(*dialling, name).recorder->opens()); };
    CHECK(time_of(connect) >= 250ms);
    CHECK(can_end_within(900ms, connect));  // its first packet is repeated after 1 s
  }
  SECTION("one that refuses does not hold up the next") {
    const auto dialling = make_tcp_transport(finding({"127.0.0.3", "::1", "127.0.0.1"}));
    CHECK(can_end_within(250ms, [&] { REQUIRE(dial(*dialling, name).recorder->opens()); }));
  }
  SECTION("all are named when none answers") {
    host.stop();
    const auto dialling = make_tcp_transport(finding({"127.0.0.3", "127.0.0.1"}));
    const Error why = dial(*dialling, name).recorder->end();
    CHECK(why == errc::unreachable);
    CHECK_THAT(why.detail,
               ContainsSubstring(name + ": 127.0.0.3: Connection refused; 127.0.0.1: Connection refused"));
  }
  SECTION("the dial's time is for all of them") {
    const auto dialling = make_tcp_transport(finding({"127.0.0.2"}));
    Error why;
    CHECK(can_end_within(1s, [&] { why = dial(*dialling, name, {.timeout = 300ms}).recorder->end(); }));
    CHECK(why == errc::timeout);
    CHECK_THAT(why.detail, ContainsSubstring(name + ": no connection in time"));
  }
}

TEST_CASE("a slow look-up holds up nobody, not even the end of the transport") {
  auto asked = std::make_shared<std::counting_semaphore<>>(0);
  auto answer = std::make_shared<std::promise<void>>();
  auto transport =
      make_tcp_transport({.look_up = [=, answered = answer->get_future().share()](const std::string&) {
        asked->release();
        answered.wait();
        return Found(std::vector<std::string>{"127.0.0.1"});
      }});
  RecordingHost host(*transport, "tcp://127.0.0.1:0");
  const auto slow = dial(*transport, "tcp://slow:" + port_of(host.address()));
  asked->acquire();
  CHECK(dial(*transport, host.address()).recorder->opens());
  const auto late = dial(*transport, "tcp://slow:1", {.timeout = std::chrono::milliseconds(50)});
  CHECK_THAT(late.recorder->end().detail, ContainsSubstring("the host name was not resolved in time"));
  transport.reset();
  CHECK(slow.recorder->end() == errc::closed);
  answer->set_value();
}

TEST_CASE("accepting pauses while descriptors are used up", "[no_descriptors]") {
  const auto listening = make_tcp_transport({.first_byte_time = {}});
  RecordingHost host(*listening, "tcp://127.0.0.1:0");
  const auto first = dial(*listening, host.address());
  REQUIRE(first.recorder->opens());
  // Once it reads, the transport's thread is past its next try to accept, which holds a descriptor meanwhile.
  REQUIRE(send_text(*first.connection, "served"));
  REQUIRE(host.accepted(0).recorder->frame(0) == "served");

  // One descriptor is left, for the side that dials.
  const int next_free = ::dup(0);
  ::close(next_free);
  const rlim_t usual = set_soft_limit(RLIMIT_NOFILE, static_cast<rlim_t>(next_free) + 1);
  const RawSocket waiting(host.address());
  const auto processor_before = std::clock();
  std::this_thread::sleep_for(std::chrono::milliseconds(500));
  const auto processor_used = std::clock() - processor_before;
  const std::size_t accepted = host.accepted_count();
  set_soft_limit(RLIMIT_NOFILE, usual);

  CHECK(accepted == 1);
  CHECK(processor_used < CLOCKS_PER_SEC / 10);
  REQUIRE(send_text(*first.connection, "still served"));
  CHECK(host.accepted(0).recorder->frame(1) == "still served");
  CHECK(host.accepted(1).recorder->opens());
}

}  // namespace peerq::test
