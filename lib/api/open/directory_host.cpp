#include "api/open/directory_host.hpp"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <exception>
#include <utility>

#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/disk/files.hpp"
#include "api/open/directory_server.hpp"
#include "os/listeners.hpp"
#include "os/threads.hpp"

namespace peerq::detail {

namespace {

/// How long an opener waits for a process that does not share the directory, such as a backup or a short
/// script.
constexpr auto exclusive_holder_wait = std::chrono::seconds(5);
/// How long an opener that may not host waits for a host. One may be just taking over.
constexpr auto other_user_wait = std::chrono::seconds(1);
constexpr auto postponed_handover_interval = std::chrono::seconds(1);
constexpr auto failed_host_pause = std::chrono::seconds(1);
/// Even if the client has used up its deadline, the node gets this long to write what other processes sent.
constexpr auto host_close_time_min = std::chrono::seconds(1);
constexpr auto failed_client_close_time = std::chrono::seconds(10);
/// `Node::close` may take this much longer than its deadline.
constexpr auto host_close_margin = std::chrono::milliseconds(100);

/// Whether the descriptors suffice for both ends of a connection, the directory and its watch. A host that
/// cannot even accept its own client would stall everyone.
bool can_accept_own_client() {
  std::array<storage::Descriptor, 12> held;
  for (storage::Descriptor& descriptor : held) descriptor = storage::Descriptor(os::open_placeholder());
  return held.back().number() >= 0 && os::has_descriptor_for_client();
}

std::string describe_silent_host(const std::string& directory) {
  const int holder = storage::DirectoryLock::last_holder(directory);
  const std::string process = holder == 0 ? "an unknown process" : fmt::format("process {}", holder);
  const std::string host = fmt::format("the host of {} is {}", directory, process);
  if (const std::string notice = storage::DirectoryLock::notice_of(directory); !notice.empty())
    return host + ", which reports: " + notice;
  if (!storage::path_exists(socket_path(directory)))
    return host + ", but SOCKET is missing: the host is starting or closing, or the file was removed";
  return host + ", which may be stopped, starting or overloaded";
}

}  // namespace

/// The files decide, because a volume may belong to root and be writable for the application's group.
std::uint32_t owner_of(const std::string& directory) {
  struct stat status{};
  for (const char* file : {"/FORMAT", "/LOCK"}) {
    if (::stat((directory + file).c_str(), &status) == 0) return status.st_uid;
  }
  const bool is_free_to_use = errno != EACCES && ::geteuid() != 0;
  return !is_free_to_use && ::stat(directory.c_str(), &status) == 0 ? status.st_uid : ::geteuid();
}

/// What root creates is given to the owner of the directory, who must therefore own the other files too.
Error check_may_host(const std::string& directory) {
  const std::uint32_t file_owner = owner_of(directory);
  const std::uint32_t user = ::geteuid();
  if (file_owner == user) return {};
  if (user != 0) {
    return {errc::permission_denied,
            fmt::format("{0} belongs to uid {1}, so uid {2} cannot open it; run as its owner, or stop its "
                        "processes and run \"chown -R {2} {0}\"",
                        directory, file_owner, user)};
  }
  if (struct stat status{}; ::stat(directory.c_str(), &status) == 0 && status.st_uid == file_owner) return {};
  return {errc::permission_denied,
          fmt::format("the data in {0} belongs to uid {1}, but the directory itself does not, so root cannot "
                      "host it; run as that user, or run \"chown -R {1} {0}\"",
                      directory, file_owner)};
}

/// Passes everything on to the application's observer, and wakes the thread when the node or client fails.
class DirectoryHost::FailureObserver final : public Observer {
 public:
  FailureObserver(std::shared_ptr<Observer> inner, std::shared_ptr<Wakeup> wakeup)
      : inner_(std::move(inner)), wakeup_(std::move(wakeup)) {}

  void log(LogLevel level, std::string_view line) noexcept override { inner_->log(level, line); }
  void counter(std::string_view name, std::uint64_t by) noexcept override { inner_->counter(name, by); }
  void event(NodeEvent event, std::string_view subject, std::uint64_t count) noexcept override {
    inner_->event(event, subject, count);
    if (event != NodeEvent::node_failed) return;
    has_failed_ = true;
    wakeup_->raise();
  }

  bool has_failed() const noexcept { return has_failed_; }

