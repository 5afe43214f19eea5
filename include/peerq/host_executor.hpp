#pragma once
// `HostExecutor`, the interface for running a node on the application's threads.

#include "peerq/port/host_executor.hpp"  // IWYU pragma: export
