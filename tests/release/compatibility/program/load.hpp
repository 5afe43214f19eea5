#pragma once
// A steady load that checks every answer.

#include <peerq/peerq.hpp>
#include <string>

namespace compatibility {

/// Sends, receives, pipelines calls, redrives and changes the catalog, in queues whose names begin with
/// `prefix`, until the file `stop_file` exists. Then it drains the queues. Prints each failure, and finally
/// "calls N repeated N failed N lost N duplicates N reordered N".
void run_load(peerq::QueueService& service, const std::string& prefix, const std::string& stop_file);

}  // namespace compatibility
