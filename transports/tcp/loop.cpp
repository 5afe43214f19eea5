#include "loop.hpp"

#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <utility>

#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"
#include "os/threads.hpp"

namespace peerq::tcp {

Result<void> Loop::start() {
  os::reserve_standard_descriptors();
  try {
    const boost::asio::steady_timer timer(
        context_);  // the first I/O object makes Asio create its descriptors
  } catch (const boost::system::system_error& error) {
    return os::shortage(error.code().value());
  }
  return os::catch_shortage([this]() -> Result<void> {
    const std::lock_guard lock(mutex_);
    if (!is_stopping_) start_thread_once();
    return {};
  });
}

void Loop::start_thread_once() {
  if (!thread_.joinable())
    thread_ = os::start_thread("peerq-tcp", [self = shared_from_this()] { self->run(); });
}

void Loop::add(std::shared_ptr<Member> member) {
  const std::lock_guard lock(mutex_);
  if (is_stopping_) {
    // Accepted on the loop's thread while it stops.
    boost::asio::post(context_, [member] { member->end_with_loop(); });
  } else {
    start_thread_once();
  }
  const Member* const key = member.get();
  members_.emplace(key, std::move(member));
}

void Loop::remove(const Member* member) {
  decltype(members_)::node_type removed;  // destroyed without the lock
  const std::lock_guard lock(mutex_);
  removed = members_.extract(member);
}

void Loop::post_costly(Task task) {
  costly_tasks_.push_back(std::move(task));
  if (costly_tasks_.size() == 1) boost::asio::post(context_, [this] { run_next_costly(); });
}

// Asio polls the sockets before it runs a handler that another has posted.
void Loop::run_next_costly() {
  Task task = std::move(costly_tasks_.front());
  costly_tasks_.pop_front();
  if (!costly_tasks_.empty()) boost::asio::post(context_, [this] { run_next_costly(); });
  task();
}

void Loop::stop() {
  std::thread thread;
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
    thread = std::move(thread_);
  }
  if (!thread.joinable()) return;
  boost::asio::post(context_, [this] { end_members(); });
  if (runs_caller()) {
    thread.detach();
  } else {
    thread.join();
  }
}

void Loop::run() {
  runs_on_.store(std::this_thread::get_id());
  context_.run();
  runs_on_.store(std::thread::id());  // the system gives the id to another thread
}

// The thread ends when nothing is left to do, and without members nothing comes in any more.
void Loop::end_members() {
  decltype(members_) members;
  {
    const std::lock_guard lock(mutex_);
    members = members_;
  }
  for (const auto& [key, member] : members) member->end_with_loop();
  work_.reset();
}

}  // namespace peerq::tcp
