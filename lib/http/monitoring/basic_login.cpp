#include "http/monitoring/basic_login.hpp"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <strings.h>

#include <algorithm>
#include <utility>

#include "http/encoding.hpp"
#include "os/net/tls_exit.hpp"

namespace peerq::http::monitoring {
namespace {

constexpr std::size_t verified_max = 256;
constexpr int waiting_checks_max = 8;
constexpr std::size_t digest_bytes = 32;

unsigned char* unsigned_data(std::string& text) { return reinterpret_cast<unsigned char*>(text.data()); }
const unsigned char* unsigned_view(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

/// Returns `name:password`, or an empty string if the header is not a valid Basic login.
std::string basic_credentials(std::string_view header) {
  constexpr std::string_view scheme = "Basic ";
  if (header.size() <= scheme.size() || ::strncasecmp(header.data(), scheme.data(), scheme.size()) != 0)
    return {};
  header.remove_prefix(std::min(header.find_first_not_of(' ', scheme.size()), header.size()));
  return base64_decode(header).value_or("");
}

}  // namespace

BasicLogin::BasicLogin(const Context& context) : context_(context), key_(digest_bytes, '\0') {
  const os::OpenSslUse openssl;
  if (!openssl || RAND_bytes(unsigned_data(key_), static_cast<int>(key_.size())) != 1) key_.clear();
}

void BasicLogin::check(const Request& request, Instant now, Answer answer) {
  if (context_.options.insecure) return answer(UserIdentity{.id = 0, .administrator = true});
  const std::string credentials = basic_credentials(request.header("authorization"));
  const std::size_t colon = credentials.find(':');
  if (colon == std::string::npos) return answer(errc::auth_required);
  std::string name = credentials.substr(0, colon);
  std::string password = credentials.substr(colon + 1);
  if (auto key = context_.node.find_access_key(name); key && equal_in_constant_time(key->secret, password))
    return answer(std::move(key->user));
  // A remembered password is throttled too, or it could be guessed at full speed.
  std::string attempt = LoginThrottle::key_of(request.client_address, name);
  if (!context_.logins->by_user_and_address.admit(attempt, now)) {
    return answer(Error(errc::limit_exceeded,
                        "too many failed logins of this user from this address; try again later"));
  }
  std::string digest = digest_of(credentials);
  if (auto user = find_verified(digest, now)) {
    context_.logins->by_user_and_address.refund(attempt);
    return answer(std::move(*user));
  }
  // The user's attempt stays counted, because this refusal shows that the password is not a remembered one.
  std::string address = request.client_address;
  if (!context_.logins->by_address.admit(address, now))
    return answer(Error(errc::limit_exceeded, "too many failed logins from this address; try again later"));
  if (waiting_checks_.fetch_add(1) >= waiting_checks_max) {
    --waiting_checks_;
    context_.logins->by_address.refund(address);
    context_.logins->by_user_and_address.refund(attempt);
    return answer(Error(errc::auth_busy, "too many password checks are waiting; try again"));
  }
  context_.password_workers.post([this, now, name = std::move(name), password = std::move(password),
                                  digest = std::move(digest), attempt = std::move(attempt),
                                  address = std::move(address), answer = std::move(answer)]() mutable {
    auto user = context_.node.check_password(name, password);
    --waiting_checks_;
    if (user) {
      context_.logins->by_user_and_address.refund(attempt);
      context_.logins->by_address.refund(address);
      remember(digest, *user, now);
    }
    answer(std::move(user));
  });
}

std::string BasicLogin::claimed_name(const Request& request) {
  const std::string credentials = basic_credentials(request.header("authorization"));
  const std::size_t colon = credentials.find(':');
  return colon != std::string::npos ? credentials.substr(0, colon) : std::string();
}

/// The user is looked up again, so that a removal or a new password applies at once.
std::optional<UserIdentity> BasicLogin::find_verified(const std::string& digest, Instant now) {
  std::unique_lock lock(mutex_);
  const auto found = verified_.find(digest);
  if (found == verified_.end() || found->second.until <= now) return std::nullopt;
  const Verified verified = found->second;
  lock.unlock();
  auto user = context_.node.find_user(verified.user);
  if (!user || user->password_version != verified.password_version) return std::nullopt;
  remember(digest, *user, now);
  return std::move(*user);
}

void BasicLogin::remember(const std::string& digest, const UserIdentity& user, Instant now) {
  const std::lock_guard lock(mutex_);
  std::erase_if(verified_, [now](const auto& entry) { return entry.second.until <= now; });
  if (!digest.empty() && (verified_.size() < verified_max || verified_.contains(digest)))
    verified_[digest] = {user.id, user.password_version, now + verified_time};
}

std::string BasicLogin::digest_of(std::string_view credentials) const {
  const os::OpenSslUse openssl;
  if (!openssl) return {};
  std::string digest(digest_bytes, '\0');
  const bool is_made = !key_.empty() && HMAC(EVP_sha256(), key_.data(), static_cast<int>(key_.size()),
                                             unsigned_view(credentials), credentials.size(),
                                             unsigned_data(digest), nullptr) != nullptr;
  return is_made ? digest : std::string();
}

}  // namespace peerq::http::monitoring
