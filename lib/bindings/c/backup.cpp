// Backups, on the caller's thread or on one of their own.

#include <system_error>
#include <variant>

#include "bindings/c/calls.hpp"
#include "bindings/c/options.hpp"
#include "os/threads.hpp"

namespace peerq::c {

namespace {

/// It does not own the `OpenService`, so a thread that outlives its call does not keep the service open.
struct BackupJob {
  Result<BackupSummary> run() const {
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

/// **Errors** throws limit_exceeded.
std::thread start_backup_thread(BackupJob job, const SharedCall& call) {
  job.options.stop = call->stop_token();
  auto run = [job = std::move(job), answer = record_completion_of(call)] {
    answer(detail::unless_out_of_memory<BackupSummary>([&job] { return job.run(); }));
  };
  try {
    return os::start_thread("peerq-backup", std::move(run));
  } catch (const std::system_error& failure) {
    refuse(errc::limit_exceeded, "the thread of a backup cannot be started: " + failure.code().message());
  }
}

}  // namespace

}  // namespace peerq::c

using namespace peerq;
using namespace peerq::c;

int peerq_backup(peerq_service* service, const char* directory, const peerq_options* options,
                 peerq_record** summary, peerq_error** error) {
  return returning_record(summary, "summary", error,
                          [&] { return read_backup_job(*service_of(service), directory, options).run(); });
}

int peerq_backup_start(peerq_service* service, const char* directory, const peerq_options* options,
                       peerq_call** call, peerq_error** error) {
  return returning(call, "call", error, [&] {
    const SharedService& of = service_of(service);
    BackupJob job = read_backup_job(*of, directory, options);
    auto started = make_pollable_call(of, CallState::Kind::backup);
    started->thread = start_backup_thread(std::move(job), started->state);
    return started;
  });
}
