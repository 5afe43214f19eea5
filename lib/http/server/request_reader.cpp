#include "http/server/request_reader.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <boost/beast/core/string.hpp>
#include <boost/beast/http/basic_parser.hpp>
#include <boost/version.hpp>
#include <optional>
#include <utility>

namespace peerq::http::server {

namespace beast = boost::beast;

/// Beast checks the syntax and the framing; this class collects the parts of one request.
class RequestReader::Parser final : public beast::http::basic_parser<true> {
 public:
  explicit Parser(const SizeLimits& limits) : limits_(limits) {
    header_limit(static_cast<std::uint32_t>(limits.header_bytes));
    body_limit(limits.body_bytes);
  }

  /// Removes what it has parsed from `input`.
  Status parse(std::string_view& input) {
    while (!input.empty() && !is_done()) {
      const bool in_headers = !is_header_done();
      // Beast asserts that a last chunk which it is offered again has the five bytes of "0\r\n\r\n".
      if (awaits_chunk_header_ && input.size() < 5) break;
      beast::error_code error;
      const std::size_t used = put(boost::asio::const_buffer(input.data(), input.size()), error);
      input.remove_prefix(used);
      if (in_headers) header_bytes += used;
      const bool needs_more = error == beast::http::error::need_more;
      awaits_chunk_header_ = needs_more && !in_headers && !has_last_chunk_;
      // Beast applies its limit to each call, and not at all to chunk extensions and trailers.
      if (header_bytes > limits_.header_bytes ||
          (needs_more && input.size() + (in_headers ? header_bytes : 0) > limits_.header_bytes))
        explain(beast::http::error::header_limit);
      // Newer versions of Beast have a lower limit of their own for a chunk's header that has not ended.
      if (error == beast::http::error::bad_chunk_extension && input.find("\r\n", 1) == std::string_view::npos)
        refuse(431, "the extensions of a chunk are too long");
      if (error && !needs_more) explain(error);
      if (refused) return Status::refused;
      if (needs_more) break;
    }
    if (is_done()) return Status::complete;
    if (is_header_done() && std::exchange(expects_continue_, false)) return Status::expects_continue;
    return Status::incomplete;
  }

  Request request;
  std::optional<Response> refused;
  std::size_t header_bytes = 0;

 private:
  using Text = beast::string_view;

  /// The first reason counts.
  void refuse(unsigned status, const std::string& reason) {
    if (!refused) refused = refusal(status, reason);
  }

  void explain(const beast::error_code& error) {
    if (error == beast::http::error::header_limit)
      return refuse(431, fmt::format("the request's headers exceed {} bytes", limits_.header_bytes));
    if (error == beast::http::error::body_limit)
      return refuse(413, fmt::format("the request's body exceeds {} bytes", limits_.body_bytes));
    refuse(400, "not a valid HTTP/1.1 request: " + error.message());
  }

  void on_request_impl(beast::http::verb, Text method, Text target_text, int version,
                       beast::error_code&) override {
    is_http_10_ = version == 10;
    request.method = method;
    request.headers.reserve(16);
    std::string_view target = target_text;
    if (target.starts_with("http://") || target.starts_with("https://")) {  // the form meant for proxies
      target.remove_prefix(target.find("//") + 2);
      target.remove_prefix(std::min(target.find_first_of("/?"), target.size()));
    } else if (!target.starts_with('/')) {
      refuse(400, "the request's target must begin with /");
    }
    const std::size_t mark = target.find('?');
    request.path = target.substr(0, mark);
    if (request.path.empty()) request.path = '/';
    if (mark != std::string_view::npos) request.query = target.substr(mark + 1);
  }

