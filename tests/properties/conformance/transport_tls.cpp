// The transports' conformance suite over TLS, with certificates on both sides.
#include "peerq/transports/tcp.hpp"
#include "properties/conformance/transport_tests.hpp"
#include "support/certificates.hpp"
#include "support/raw_socket.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::conformance {
namespace {

class TlsSubject final : public testkit::TransportSubject {
 public:
  port::Transport& listening() override { return *transport_; }
  std::string address() override { return "tls://127.0.0.1:0"; }
  /// Each costs two handshakes' worth of computing.
  std::size_t connects() const override { return 2'000; }
  std::unique_ptr<testkit::RawStream> connect_raw(const std::string& address) override {
    return std::make_unique<test::RawTls>(address);
  }

 private:
  std::shared_ptr<port::Transport> make() const {
    const auto files = authority_.issue("both");
    return make_tcp_transport({.tls = {files.certificate, files.key, authority_.file()},
                               .first_byte_time = {},
                               .handshake_time = {}});
  }

  test::TemporaryDirectory directory_;
  test::Authority authority_{directory_.path(), "authority"};
  std::shared_ptr<port::Transport> transport_ = make();
};

const TransportTests tls_tests("tls", testkit::TransportNeeds::stream,
                               [] { return std::make_unique<TlsSubject>(); });

}  // namespace
}  // namespace peerq::conformance
