// Backups. The node reports when all acknowledged writes are durable; the store's copier then copies the
// files.

#include "peerq/backup.hpp"

#include "api/admin/progress.hpp"
#include "api/node_state.hpp"
#include "peerq/node.hpp"
#include "storage/backup/directory_copier.hpp"

namespace peerq {

namespace {

Result<BackupSummary> copy(port::StoreCopier& copier, const std::string& to, const BackupOptions& options,
                           port::Look look) {
  const auto bytes = copier.copy(
      to, {.bytes_per_second = options.bytes_per_second, .check = options.check, .look = std::move(look)});
  if (!bytes) return bytes.error();
  return BackupSummary{.bytes = *bytes};
}

}  // namespace

Result<BackupSummary> backup(const std::string& from, const std::string& to, const BackupOptions& options) {
  auto copier = storage::make_external_copier(from);
  if (!copier) return std::move(copier).error();
  return copy(**copier, to, options, detail::progress_hook(options.progress, options.stop));
}

Result<BackupSummary> Node::backup(const std::string& directory, const BackupOptions& options) {
  const auto state = state_;
  const detail::NodeState::FileUse file_use(*state);
  auto request = std::make_shared<node::BackupRequest>();
  state->call(request, state->call_timeout());
  if (request->error == errc::outcome_unknown)
    return Error(errc::timeout, "the backup did not start: pending writes did not reach the disk in time");
  if (request->error.code != errc::ok) return request->error;
  if (request->copier == nullptr)
    return Error(errc::not_supported, "this kind of storage does not support backups");
  const auto copier = std::exchange(request->copier, nullptr);
  port::Look look = [&, report = detail::progress_hook(options.progress, options.stop)](auto so_far,
                                                                                        auto all) mutable {
    return state->ended() ? Result<void>(errc::closed) : report(so_far, all);
  };
  return copy(*copier, directory, options, std::move(look));
}

}  // namespace peerq
