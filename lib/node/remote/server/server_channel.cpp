#include "remote/server/server_channel.hpp"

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
  const bool is_usual = why.code == errc::closed || (before == Stage::ready && why.code == errc::unreachable);
  if (before != Stage::ended && !is_usual) log(before, why);
}

/// The remote address is known only once the connection is open. Before that, the error names it.
void ServerChannel::log(Stage stage, const Error& why, RefusalKind kind) {
  std::unique_lock lock(user_mutex_);
  const std::string user = user_;
  lock.unlock();
  context_->refusals.record(stage == Stage::connecting ? "" : connection_->peer().address, user, why, kind);
}

}  // namespace peerq::remote
