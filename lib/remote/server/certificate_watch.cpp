#include "remote/server/certificate_watch.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "call/meters.hpp"
#include "os/certificate_warning.hpp"

namespace peerq::remote {

void CertificateWatch::poll(Listeners listeners) {
  const SteadyTime now = environment_.clock->steady();
  if (until_ == WallTime::never() || now < check_at_) return;
  check_at_ = now + certificate_check_interval;
  check(listeners);
}

void CertificateWatch::check(Listeners listeners) {
  // Read the clock before the certificates. Some certificates are renewed when they are read, if they are
  // close enough to expiry to cause a warning. If the clock were read last, such a certificate could reach
  // the warning period between the two reads, and cause a warning instead of being renewed.
  const WallTime now = environment_.clock->wall();
  port::CertificateValidity first{.from = {}, .until = WallTime::never()};
  std::string_view address;
  for (const auto& listener : listeners) {
    const auto validity = listener->certificate_validity();
    if (!validity || validity->until >= first.until) continue;
    first = *validity;
    address = listener->address();
  }
  if (std::exchange(until_, first.until) != first.until) {
    log_at_ = first.until + (-os::certificate_warning_period(first.until - first.from));
    if (environment_.meters != nullptr) environment_.meters->set_certificate_expiry(this, until_);
  }
  if (until_ == WallTime::never()) return;
  if (now < log_at_) return;
  log_at_ = now + os::certificate_warning_interval;
  if (now < until_) log_at_ = std::min(log_at_, until_);
  environment_.observer->log(
      now < until_ ? LogLevel::warning : LogLevel::error,
      fmt::format(
          "{}: the TLS certificate, or one in its chain, {}; replace the files, which needs no restart, "
          "or change to a new credentials file",
          address, os::certificate_expiry_text(until_ - now)));
}

}  // namespace peerq::remote
