#pragma once
// Loopback addresses for servers that start later, or are restarted.

#include <string>

namespace demo {

/// Returns a `tcp://` address whose port the kernel gives to no other program while this process runs. Throws
/// std::system_error.
std::string reserve_address();

}  // namespace demo
