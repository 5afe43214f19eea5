// The transports' conformance suite over TCP.
#include "peerq/transports/tcp.hpp"
#include "properties/conformance/transport_tests.hpp"
#include "support/raw_socket.hpp"

namespace peerq::conformance {
namespace {

class TcpSubject final : public testkit::TransportSubject {
 public:
  port::Transport& listening() override { return *listening_; }
  port::Transport& dialling() override { return *dialling_; }
  std::string address() override { return "tcp://127.0.0.1:0"; }
  std::unique_ptr<testkit::RawStream> connect_raw(const std::string& address) override {
    return std::make_unique<test::RawSocket>(address);
  }

 private:
  // Some cases have a side that only listens to the other.
  std::shared_ptr<port::Transport> listening_ = make_tcp_transport({.first_byte_time = {}});
  std::shared_ptr<port::Transport> dialling_ = make_tcp_transport();
};

const TransportTests tcp_tests("tcp", testkit::TransportNeeds::stream,
                               [] { return std::make_unique<TcpSubject>(); });

}  // namespace
}  // namespace peerq::conformance
