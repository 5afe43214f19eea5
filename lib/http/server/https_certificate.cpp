#include "http/server/https_certificate.hpp"

#include <mutex>
#include <optional>
#include <utility>

#include "http/server/tls_profile.hpp"
#include "os/net/tls_validity.hpp"

namespace peerq::http::server {

namespace {

class HttpsCertificate final : public port::Listener {
 public:
  HttpsCertificate(std::string address, const TlsOptions& options)
      : address_(std::move(address)), tls_(options, https_profile()) {}

  const std::string& address() const noexcept override { return address_; }

  std::optional<port::CertificateValidity> certificate_validity() const override {
    const std::lock_guard lock(mutex_);
    const auto context = tls_.current();
    if (!context) return std::nullopt;
    return os::shortest_validity(context->get());
  }

 private:
  const std::string address_;
  mutable std::mutex mutex_;
  /// The listeners' context belongs to their thread. This one logs no reloads, because that one does.
  mutable os::TlsContext tls_;
};

}  // namespace

std::unique_ptr<port::Listener> make_https_certificate(std::string address, const TlsOptions& options) {
  return std::make_unique<HttpsCertificate>(std::move(address), options);
}

}  // namespace peerq::http::server