  void on_field_impl(beast::http::field field, Text name, Text value, beast::error_code&) override {
    if (is_header_done() || refused) return;  // a trailer must not pass for a header
    if (request.headers.size() == limits_.header_count)
      return refuse(431, fmt::format("the request has more than {} headers", limits_.header_count));
    if (field == beast::http::field::host) ++host_headers_;
    // Beast would ignore other codings, and take the body for the next request.
    if (field == beast::http::field::transfer_encoding && (is_http_10_ || !beast::iequals(value, "chunked")))
      return refuse(501, "the only supported Transfer-Encoding is chunked, with HTTP/1.1");
    if (field == beast::http::field::expect && !is_http_10_) {
      if (!beast::iequals(value, "100-continue")) return refuse(417, "Expect must be 100-continue");
      expects_continue_ = true;
    }
    auto& header = request.headers.emplace_back(name, value);
    for (char& c : header.first) {
      if (c >= 'A' && c <= 'Z') c += 'a' - 'A';
    }
  }

  void on_header_impl(beast::error_code&) override {
    if (host_headers_ > 1 || (host_headers_ == 0 && !is_http_10_))
      refuse(400, "the request must have exactly one Host header");
  }

  /// The announced length is only a claim, so large bodies grow as they arrive.
  void on_body_init_impl(const boost::optional<std::uint64_t>& length, beast::error_code&) override {
    request.body.reserve(std::min<std::uint64_t>(length.value_or(0), progress_bytes));
  }

  std::size_t on_body_impl(Text part, beast::error_code&) override {
    request.body.append(part.data(), part.size());
    return part.size();
  }

  /// Newer versions of Beast report the last chunk before its trailers have arrived.
  void on_chunk_header_impl(std::uint64_t size, Text, beast::error_code&) override {
    has_last_chunk_ = size == 0;
  }

  std::size_t on_chunk_body_impl(std::uint64_t, Text part, beast::error_code& error) override {
    return on_body_impl(part, error);
  }

#if BOOST_VERSION >= 109000  // Earlier versions pass trailers to `on_field_impl`.
  void on_trailer_field_impl(beast::http::field, Text, Text, beast::error_code&) override {}
#endif
  void on_response_impl(int, Text, int, beast::error_code&) override {}
  void on_finish_impl(beast::error_code&) override {}

  const SizeLimits& limits_;
  std::size_t host_headers_ = 0;
  bool is_http_10_ = false;
  bool expects_continue_ = false;
  bool awaits_chunk_header_ = false;
  bool has_last_chunk_ = false;
};

RequestReader::RequestReader(const SizeLimits& limits) noexcept : limits_(limits) {}
RequestReader::~RequestReader() = default;

RequestReader::Status RequestReader::read(std::string_view bytes) {
  std::string joined = std::exchange(kept_, {});
  std::string_view input = joined.empty() ? bytes : joined.append(bytes);
  // Some clients send an empty line after a body (RFC 9112, section 2.2).
  if (!parser_) input.remove_prefix(std::min(input.find_first_not_of("\r\n"), input.size()));
  if (!parser_ && input.empty()) return Status::incomplete;
  if (!parser_) parser_ = std::make_unique<Parser>(limits_);
  const Status status = parser_->parse(input);
  kept_ = input;
  return status;
}

Request RequestReader::take_request() { return std::move(std::exchange(parser_, nullptr)->request); }

Request& RequestReader::head() noexcept { return parser_->request; }

std::size_t RequestReader::expected_body_bytes() const {
  return parser_->content_length().value_or(body_bytes());
}

Response RequestReader::take_refusal() { return std::move(*parser_->refused); }

void RequestReader::clear() noexcept {
  parser_.reset();
  std::string().swap(kept_);
}

ResponseForm RequestReader::response_form() const noexcept {
  if (!parser_) return {};
  return {.keep_alive = parser_->is_done() && parser_->keep_alive(),
          .omit_body = parser_->request.method == "HEAD"};
}

bool RequestReader::has_headers() const noexcept { return parser_ && parser_->is_header_done(); }

std::size_t RequestReader::body_bytes() const noexcept { return parser_ ? parser_->request.body.size() : 0; }

std::size_t RequestReader::buffered_bytes() const noexcept {
  return kept_.size() + body_bytes() + (parser_ ? parser_->header_bytes : 0);
}

}  // namespace peerq::http::server
