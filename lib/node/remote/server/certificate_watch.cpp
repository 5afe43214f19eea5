#include "remote/server/certificate_watch.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <string_view>
#include <utility>

#include "call/meters.hpp"

namespace peerq::remote {
namespace {

constexpr Milliseconds certificate_log_interval = std::chrono::days(1);

/// Tools commonly renew a certificate when a third of its lifetime is left, which must cause no warning.
Milliseconds warning_period_of(const port::CertificateValidity& validity) {
  return std::min<Milliseconds>(std::chrono::days(30), (validity.until - validity.from) / 4);
}

std::string certificate_expiry_text(Milliseconds left) {
  if (left <= Milliseconds(0)) return "has expired, so new connections fail";
  const auto hours = std::chrono::ceil<std::chrono::hours>(left).count();
  if (hours <= 48) return fmt::format("expires within {} h", hours);
  return fmt::format("expires in {} days", hours / 24);
}

}  // namespace

void CertificateWatch::poll(Listeners listeners) {
  const SteadyTime now = environment_.clock->steady();
  if (until_ == WallTime::never() || now < check_at_) return;
  check_at_ = now + certificate_check_interval;
  check(listeners);
}

void CertificateWatch::check(Listeners listeners) {
  port::CertificateValidity first{.from = {}, .until = WallTime::never()};
  std::string_view address;
  for (const auto& listener : listeners) {
    const auto validity = listener->certificate_validity();
    if (!validity || validity->until >= first.until) continue;
    first = *validity;
    address = listener->address();
  }
  if (std::exchange(until_, first.until) != first.until) {
    log_at_ = first.until + (-warning_period_of(first));
    if (environment_.meters != nullptr) environment_.meters->set_certificate_expiry(this, until_);
  }
  if (until_ == WallTime::never()) return;
  const WallTime now = environment_.clock->wall();
  if (now < log_at_) return;
  log_at_ = now + certificate_log_interval;
  if (now < until_) log_at_ = std::min(log_at_, until_);
  environment_.observer->log(
      now < until_ ? LogLevel::warning : LogLevel::error,
      fmt::format(
          "{}: the TLS certificate, or one in its chain, {}; replace the files, which needs no restart",
          address, certificate_expiry_text(until_ - now)));
}

}  // namespace peerq::remote
