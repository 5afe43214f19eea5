#include "resolver.hpp"

#include <dlfcn.h>
#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <optional>
#include <utility>

#include "address.hpp"
#include "os/descriptors.hpp"
#include "os/net/sockets.hpp"
#include "os/threads.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::tcp {

namespace {

/// From now on, `dlclose` does not unload the shared object that contains this code.
/// A look-up cannot be cancelled, so one that outlasts `stop_wait_max` is left running, although the
/// application may unload peerq next.
void keep_library_loaded() noexcept {
  static const char inside = 0;
  Dl_info object{};
  if (::dladdr(&inside, &object) == 0) return;
  // The handle is never closed. This fails for the main program, which is never unloaded.
  if (::dlopen(object.dli_fname, RTLD_LAZY | RTLD_NOLOAD) == nullptr) ::dlerror();
}

Result<std::vector<std::string>> system_look_up(const std::string& name) {
  // This name always means loopback (RFC 6761, 6.3), but /etc/hosts often lists only one of the addresses.
  if (name == "localhost") return std::vector<std::string>{"127.0.0.1", "::1"};
  os::reserve_standard_descriptors();
  boost::asio::io_context context;
  boost::system::error_code error;
  boost::asio::ip::basic_resolver<boost::asio::ip::tcp, os::LoopExecutor> resolver(context);
  const auto found = resolver.resolve(name, "", error);
  if (error) return Error(errc::unreachable, error.message());
  std::vector<std::string> addresses;
  for (const auto& entry : found) addresses.push_back(entry.endpoint().address().to_string());
  return addresses;
}

Result<Resolver::Addresses> look_up_addresses(const LookUp& look_up, const std::string& name) {
  const auto found = look_up(name);
  if (!found)
    return Error(found.error().code, fmt::format("cannot resolve {}: {}", name, found.error().detail));
  Resolver::Addresses addresses;
  for (const std::string& text : *found) {
    const auto address = parse_ip(text);
    if (!address)
      return Error(errc::unreachable,
                   fmt::format("cannot resolve {}: \"{}\" is not an IP address", name, text));
    addresses.push_back(*address);
  }
  if (addresses.empty())
    return Error(errc::unreachable, fmt::format("cannot resolve {}: it has no IP address", name));
  return addresses;
}

}  // namespace

Resolver::Resolver(LookUp look_up) : look_up_(look_up ? std::move(look_up) : system_look_up) {}

void Resolver::resolve(const std::string& name, std::weak_ptr<const void> owner, Done done) {
  join_finished_workers();
  const auto now = std::chrono::steady_clock::now();
  {
    const std::lock_guard lock(mutex_);
    if (is_stopped_) return;
    Pending& pending = pending_[name];
    std::erase_if(pending.waiters, [](const Waiter& waiter) { return waiter.owner.expired(); });
    pending.waiters.push_back({std::move(owner), std::move(done)});
    if (now < pending.retry_at || pending.look_ups == look_ups_per_name_max) return;
    ++pending.look_ups;
    pending.retry_at = now + std::chrono::seconds(pending.look_ups);
  }
  try {
    start_worker(name);
  } catch (const std::exception& error) {
    for (Waiter& waiter : end_look_up(name)) {
      waiter.done(Error(errc::unreachable,
                        fmt::format("cannot resolve {}: cannot start a thread: {}", name, error.what())));
    }
  }
}

void Resolver::stop() {
  std::map<std::string, Pending> dropped;  // destroyed without the lock
  std::unique_lock lock(mutex_);
  is_stopped_ = true;
  dropped.swap(pending_);
  // A callback may have released the transport, so the caller can be one of the workers.
  const auto is_awaited = [](const Worker& worker) {
    return !worker.is_finished && worker.thread.get_id() != std::this_thread::get_id();
  };
  worker_finished_.wait_for(lock, stop_wait_max, [&] { return std::ranges::none_of(workers_, is_awaited); });
  for (Worker& worker : workers_) {
    if (worker.is_finished || !worker.thread.joinable()) continue;
    keep_library_loaded();
    worker.thread.detach();
  }
  lock.unlock();
  join_finished_workers();
}

void Resolver::start_worker(const std::string& name) {
  std::list<Worker> started(1);
  Worker* const worker = &started.front();
  const std::lock_guard lock(mutex_);
  if (is_stopped_) return;
  worker->thread = os::start_thread("peerq-names", [self = shared_from_this(), own = name, worker] {
    self->run_look_up(own);
    const std::lock_guard finishing(self->mutex_);
    worker->is_finished = true;
    self->worker_finished_.notify_all();
  });
  workers_.splice(workers_.end(), started);
}

void Resolver::join_finished_workers() {
  const std::lock_guard lock(mutex_);
  for (Worker& worker : workers_) {
    if (worker.is_finished && worker.thread.joinable()) worker.thread.join();
  }
  std::erase_if(workers_, [](const Worker& worker) { return worker.is_finished; });
}

/// After an exception the waiters get no answer, and their dials time out.
void Resolver::run_look_up(const std::string& name) {
  std::optional<Result<Addresses>> found;
  try {
    found.emplace(look_up_addresses(look_up_, name));
    for (Waiter& waiter : end_look_up(name)) waiter.done(*found);
  } catch (...) {
    if (!found.has_value()) end_look_up(name);
  }
}

/// Returns the waiters, which the caller answers.
std::vector<Resolver::Waiter> Resolver::end_look_up(const std::string& name) {
  const std::lock_guard lock(mutex_);
  const auto found = pending_.find(name);
  if (found == pending_.end()) return {};
  Pending& pending = found->second;
  PEERQ_ASSERT(pending.look_ups > 0);
  auto waiters = std::exchange(pending.waiters, {});
  pending.retry_at = {};
  if (--pending.look_ups == 0) pending_.erase(found);
  return waiters;
}

}  // namespace peerq::tcp
