#include "api/open/directory_host.hpp"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <exception>
#include <utility>

#include "api/open/directory_server.hpp"
#include "os/listeners.hpp"
#include "os/threads.hpp"
#include "storage/disk/files.hpp"

namespace peerq::detail {

namespace {

/// How long an opener waits for a process that does not share the directory, such as a backup or a short
/// script.
constexpr auto exclusive_holder_wait = std::chrono::seconds(5);
/// How long an opener that may not host waits for a host. One may be just taking over.
constexpr auto other_user_wait = std::chrono::seconds(1);
constexpr auto failed_host_pause = std::chrono::seconds(1);
/// Even if the client has used up its deadline, the node gets this long to write what other processes sent.
constexpr auto host_close_time_min = std::chrono::seconds(1);
/// `Node::close` may take this much longer than its deadline.
constexpr auto host_close_margin = std::chrono::milliseconds(100);

/// Whether the descriptors suffice for both ends of a connection. A host that cannot even accept its own
/// client would stall everyone.
bool can_accept_own_client() {
  std::array<storage::Descriptor, 10> held;
  for (storage::Descriptor& descriptor : held) descriptor = storage::Descriptor(os::open_placeholder());
  return held.back().number() >= 0 && os::has_descriptor_for_client();
}

}  // namespace

/// The files decide, because a volume may belong to root and be writable for the application's group.
std::uint32_t owner_of(const std::string& directory) {
  struct stat status {};
  for (const char* file : {"/FORMAT", "/LOCK"}) {
    if (::stat((directory + file).c_str(), &status) == 0) return status.st_uid;
  }
  const bool is_free_to_use = errno != EACCES && ::geteuid() != 0;
  return !is_free_to_use && ::stat(directory.c_str(), &status) == 0 ? status.st_uid : ::geteuid();
}

/// Passes everything on to the application's observer, and wakes the thread when the node fails.
class DirectoryHost::NodeObserver final : public Observer {
 public:
  NodeObserver(std::shared_ptr<Observer> inner, std::shared_ptr<Wakeup> wakeup)
      : inner_(inner != nullptr ? std::move(inner) : std::make_shared<Observer>()),
        wakeup_(std::move(wakeup)) {}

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

void DirectoryHost::Wakeup::await() {
  std::unique_lock lock(mutex_);
  raised_.wait(lock, [this] { return is_raised_; });
  is_raised_ = false;
}

DirectoryHost::DirectoryHost(NodeOptions options) : options_(std::move(options)) {}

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
    wakeup_->await();
    {
      const std::lock_guard lock(mutex_);
      close_by = close_by_;
      if (is_stopping_) break;
    }
    try {
      node_ ? maybe_step_down() : try_hosting();
    } catch (const std::exception&) {
      // Memory is short. A client without a connection keeps waking this thread.
      node_.reset();
    }
  }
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
  closed_ = std::move(closed);
  has_closed_.notify_one();
}

void DirectoryHost::try_hosting() {
  using storage::DirectoryLock;
  const auto has_other_host = [this] {
    return DirectoryLock::sharing_of(options_.data_dir) != storage::Sharing::none ||
           DirectoryLock::is_claimed(options_.data_dir);
  };
  if (has_other_host()) return set_obstacle({});
  if (Clock::now() < next_attempt_at_) return;
  if (Error error = check_directory(); error.code != errc::ok)
    return set_obstacle(std::move(error), other_user_wait);
  NodeOptions options = options_;
  options.observer = observer_ = std::make_shared<NodeObserver>(options_.observer, wakeup_);
  options.executor = nullptr;  // other processes must not depend on how busy the application keeps it
  auto node = open_serving_node(options, storage::Sharing::client, [wakeup = wakeup_] { wakeup->raise(); });
  if (node.error() == errc::data_dir_locked)
    return set_obstacle(has_other_host() ? Error() : std::move(node).error(), exclusive_holder_wait);
  if (node && can_accept_own_client()) {
    node_ = std::move(*node);
    return set_obstacle({});
  }
  next_attempt_at_ = Clock::now() + failed_host_pause;
  set_obstacle(node ? os::shortage(EMFILE) : std::move(node).error());
}

Error DirectoryHost::check_directory() const {
  const std::string& directory = options_.data_dir;
  if (const std::uint32_t uid = owner_of(directory); uid != ::geteuid()) {
    return {errc::permission_denied,
            fmt::format("{} belongs to uid {}, so uid {} cannot open it; run as its owner", directory, uid,
                        ::geteuid())};
  }
  if (!may_create_ && !storage::path_exists(directory + "/FORMAT"))
    return {errc::data_dir_unsupported, directory + " was removed while it was in use"};
  return {};
}

/// A node that has claimed the directory logs in, and so causes this call.
void DirectoryHost::maybe_step_down() {
  PEERQ_ASSERT(node_.has_value());
  if (observer_->has_failed()) {
    next_attempt_at_ = Clock::now() + failed_host_pause;
  } else if (storage::DirectoryLock::is_claimed(options_.data_dir)) {
    (void)node_->close();  // whatever fails, the next host recovers from the log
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

Error DirectoryHost::failure(bool is_last_try) const {
  const std::lock_guard lock(mutex_);
  return is_last_try || Clock::now() >= obstacle_.final_at ? obstacle_.error : Error();
}

std::string DirectoryHost::describe_host() const {
  const std::string& directory = options_.data_dir;
  if (storage::DirectoryLock::sharing_of(directory) != storage::Sharing::none) {
    return fmt::format("the host of {} is process {}, which may be stopped, starting or overloaded",
                       directory, storage::DirectoryLock::last_holder(directory));
  }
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
  if (has_closed_.wait_until(lock, deadline + host_close_margin, [this] { return closed_.has_value(); }))
    return *closed_;
  return Error(errc::timeout,
               "the client is closed, but this process was just becoming the host; the "
               "directory stays locked until its recovery ends");
}

void DirectoryHost::stop() noexcept {
  if (!thread_.joinable()) return;
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  wakeup_->raise();
  thread_.join();
}

}  // namespace peerq::detail
