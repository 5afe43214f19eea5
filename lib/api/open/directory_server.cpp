#include "api/open/directory_server.hpp"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <new>
#include <utility>

#include "api/node_state.hpp"
#include "api/open/authenticator.hpp"
#include "peerq/transports/shm.hpp"
#include "remote/server/server.hpp"
#include "security/receipt_sealer.hpp"
#include "security/system_entropy.hpp"
#include "wire/protocol.hpp"

namespace peerq::detail {

namespace {

/// A client repeats an unanswered call at the next host, so one that does not read is not worth a long wait.
constexpr auto unsent_answers_time = std::chrono::milliseconds(250);

std::string socket_path(const std::string& directory) { return directory + "/SOCKET"; }

class ReportingAuthenticator final : public remote::ClientAuthenticator {
 public:
  ReportingAuthenticator(std::shared_ptr<remote::ClientAuthenticator> inner, std::function<void()> on_login)
      : inner_(std::move(inner)), on_login_(std::move(on_login)) {}

  void identify(const remote::Handshake& handshake, const port::Login& login,
                const port::PeerIdentity& client, Answer answer) override {
    inner_->identify(handshake, login, client, std::move(answer));
    if (on_login_) on_login_();
  }

 private:
  const std::shared_ptr<remote::ClientAuthenticator> inner_;
  const std::function<void()> on_login_;
};

}  // namespace

std::string socket_address(const std::string& directory) { return "shm://" + socket_path(directory); }

Result<std::shared_ptr<DirectoryServer>> DirectoryServer::start(const NodeState& node,
                                                                const std::string& directory,
                                                                std::function<void()> on_login) {
  const port::Identity& identity = *node.identity();
  auto started = std::make_shared<DirectoryServer>();
  started->clock_ = node.core().environment().clock;
  started->transport_ = make_shm_transport({.allowed_uids = {0}});
  // The transport admits only the users who need no login.
  auto authenticator = make_client_authenticator(node.service(), /*insecure=*/true);
  started->server_ = std::make_shared<remote::Server>(remote::ServerConfig{
      .service = node.service(),
      .protocol = wire::make_protocol_codec(),
      .sealer = security::make_receipt_sealer(identity.receipt_key),
      .entropy = security::make_system_entropy(),
      .authenticator =
          std::make_shared<ReportingAuthenticator>(std::move(authenticator), std::move(on_login)),
      .cluster = identity.cluster,
      .peer = identity.peer,
      .polls_connections = false});
  // Only the holder of the lock listens here, so an existing socket is stale, even if it is another user's.
  const std::string path = socket_path(directory);
  if (std::error_code ignored; std::filesystem::is_socket(path, ignored)) ::unlink(path.c_str());
  const auto listening = started->server_->listen(started->transport_, socket_address(directory));
  if (listening) return started;
  if (listening.error() == errc::limit_exceeded) return listening.error();
  return Error(errc::not_supported, "the directory cannot be shared: " + listening.error().detail);
}

/// `remote::Server::abandon` alone might refuse a client that is just connecting, which would fail its calls.
void DirectoryServer::close(std::chrono::nanoseconds time) noexcept {
  try {
    server_->close(clock_->steady() + std::min<std::chrono::nanoseconds>(time, unsent_answers_time));
    server_->abandon();
  } catch (const std::bad_alloc&) {
    // The listener has stopped, and the connections end with the transport.
  }
}

void DirectoryServer::shut() noexcept {
  transport_.reset();
  server_.reset();
}

}  // namespace peerq::detail
