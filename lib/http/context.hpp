#pragma once
// What the handlers of one HTTP server share.

#include <memory>

#include "http/login_throttle.hpp"
#include "http/refusal_log.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/http.hpp"
#include "peerq/node_access.hpp"

namespace peerq::http {

/// Threads for blocking calls. **Thread** any.
class Workers {
 public:
  virtual ~Workers() = default;
  /// Runs the task soon. It never runs inline, and it runs before the server has closed.
  virtual void post(UniqueFunction<void()> task) = 0;
};

/// It outlives the handlers, which are destroyed after every request has been answered and the workers have
/// ended.
struct Context {
  NodeAccess node;
  HttpOptions options;
  /// For blocking calls to the node.
  Workers& workers;
  /// For password checks, which are slow and must not hold up other calls.
  Workers& password_workers;
  /// For work that never blocks, so that leased messages do not wait behind calls that do.
  Workers& response_workers;
  /// The refusals of the web server, of `/metrics` and of the dashboard.
  std::shared_ptr<RefusalLog> refusals = std::make_shared<RefusalLog>();
  std::shared_ptr<RefusalLog> sqs_refusals = std::make_shared<RefusalLog>();
  std::shared_ptr<LoginLimits> logins = std::make_shared<LoginLimits>();
};

}  // namespace peerq::http
