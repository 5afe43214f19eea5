// Backups, on the caller's thread or on one of their own.

#include <variant>

#include "bindings/c/calls.hpp"
#include "bindings/c/options.hpp"

namespace peerq::c {

namespace {

/// It does not own the `OpenService`, so a thread that outlives its call does not keep the service open.
struct BackupJob {
  Result<BackupSummary> operator()(std::stop_token stop = {}) {
    options.stop = std::move(stop);
    return std::visit([this](const auto& of) { return of->backup(directory, options); }, source);
  }

  NodeOrClient source;
  std::string directory;
  BackupOptions options = {};
};

BackupJob read_backup_job(const OpenService& service, const char* directory, const peerq_options* options) {
  BackupJob job{service.node_or_client(), std::string(text_argument(directory, "directory"))};
  OptionReader in(options);
  job.options.bytes_per_second = in.size("bytes_per_second", job.options.bytes_per_second);
  in.flag("check", job.options.check);
  in.finish("a backup");
  return job;
}

}  // namespace

}  // namespace peerq::c

using namespace peerq;
using namespace peerq::c;

int peerq_backup(peerq_service* service, const char* directory, const peerq_options* options,
                 peerq_record** summary, peerq_error** error) {
  return returning_record(summary, "summary", error,
                          [&] { return read_backup_job(*service_of(service), directory, options)(); });
}

int peerq_backup_start(peerq_service* service, const char* directory, const peerq_options* options,
                       peerq_call** call, peerq_error** error) {
  return returning(call, "call", error, [&] {
    const SharedService& of = service_of(service);
    return start_on_thread<BackupSummary>(of, CallState::Kind::backup, "peerq-backup", "a backup",
                                          read_backup_job(*of, directory, options));
  });
}
