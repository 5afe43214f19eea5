#include "benchmarks/peers/traffic.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>

#include "benchmarks/support/session.hpp"
#include "benchmarks/support/varied.hpp"

namespace peerq::bench::peers {

std::string random_body(std::size_t size) {
  std::string body(size, '\0');
  for (std::size_t i = 0; i < size; ++i) body[i] = static_cast<char>(mixed(i));
  return body;
}

void Traffic::Tally::add(std::uint64_t number) noexcept {
  ++count;
  digest += mixed(number);
}

Traffic::Traffic(std::size_t body_bytes, double seconds, std::uint64_t max_messages)
    : body_(random_body(body_bytes)),
      deadline_(begin_ + std::chrono::duration_cast<Clock::duration>(std::chrono::duration<double>(seconds))),
      max_messages_(max_messages) {}

std::string_view Traffic::next_body() {
  const std::uint64_t number = sent_.count;
  std::memcpy(body_.data(), &number, sizeof number);
  sent_.add(number);
  return body_;
}

void Traffic::finish_sending() {
  last_send_ = Clock::now();
  all_sent_ = true;
}

bool Traffic::receiving() {
  if (failed_) return false;
  if (!all_sent_) return true;
  if (received_.count >= sent_.count) return false;
  {
    const std::lock_guard lock(mutex_);
    if (Clock::now() < std::max(last_send_, last_delete_) + stall_limit) return true;
  }
  fail(fmt::format("only {} of {} messages arrived", received_.count, sent_.count));
  return false;
}

void Traffic::count_received(std::string_view body) {
  if (body.size() != body_.size()) {
    return fail(fmt::format("received a body of {} bytes instead of {}", body.size(), body_.size()));
  }
  std::uint64_t number = 0;
  std::memcpy(&number, body.data(), sizeof number);
  received_.add(number);
  run_job(job_);
}

void Traffic::count_deleted(std::size_t messages) {
  if (messages == 0) return;
  const std::lock_guard lock(mutex_);
  deleted_ += messages;
  last_delete_ = Clock::now();
}

void Traffic::fail(const std::string& reason) {
  const std::lock_guard lock(mutex_);
  if (!failed_) failure_ = reason;
  failed_ = true;
}

double Traffic::rate_until(Clock::time_point end) const {
  if (failed_) throw CannotMeasure(failure_);
  if (sent_.count == 0) throw CannotMeasure("the run ended before its first send");
  return static_cast<double>(sent_.count) / std::chrono::duration<double>(end - begin_).count();
}

double Traffic::send_rate() const { return rate_until(last_send_); }

double Traffic::lifecycle_rate() const {
  const double rate = rate_until(std::max(last_send_, last_delete_));
  if (received_ != sent_ || deleted_ != sent_.count) {
    throw CannotMeasure(fmt::format("messages were lost or duplicated: {} sent, {} received, {} deleted",
                                    sent_.count, received_.count, deleted_));
  }
  return rate;
}

}  // namespace peerq::bench::peers
