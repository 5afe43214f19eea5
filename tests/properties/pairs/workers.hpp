#pragma once
// The ways to consume.

#include <memory>

#include "properties/pairs/environment.hpp"

namespace peerq::test::pairs {

/// The user's code. A job is identified by its attributes.
class Application {
 public:
  virtual ~Application() = default;

  /// The job was given to the application, perhaps in a batch. A bridge has no receive count, and passes 0.
  virtual void see(const Attributes& job, std::uint32_t receive_count) = 0;
  /// Returns whether the job succeeded.
  virtual bool run(const Attributes& job) = 0;
  /// The worker should run no further job.
  virtual bool is_stopping() const = 0;
};

/// Calls the application only during `poll`, so that a trial needs no lock.
class Worker {
 public:
  virtual ~Worker() = default;

  /// Handles some of the available jobs. An error means that the worker has ended.
  virtual Result<void> poll() = 0;
  virtual void stop() = 0;
};

std::unique_ptr<Worker> make_worker(ConsumeWay way, const Queue& queue, Environment& environment,
                                    Application& application);

}  // namespace peerq::test::pairs
