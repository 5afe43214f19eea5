#pragma once
// Reports of exceptions that need no memory from the heap.

#include <array>
#include <cstdio>
#include <exception>
#include <new>

#include "peerq/port/observer.hpp"

namespace peerq::os {

/// Describes the exception that the calling thread is handling. The text is valid until the catch block ends.
inline const char* current_exception_text() noexcept {
  try {
    throw;
  } catch (const std::bad_alloc&) {
    return "out of memory";
  } catch (const std::exception& error) {
    return error.what();
  } catch (...) {
    return "its type is unknown";
  }
}

/// Logs that `subject` failed with the exception that the calling thread is handling.
inline void log_exception(Observer& observer, const char* subject) noexcept {
  std::array<char, 512> line{};
  std::snprintf(line.data(), line.size(), "%s failed with an exception: %s", subject,
                current_exception_text());
  observer.log(LogLevel::error, line.data());
}

}  // namespace peerq::os
