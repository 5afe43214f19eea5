#include "api/open/directory_server.hpp"

#include <sys/inotify.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <exception>
#include <filesystem>
#include <new>
#include <string_view>
#include <utility>

#include "adapters/security/receipt_sealer.hpp"
#include "adapters/security/system_entropy.hpp"
#include "adapters/storage/data_directory.hpp"
#include "adapters/wire/protocol.hpp"
#include "api/monitoring/monitor.hpp"
#include "api/node_state.hpp"
#include "api/open/authenticator.hpp"
#include "api/open/directory_host.hpp"
#include "api/open/identification.hpp"
#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"
#include "os/threads.hpp"
#include "peerq/transports/shm.hpp"
#include "remote/server/server.hpp"

namespace peerq::detail {

namespace {

/// A client repeats an unanswered call at the next host, so one that does not read is not worth a long wait.
constexpr auto unsent_answers_time = std::chrono::milliseconds(250);

/// A login without credentials has no use for a user name, so the name can carry this mark.
constexpr std::string_view yielding_login_name = "(yield_host)";

/// A listener warns when it stops accepting, and logs at a lower level when it resumes. The processes that
/// wait for it have no connection on which to learn the cause, so it becomes the notice of the lock.
class ListenerNotices final : public Observer {
 public:
  ListenerNotices(std::shared_ptr<Observer> inner, std::weak_ptr<storage::DirectoryLock> lock)
      : inner_(std::move(inner)), lock_(std::move(lock)) {}

  void log(LogLevel level, std::string_view line) noexcept override {
    inner_->log(level, line);
    try {
      if (const auto lock = lock_.lock()) lock->set_notice(level >= LogLevel::warning ? line : "");
    } catch (const std::bad_alloc&) {
      // The listener repeats its warning.
    }
  }

 private:
  const std::shared_ptr<Observer> inner_;
  const std::weak_ptr<storage::DirectoryLock> lock_;
};

class ReportingAuthenticator final : public remote::ClientAuthenticator {
 public:
  ReportingAuthenticator(std::shared_ptr<remote::ClientAuthenticator> inner, LoginCallback on_login)
      : inner_(std::move(inner)), on_login_(std::move(on_login)) {}

  void identify(const remote::Handshake& handshake, const port::Login& login,
                const port::PeerIdentity& client, Answer answer) override {
    inner_->identify(handshake, login, client, std::move(answer));
    if (on_login_) on_login_(login.user == yielding_login_name);
  }

