#include "names.hpp"

#include <fmt/format.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <exception>
#include <optional>
#include <utility>

#include "address.hpp"
#include "os/descriptors.hpp"
#include "os/threads.hpp"

namespace peerq::tcp {

namespace {

Result<std::vector<std::string>> ask_system(const std::string& name) {
  // Always this machine (RFC 6761, 6.3), though many a /etc/hosts knows only one of the two.
  if (name == "localhost") return std::vector<std::string>{"127.0.0.1", "::1"};
  os::reserve_standard_descriptors();
  boost::asio::io_context context;
  boost::system::error_code error;
  const auto found = boost::asio::ip::tcp::resolver(context).resolve(name, "", error);
  if (error) return Error(errc::unreachable, error.message());
  std::vector<std::string> addresses;
  for (const auto& entry : found) addresses.push_back(entry.endpoint().address().to_string());
  return addresses;
}

Result<Names::Addresses> ask(const LookUp& look_up, const std::string& name) {
  const auto found = look_up(name);
  if (!found)
    return Error(found.error().code, fmt::format("cannot resolve {}: {}", name, found.error().detail));
  Names::Addresses addresses;
  for (const std::string& text : *found) {
    const auto address = in_numbers(text);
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

Names::Names(LookUp look_up) : look_up_(look_up ? std::move(look_up) : ask_system) {}

void Names::find(const std::string& name, std::weak_ptr<const void> owner, Done done) {
  const auto now = std::chrono::steady_clock::now();
  {
    const std::lock_guard lock(mutex_);
    Pending& pending = pending_[name];
    std::erase_if(pending.waiters, [](const Waiter& waiter) { return waiter.owner.expired(); });
    pending.waiters.push_back({std::move(owner), std::move(done)});
    if (now < pending.retry_at || pending.look_ups == look_ups_per_name_max) return;
    ++pending.look_ups;
    pending.retry_at = now + std::chrono::seconds(pending.look_ups);
  }
  try {
    os::start_thread("peerq-names", [self = shared_from_this(), own = name] { self->resolve(own); }).detach();
  } catch (const std::exception& error) {
    for (Waiter& waiter : end_look_up(name)) {
      waiter.done(Error(errc::unreachable,
                        fmt::format("cannot resolve {}: cannot start a thread: {}", name, error.what())));
    }
  }
}

void Names::stop() {
  std::map<std::string, Pending> dropped;  // destroyed without the lock
  const std::lock_guard lock(mutex_);
  dropped.swap(pending_);
}

/// After an exception the waiters get no answer, and their dials time out.
void Names::resolve(const std::string& name) {
  std::optional<Result<Addresses>> found;
  try {
    found.emplace(ask(look_up_, name));
    for (Waiter& waiter : end_look_up(name)) waiter.done(*found);
  } catch (...) {
    if (!found.has_value()) end_look_up(name);
  }
}

/// Returns the waiters, which the caller answers.
std::vector<Names::Waiter> Names::end_look_up(const std::string& name) {
  const std::lock_guard lock(mutex_);
  const auto found = pending_.find(name);
  if (found == pending_.end()) return {};
  Pending& pending = found->second;
  auto waiters = std::exchange(pending.waiters, {});
  pending.retry_at = {};
  if (--pending.look_ups == 0) pending_.erase(found);
  return waiters;
}

}  // namespace peerq::tcp