 private:
  const std::shared_ptr<Observer> inner_;
  const std::shared_ptr<Wakeup> wakeup_;
  std::atomic<bool> has_failed_{false};
};

void DirectoryHost::Wakeup::raise() noexcept {
  const std::lock_guard lock(mutex_);
  is_raised_ = true;
  raised_.notify_one();
}

void DirectoryHost::Wakeup::await(std::optional<Clock::duration> time_max) {
  std::unique_lock lock(mutex_);
  const auto is_raised = [this] { return is_raised_; };
  if (time_max) {
    raised_.wait_for(lock, *time_max, is_raised);
  } else {
    raised_.wait(lock, is_raised);
  }
  is_raised_ = false;
}

/// Root yields in another user's directory, so that the node has its privileges no longer than necessary.
DirectoryHost::DirectoryHost(NodeOptions options)
    : options_(std::move(options)),
      yields_(options_.yield_host || owner_of(options_.data_dir) != ::geteuid()),
      client_observer_(std::make_shared<FailureObserver>(options_.observer, wakeup_)),
      succession_(options_.data_dir, yields_) {}

std::shared_ptr<Observer> DirectoryHost::client_observer() const { return client_observer_; }

Result<void> DirectoryHost::start() {
  try_hosting();
  if (Error error = failure(false); error.code != errc::ok) return error;
  return os::catch_shortage([this]() -> Result<void> {
    thread_ = os::start_thread("peerq-host", [this] { run(); });
    return {};
  });
}

void DirectoryHost::run() {
  std::optional<Clock::time_point> close_by;
  for (;;) {
    std::optional<Clock::duration> time_max;
    if (succession_.is_postponed()) time_max = postponed_handover_interval;
    wakeup_->await(time_max);
    {
      const std::lock_guard lock(mutex_);
      close_by = close_by_;
      if (is_stopping_) break;
    }
    if (client_observer_->has_failed()) {
      close_by = Clock::now() + failed_client_close_time;
      break;
    }
    try {
      if (node_) {
        maybe_step_down();
      } else {
        try_hosting();
      }
    } catch (const std::exception&) {
      // Memory is short. A client without a connection keeps waking this thread.
      direct_calls_.end();
      node_.reset();
      succession_.note_failure();
    }
  }
  succession_.withdraw();
  direct_calls_.end();
  Result<void> closed;
  try {
    if (node_ && close_by)
      closed =
          node_->close(std::max(std::chrono::ceil<Milliseconds>(*close_by - Clock::now()), Milliseconds(0)));
  } catch (const std::bad_alloc&) {
    closed = errc::node_failed;
  }
  node_.reset();
  const std::lock_guard lock(mutex_);
  joined_.reset();
  closed_ = std::move(closed);
  has_closed_.notify_one();
}

bool DirectoryHost::has_other_host() const {
  return storage::DirectoryLock::sharing_of(options_.data_dir) != storage::Sharing::none ||
         storage::DirectoryLock::is_claimed(options_.data_dir);
}

/// Another directory at the path may be a copy that is still being made, which a node would damage. The
/// client uses it only after a new open has given it a host.
Error DirectoryHost::check_same_directory() const {
  const std::string& directory = options_.data_dir;
  if (!storage::is_data_directory(directory))
    return {errc::data_dir_unsupported, directory + " was removed while it was in use"};
  const std::lock_guard lock(mutex_);
  if (!joined_ || !joined_->place.is_replaced()) return {};
  return {
      errc::data_dir_unsupported,
      directory + " was replaced by another directory while it was in use; open it again to use the new one"};
}

void DirectoryHost::try_hosting() {
  const std::string& directory = options_.data_dir;
  Error refusal = check_may_host(directory);
  // Whoever may not host, but can read the files, may still be admitted by a node that shares them.
  const bool may_connect =
      refusal.code == errc::ok || storage::read_short_file(directory + "/FORMAT").has_value();
  if (may_connect && has_other_host()) {
    succession_.note_other_host();
    return set_obstacle({});
  }
  if (Clock::now() < next_attempt_at_) return;
  if (refusal.code == errc::ok && !may_create_) refusal = check_same_directory();
  if (refusal.code != errc::ok) {
    succession_.note_failure();
    return set_obstacle(std::move(refusal), other_user_wait);
  }
  if (!succession_.should_defer()) open_node();
}

void DirectoryHost::open_node() {
  NodeOptions options = options_;
  options.observer = observer_ = std::make_shared<FailureObserver>(options_.observer, wakeup_);
  options.executor = nullptr;  // other processes must not depend on how busy the application keeps it
  options.stop = {};           // it is for `Client::open`, and must not prevent a later takeover
  wakeup_->has_ordinary_login = false;
  HostCallbacks callbacks;
  callbacks.on_start = [this](const remote::HostedNode& hosted) { direct_calls_.allow(hosted); };
  callbacks.on_login = [wakeup = wakeup_](bool client_yields) {
    if (!client_yields) wakeup->has_ordinary_login = true;
    wakeup->raise();
  };
  auto node = open_serving_node(options, storage::Sharing::client, std::move(callbacks));
  if (node.error() == errc::data_dir_locked) {
    succession_.note_other_host();
    return set_obstacle(has_other_host() ? Error() : std::move(node).error(), exclusive_holder_wait);
  }
  if (node) succession_.note_hosting();
  if (node && can_accept_own_client()) {
    node_ = std::move(*node);
    return set_obstacle({});
  }
  direct_calls_.end();
  succession_.note_failure();
  next_attempt_at_ = Clock::now() + failed_host_pause;
  set_obstacle(node ? os::shortage(EMFILE) : std::move(node).error());
}

/// A candidate, or a node that has claimed the directory, logs in and so causes this call.
void DirectoryHost::maybe_step_down() {
  PEERQ_ASSERT(node_.has_value());
  if (observer_->has_failed()) {
    direct_calls_.end();
    next_attempt_at_ = Clock::now() + failed_host_pause;
    succession_.note_failure();
  } else if (storage::DirectoryLock::is_claimed(options_.data_dir) ||
             succession_.begin_handover(*node_, direct_calls_, wakeup_->has_ordinary_login.exchange(false))) {
    direct_calls_.end();
    (void)node_->close();  // whatever fails, the next host recovers from the log
    succession_.withdraw();
  } else {
    return;
  }
  node_.reset();
}

void DirectoryHost::set_obstacle(Error error, Clock::duration grace) {
  const std::lock_guard lock(mutex_);
  if (error.code != obstacle_.error.code) obstacle_.final_at = Clock::now() + grace;
  obstacle_.error = std::move(error);
}

void DirectoryHost::on_login() {
  const std::lock_guard lock(mutex_);
  if (!is_stopping_) joined_.emplace(options_.data_dir);
}

Error DirectoryHost::failure(bool is_last_try) const {
  const std::lock_guard lock(mutex_);
  return is_last_try || Clock::now() >= obstacle_.final_at ? obstacle_.error : Error();
}

std::string DirectoryHost::describe_host() const {
  const std::string& directory = options_.data_dir;
  if (storage::DirectoryLock::sharing_of(directory) != storage::Sharing::none)
    return describe_silent_host(directory);
  if (Error error = failure(true); error.code != errc::ok) return std::move(error.detail);
  return "no process has taken over as the host of " + directory + " yet";
}

Error DirectoryHost::check(const node::Request& request) const {
  const auto* create = node::command_if<engine::CreateQueue>(request);
  if (create == nullptr || create->options.durability != Durability::memory || options_.allow_memory_queues)
    return {};
  return {errc::not_supported,
          "a memory queue would lose its messages whenever another process becomes the host of the "
          "directory; use another durability, or set allow_memory_queues"};
}

Result<void> DirectoryHost::close(std::chrono::nanoseconds time) {
  const auto deadline =
      Clock::now() + std::clamp<std::chrono::nanoseconds>(time, host_close_time_min, std::chrono::hours(24));
  std::unique_lock lock(mutex_);
  is_stopping_ = true;
  close_by_ = deadline;
  wakeup_->raise();
  // A completion handler has destroyed the client, on a thread that the node needs in order to close.
  if (direct_calls_.is_completing_here()) return {};
  if (has_closed_.wait_until(lock, deadline + host_close_margin, [this] { return closed_.has_value(); }))
    return *closed_;
  return Error(errc::timeout,
               "the client is closed, but this process was just becoming the host; the "
               "directory stays locked until its recovery ends");
}

void DirectoryHost::stop() noexcept {
  if (!thread_.joinable()) return direct_calls_.end();
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  wakeup_->raise();
  thread_.join();
}

}  // namespace peerq::detail