 private:
  const std::shared_ptr<remote::ClientAuthenticator> inner_;
  const LoginCallback on_login_;
};

/// An immediate repair would make `rm -r` of the whole directory fail. The thread also begins with this
/// pause, so that a short command does not use inotify, which takes milliseconds to close.
constexpr std::chrono::milliseconds file_repair_delay{250};
constexpr std::chrono::milliseconds unwatched_check_interval{500};

}  // namespace

DirectoryWatch::DirectoryWatch(std::string directory, std::function<bool()> needs_repair,
                               std::function<void()> repair)
    : directory_(std::move(directory)),
      needs_repair_(std::move(needs_repair)),
      repair_(std::move(repair)),
      thread_(os::start_thread("peerq-watch", [this] { run(); })) {}

void DirectoryWatch::stop() noexcept {
  if (!thread_.joinable()) return;
  {
    const std::lock_guard lock(mutex_);
    is_stopped_ = true;
    // This causes an event, which ends `await_event`.
    if (subscription_ >= 0) ::inotify_rm_watch(events_.descriptor(), subscription_);
  }
  stopped_.notify_one();
  thread_.join();
}

void DirectoryWatch::run() {
  bool is_subscribed = true;
  bool is_damaged = false;
  while (pause(is_subscribed || is_damaged ? file_repair_delay : unwatched_check_interval)) {
    try {
      if (is_damaged) repair_();
      do {
        is_subscribed = subscribe();
        is_damaged = needs_repair_();
      } while (is_subscribed && !is_damaged && await_event());
    } catch (const std::exception&) {
      is_damaged = false;  // memory is short, so check again after the pause
    }
  }
}

bool DirectoryWatch::pause(std::chrono::milliseconds time) {
  std::unique_lock lock(mutex_);
  return !stopped_.wait_for(lock, time, [this] { return is_stopped_; });
}

/// Called before every wait, because the kernel ends the subscription when the directory is removed.
bool DirectoryWatch::subscribe() {
  const std::lock_guard lock(mutex_);
  if (is_stopped_ || !events_.open(0)) return false;
  // The directory gets no event when a folder above it is renamed.
  for (std::string above = storage::parent_of(directory_); above.size() > 1;
       above = storage::parent_of(above))
    ::inotify_add_watch(events_.descriptor(), above.c_str(), IN_MOVE_SELF | IN_MASK_ADD);
  subscription_ =
      ::inotify_add_watch(events_.descriptor(), directory_.c_str(), IN_DELETE | IN_MOVE | IN_MOVE_SELF);
  return subscription_ >= 0;
}

bool DirectoryWatch::await_event() const {
  std::array<char, 4096> ignored{};
  return ::read(events_.descriptor(), ignored.data(), ignored.size()) > 0;
}

std::shared_ptr<const remote::Identification> make_yielding_identification() {
  return identification_by_transport(yielding_login_name);
}

std::string socket_path(const std::string& directory) { return directory + "/SOCKET"; }

std::string socket_address(const std::string& directory) { return "shm://" + socket_path(directory); }

Result<std::shared_ptr<DirectoryServer>> DirectoryServer::start(const NodeState& node,
                                                                const std::string& directory,
                                                                HostCallbacks host) {
  const port::Identity& identity = *node.identity();
  auto started = std::make_shared<DirectoryServer>();
  started->clock_ = node.core().environment().clock;
  started->directory_ = directory;
  started->lock_ = storage::DirectoryLock::held_here(directory);
  started->monitor_ = node.monitor();
  started->observer_ = node.core().environment().observer;
  const std::uint32_t other_user = ::geteuid() == 0 ? owner_of(directory) : 0;
  started->transport_ = make_shm_transport({.allowed_uids = {other_user}});
  // The transport admits only the users who need no login.
  auto authenticator = make_client_authenticator(node.service(), /*insecure=*/true);
  const remote::HostedNode hosted{node.service(), security::make_receipt_sealer(identity.receipt_key)};
  started->server_ = std::make_shared<remote::Server>(remote::ServerConfig{
      .service = node.service(),
      .protocol = wire::make_protocol_codec(),
      .sealer = hosted.sealer,
      .entropy = security::make_system_entropy(),
      .authenticator =
          std::make_shared<ReportingAuthenticator>(std::move(authenticator), std::move(host.on_login)),
      .cluster = identity.cluster,
      .peer = identity.peer,
      .polls_connections = false});
  if (host.on_start) host.on_start(hosted);
  const auto listening = os::catch_shortage([server = started.get()] {
    const std::lock_guard guard(server->mutex_);
    server->watch_.emplace(
        server->directory_, [server] { return server->needs_repair(); }, [server] { server->repair(); });
    return server->listen();
  });
  if (listening) return started;
  if (listening.error() == errc::limit_exceeded) return listening.error();
  return Error(errc::not_supported, "the directory cannot be shared: " + listening.error().detail);
}

Result<void> DirectoryServer::listen() {
  server_->stop_listening();
  socket_.reset();
  // Only the holder of the lock listens here, so an existing socket is stale, even if it is another user's.
  const std::string path = socket_path(directory_);
  if (std::error_code ignored; std::filesystem::is_socket(path, ignored)) ::unlink(path.c_str());
  const auto notices = std::make_shared<ListenerNotices>(observer_, lock_);
  const auto listening = server_->listen(transport_, socket_address(directory_), notices);
  if (!listening) return listening.error();
  os::give_to_owner_of_parent(path);
  socket_ = storage::file_identity(path);
  return {};
}

bool DirectoryServer::has_socket() const {
  return socket_ && socket_ == storage::file_identity(socket_path(directory_));
}

/// Null if the directory has been moved, or is being removed. Nothing is created at its path then.
std::shared_ptr<storage::DirectoryLock> DirectoryServer::lock_if_in_place() const {
  const storage::DataDirectory files(directory_);
  if (!storage::path_exists(files.log_folder()) || !storage::path_exists(files.state_folder()))
    return nullptr;
  auto lock = lock_.lock();
  if (lock != storage::DirectoryLock::held_here(directory_)) return nullptr;
  return lock;
}

/// While the directory is not in place, no event would announce another one, so the watch keeps checking.
bool DirectoryServer::needs_repair() const {
  const std::lock_guard guard(mutex_);
  const auto lock = lock_if_in_place();
  return lock == nullptr || !lock->has_file() || !has_socket();
}

void DirectoryServer::repair() {
  if (monitor_->fail_if_directory_replaced()) return;
  const std::lock_guard guard(mutex_);
  const auto lock = lock_if_in_place();
  if (lock == nullptr) return;
  if (!lock->has_file()) report("LOCK", lock->restore_file(), lock_failure_);
  if (is_suspended_ || has_socket()) return;
  report("SOCKET", listen(), socket_failure_);
  if (storage::DirectoryLock::notice_of(directory_) != socket_failure_) lock->set_notice(socket_failure_);
}

void DirectoryServer::report(const std::string& file, const Result<void>& restored,
                             std::string& last_failure) {
  if (restored) {
    observer_->log(LogLevel::warning, directory_ + ": restored " + file + ", which was removed or replaced");
  } else if (restored.error().detail != last_failure) {
    observer_->log(LogLevel::error, restored.error().detail);
  }
  last_failure = restored.error().detail;
}

void DirectoryServer::suspend() {
  const std::lock_guard guard(mutex_);
  is_suspended_ = true;
  socket_.reset();
  server_->stop_listening();
  server_->disconnect_clients();
}

void DirectoryServer::resume() {
  const std::lock_guard guard(mutex_);
  is_suspended_ = false;
  if (lock_if_in_place() == nullptr) return;
  (void)listen();  // after a failure, `repair` tries again and reports the cause
}

/// `remote::Server::abandon` alone might refuse a client that is just connecting, which would fail its calls.
void DirectoryServer::close(std::chrono::nanoseconds time) noexcept {
  watch_->stop();
  try {
    server_->close(clock_->steady() + std::min<std::chrono::nanoseconds>(time, unsent_answers_time));
    server_->abandon();
  } catch (const std::bad_alloc&) {
    // The listener has stopped, and the connections end with the transport.
  }
}

void DirectoryServer::shut() noexcept {
  watch_.reset();
  transport_.reset();
  server_.reset();
}

}  // namespace peerq::detail
