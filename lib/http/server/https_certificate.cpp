#include "http/server/https_certificate.hpp"

#include <optional>
#include <utility>

#include "os/net/tls_validity.hpp"

namespace peerq::http::server {

namespace {

class HttpsCertificate final : public port::Listener {
 public:
  HttpsCertificate(std::string address, std::shared_ptr<os::TlsContext> tls)
      : address_(std::move(address)), tls_(std::move(tls)) {}

  const std::string& address() const noexcept override { return address_; }

  std::optional<port::CertificateValidity> certificate_validity() const override {
    const auto context = tls_->current();
    if (!context) return std::nullopt;
    return os::shortest_validity(context->get());
  }

 private:
  const std::string address_;
  const std::shared_ptr<os::TlsContext> tls_;
};

}  // namespace

std::unique_ptr<port::Listener> make_https_certificate(std::string address,
                                                       std::shared_ptr<os::TlsContext> tls) {
  return std::make_unique<HttpsCertificate>(std::move(address), std::move(tls));
}

}  // namespace peerq::http::server
