#include "names.hpp"

#include <fmt/format.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <exception>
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

void Names::find(const std::string& name, Done done) {
  std::unique_lock lock(mutex_);
  questions_.push_back({name, std::move(done)});
  if (threads_count_ == threads_max) return;
  ++threads_count_;
  try {
    os::start_thread("peerq-names", [self = shared_from_this()] { self->answer_questions(); }).detach();
  } catch (const std::exception& error) {
    if (--threads_count_ != 0) return;
    Question question = std::move(questions_.back());
    questions_.pop_back();
    lock.unlock();
    question.done(Error(errc::unreachable,
                        fmt::format("cannot resolve {}: cannot start a thread: {}", name, error.what())));
  }
}

void Names::stop() {
  std::list<Question> forgotten;  // destroyed without the lock
  const std::lock_guard lock(mutex_);
  forgotten.swap(questions_);
}

void Names::answer_questions() {
  std::unique_lock lock(mutex_);
  while (!questions_.empty()) {
    Question question = std::move(questions_.front());
    questions_.pop_front();
    lock.unlock();
    try {
      question.done(ask(look_up_, question.name));
    } catch (...) {
      // The question stays unanswered, and its dial times out.
    }
    question = {};
    lock.lock();
  }
  --threads_count_;
}

}  // namespace peerq::tcp
