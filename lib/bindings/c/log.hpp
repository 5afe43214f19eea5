#pragma once
// Passes a service's log lines to standard error, and to a log that the program reads.

#include <memory>
#include <string>
#include <string_view>

#include "bindings/c/options.hpp"
#include "peerq/observer.hpp"

namespace peerq::c {

/// Exists from the start of an open until its failure or the close. For that time, the service counts as a
/// writer of the log that its options name, if any.
class ServiceLog {
 public:
  /// `options` may be null. `source` tells the reader which service wrote a line.
  /// **Errors** throws invalid_argument, forked.
  ServiceLog(const peerq_options* options, std::string_view source);
  ~ServiceLog();
  ServiceLog(const ServiceLog&) = delete;
  ServiceLog& operator=(const ServiceLog&) = delete;

  /// Reads the option `log`. Returns null, for the default log, if there is neither that nor a log to read.
  std::shared_ptr<Observer> make_observer(OptionReader& in) const;

 private:
  std::shared_ptr<LogBuffer> buffer_;
  const std::string source_;
};

}  // namespace peerq::c
