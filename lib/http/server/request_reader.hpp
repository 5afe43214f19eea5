#pragma once
// Turns the bytes of one connection into requests, within the size limits.

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "http/handler.hpp"
#include "http/server/limits.hpp"
#include "http/server/response_text.hpp"

namespace peerq::http::server {

/// Holds no memory between requests. **Thread** one at a time.
class RequestReader {
 public:
  enum class Status {
    incomplete,
    /// As `incomplete`, but the client waits for `100 Continue`. Returned once per request.
    expects_continue,
    complete,
    /// The connection cannot be read any further.
    refused
  };

  /// The limits must outlive the reader.
  explicit RequestReader(const SizeLimits& limits) noexcept;
  ~RequestReader();

  /// Parses the kept bytes and then these. What follows a complete request is kept.
  Status read(std::string_view bytes);
  /// Keeps bytes for the next `read`.
  void keep(std::string_view bytes) { kept_ += bytes; }

  /// After `complete`: returns the request, and prepares for the next one.
  Request take_request();
  /// If `has_headers`: the request, with as much of its body as has arrived.
  Request& head() noexcept;
  /// If `has_headers`: the announced size of the body, or for a chunked one its size so far.
  std::size_t expected_body_bytes() const;
  /// After `refused`.
  Response take_refusal();
  /// Drops the current request and the kept bytes.
  void clear() noexcept;

  /// These describe the request that has not been taken yet.
  ResponseForm response_form() const noexcept;
  bool has_headers() const noexcept;
  std::size_t body_bytes() const noexcept;
  /// Includes the kept bytes. 0 if no request has begun.
  std::size_t buffered_bytes() const noexcept;

 private:
  class Parser;

  const SizeLimits& limits_;
  std::unique_ptr<Parser> parser_;
  std::string kept_;
};

}  // namespace peerq::http::server
