#include "remote/server/server_channel.hpp"

#include <fmt/format.h>

#include "call/meters.hpp"
#include "os/escapes.hpp"

namespace peerq::remote {

void ServerChannel::set_user(const std::string& user) {
  const std::lock_guard lock(user_mutex_);
  user_ = user;
}

void ServerChannel::refuse(Error error, RefusalKind kind) {
  const Stage before = stage_.exchange(Stage::ended);
  if (before == Stage::ended) return;
  log(before, error, kind);
  if (before != Stage::ready && error.code != errc::version_mismatch) error.detail.clear();
  send(port::Refusal{std::move(error)});
  connection_->close();
}

void ServerChannel::drop(const Error& why) {
  const Stage before = stage_.exchange(Stage::ended);
  if (before != Stage::ended) log(before, why);
  connection_->cancel();
}

void ServerChannel::on_end(const Error& why) {
  const Stage before = stage_.exchange(Stage::ended);
  if (before == Stage::ended || why.code == errc::closed) return;
  // A lost connection is normal after the login, and is not logged. A loss during the login is logged, unless
  // the client is on this machine. In that case no network fault can be the cause, so the client must simply
  // have closed.
  const bool is_local = before != Stage::connecting && connection_->peer().uid.has_value();
  if (why.code == errc::unreachable && (before == Stage::ready || is_local)) return;
  log(before, why);
}

/// Logs why a connection was refused or has ended. A client that has not logged in is told only an error
/// code, so the operator needs the reason in the server's log.
void ServerChannel::log(Stage stage, const Error& why, RefusalKind kind) {
  std::optional<LogLevel> level = LogLevel::warning;
  if (kind == RefusalKind::transient) level = context_->transient_refusals.note(why.detail, now());
  const auto& meters = service().environment().meters;
  if (level == LogLevel::warning && meters != nullptr) ++meters->refused_connections;
  if (!level || !context_->refusals.record("connection", now() - SteadyTime()).has_value()) return;

  constexpr std::size_t excerpt_bytes = 200;
  std::string line = "a client";
  // The remote address is known only once the connection is open. Before that, the address is part of the
  // error's text.
  if (stage != Stage::connecting && !connection_->peer().address.empty())
    line = "client " + os::escape_excerpt(connection_->peer().address, excerpt_bytes);
  std::unique_lock lock(user_mutex_);
  if (!user_.empty()) line += fmt::format(", user \"{}\"", os::escape_excerpt(user_, excerpt_bytes));
  lock.unlock();
  line += fmt::format(": {}", name_of(why.code));
  if (!why.detail.empty()) line += ": " + os::escape_excerpt(why.detail, excerpt_bytes);
  service().observer().log(*level, line);
}

}  // namespace peerq::remote
