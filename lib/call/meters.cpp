#include "call/meters.hpp"

#include <algorithm>

#include "call/request.hpp"

namespace peerq::node {
namespace {

std::int64_t whole_microseconds(std::chrono::nanoseconds duration) noexcept {
  return std::max<std::int64_t>(duration.count(), 0) / 1'000;
}

/// Adds `count` to the shared counter, and resets `count` to 0.
void flush_count(std::uint64_t& count, std::atomic<std::uint64_t>& counter) noexcept {
  if (count != 0) counter.fetch_add(std::exchange(count, 0), std::memory_order_relaxed);
}

/// Adds up the counts of consecutive requests of one user, so that the shared counters are updated only once.
class UsageTally {
 public:
  explicit UsageTally(SteadyTime now) noexcept : now_(now) {}

  void add(const Request& request) noexcept {
    if (request.meter != meter_) {
      flush();
      meter_ = request.meter;
    }
    requests_ += request.calls;
    if (const auto* send = request.as<SendRequest>()) {
      add_send(*send);
    } else if (const auto* transact = request.as<TransactRequest>()) {
      for (const auto& part : transact->parts) bytes_in_ += part.sends.payload_bytes;
    } else if (request.kind == Kind::receive && request.error.code == errc::ok) {
      for (const auto& grant : request.reply.grants) bytes_out_ += grant.payload.bytes.size();
    } else if (const auto* command = request.as<CommandRequest>(); command != nullptr && command->audit) {
      command->audit(*command);
    }
  }

  void flush() noexcept {
    if (meter_ == nullptr) return;
    flush_count(requests_, meter_->requests);
    flush_count(bytes_in_, meter_->bytes_in);
    flush_count(bytes_out_, meter_->bytes_out);
    flush_count(sends_in_bucket_, meter_->meters.send_latency.buckets[bucket_]);
    flush_count(latency_us_, meter_->meters.send_latency.sum_us);
  }

 private:
  void add_send(const SendRequest& send) noexcept {
    Meters& meters = meter_->meters;
    bytes_in_ += send.payload_bytes;
    if (send.error.code != errc::ok) {
      meters.failed_sends.fetch_add(send.calls, std::memory_order_relaxed);
      return;
    }
    if (now_ == SteadyTime()) now_ = meters.now();
    const std::int64_t us = whole_microseconds(now_ - send.arrived_at);
    if (const std::size_t bucket = LatencyMeter::bucket_of(us); bucket != bucket_) {
      flush_count(sends_in_bucket_, meters.send_latency.buckets[bucket_]);
      bucket_ = bucket;
    }
    sends_in_bucket_ += send.calls;
    latency_us_ += send.calls * static_cast<std::uint64_t>(us);
  }

  SteadyTime now_;
  UserMeter* meter_ = nullptr;
  std::uint64_t requests_ = 0;
  std::uint64_t bytes_in_ = 0;
  std::uint64_t bytes_out_ = 0;
  /// The latency bucket of the last send. The sends of one commit mostly fall into the same bucket.
  std::size_t bucket_ = 0;
  std::uint64_t sends_in_bucket_ = 0;
  std::uint64_t latency_us_ = 0;
};

}  // namespace

void LatencyMeter::observe(std::chrono::nanoseconds duration) noexcept {
  const std::int64_t us = whole_microseconds(duration);
  buckets[bucket_of(us)].fetch_add(1, std::memory_order_relaxed);
  sum_us.fetch_add(static_cast<std::uint64_t>(us), std::memory_order_relaxed);
}

UserMeter& Meters::of(PrincipalId user) {
  const std::lock_guard lock(mutex_);
  return users_.try_emplace(user, *this).first->second;
}

std::vector<std::pair<PrincipalId, const UserMeter*>> Meters::users() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::pair<PrincipalId, const UserMeter*>> out;
  out.reserve(users_.size());
  for (const auto& [user, meter] : users_) out.emplace_back(user, &meter);
  return out;
}

void Meters::set_certificate_expiry(const void* server, WallTime at) {
  const std::lock_guard lock(mutex_);
  if (at == WallTime::never()) {
    certificate_expiries_.erase(server);
  } else {
    certificate_expiries_[server] = at;
  }
}

WallTime Meters::certificate_expiry() const {
  const std::lock_guard lock(mutex_);
  WallTime earliest = WallTime::never();
  for (const auto& [server, at] : certificate_expiries_) earliest = std::min(earliest, at);
  return earliest;
}

void start_metering(Request& request, UserMeter* meter, SteadyTime now) noexcept {
  if (request.kind == Kind::notification || request.kind == Kind::session) return;
  request.meter = meter;
  request.arrived_at = now;
  if (request.kind == Kind::command && meter != nullptr && meter->meters.on_command)
    meter->meters.on_command(request.get<CommandRequest>());
}

void count_finished(std::span<const std::shared_ptr<Request>> requests, SteadyTime now) noexcept {
  UsageTally tally(now);
  for (const auto& request : requests) {
    if (request->meter != nullptr) tally.add(*request);
  }
  tally.flush();
}

}  // namespace peerq::node
