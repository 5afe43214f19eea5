#pragma once
// The sending side of an accepted connection, and the stage of its handshake.

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "remote/server/server_context.hpp"

namespace peerq::remote {

/// The components of a `ServerConnection` and their asynchronous completions share the channel. The channel
/// may therefore still be in use after the connection has ended, and sending then does nothing. **Thread**
/// any.
class ServerChannel {
 public:
  /// The stages in their order. `hello` and `login` name the frame that is expected next.
  enum class Stage : std::uint8_t { connecting, hello, login, authenticating, ready, ended };

  ServerChannel(std::shared_ptr<ServerContext> context, std::shared_ptr<port::Connection> connection) noexcept
      : context_(std::move(context)), connection_(std::move(connection)) {}

  ServerContext& context() const noexcept { return *context_; }
  const ServerConfig& config() const noexcept { return context_->config; }
  node::Service& service() const noexcept { return *context_->config.service; }
  SteadyTime now() const noexcept { return service().clock().steady(); }
  port::Connection& connection() const noexcept { return *connection_; }

  Stage stage() const noexcept { return stage_; }
  void set_stage(Stage stage) noexcept { stage_ = stage; }
  /// Changes the stage from `from` to `ready`. Returns false if the stage is no longer `from`, because the
  /// connection has ended meanwhile.
  bool become_ready(Stage from) noexcept { return stage_.compare_exchange_strong(from, Stage::ready); }
  /// Call it before the stage becomes `ready`. The login is constant from then on.
  void set_login(AcceptedLogin login) noexcept { login_ = std::move(login); }
  const AcceptedLogin& login() const noexcept { return login_; }
  /// Whether the client's password or key has been changed or removed. Once true, it stays true.
  bool has_login_ended() {
    if (!login_.has_secret()) return false;
    if (!has_login_ended_ && login_.has_ended(*service().permissions())) has_login_ended_ = true;
    return has_login_ended_;
  }
  /// Records the user name that the client has claimed, for the log.
  void set_user(const std::string& user);

  /// Sends a protocol message. A failure is not returned: it ends the connection, and `on_end` gets the
  /// error.
  void send(const port::ProtocolMessage& message) const {
    (void)connection_->send(config().protocol->encode(message));
  }
  /// These two methods end the connection like the methods of `port::Connection` with the same names.
  void close() const { connection_->close(); }
  void cancel() const { connection_->cancel(); }
  /// Logs the error, sends it to the client, and closes the connection. Before the login the client gets only
  /// the error's code, except for a version mismatch, whose detail is harmless.
  void refuse(Error error, RefusalKind kind = RefusalKind::fault);
  /// Logs the error and cancels the connection. Use this instead of `refuse` if the client would not read a
  /// refusal.
  void drop(const Error& why);
  /// Logs the reason for the connection's end if it is unusual and nothing was logged before.
  void on_end(const Error& why);

 private:
  void log(Stage stage, const Error& why, RefusalKind kind = RefusalKind::fault);

  const std::shared_ptr<ServerContext> context_;
  const std::shared_ptr<port::Connection> connection_;
  std::atomic<Stage> stage_{Stage::connecting};
  AcceptedLogin login_;
  std::atomic<bool> has_login_ended_{false};
  std::mutex user_mutex_;
  std::string user_;
};

}  // namespace peerq::remote
