#pragma once
// The last part of a certificate's life. A server warns during it, and the certificate of a credentials file
// is renewed when it begins.

#include <algorithm>
#include <chrono>
#include <string>

namespace peerq::os {

inline constexpr std::chrono::milliseconds certificate_warning_interval = std::chrono::days(1);

/// Tools commonly renew a certificate when a third of its lifetime is left, which must cause no warning.
inline std::chrono::milliseconds certificate_warning_period(std::chrono::milliseconds lifetime) {
  return std::min<std::chrono::milliseconds>(std::chrono::days(30), lifetime / 4);
}

/// Continues a sentence whose subject is a certificate.
inline std::string certificate_expiry_text(std::chrono::milliseconds left) {
  if (left <= std::chrono::milliseconds(0)) return "has expired, so new connections fail";
  const auto hours = std::chrono::ceil<std::chrono::hours>(left).count();
  if (hours <= 48) return "expires within " + std::to_string(hours) + " h";
  return "expires in " + std::to_string(hours / 24) + " days";
}

}  // namespace peerq::os
