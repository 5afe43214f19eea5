#include "http/server/response_text.hpp"

#include <fmt/chrono.h>

#include <boost/beast/http/status.hpp>
#include <ctime>

namespace peerq::http::server {

namespace {

/// Not `strftime`, whose names follow the application's locale.
const std::string& current_date() {
  thread_local std::time_t formatted_at = 0;
  thread_local std::string text;
  const std::time_t now = std::time(nullptr);
  if (now == formatted_at) return text;
  std::tm parts{};
  ::gmtime_r(&now, &parts);
  text = fmt::format("{:%a, %d %b %Y %H:%M:%S} GMT", parts);
  formatted_at = now;
  return text;
}

void append_header(std::string& text, std::string_view name, std::string_view value) {
  text.append(name).append(": ");
  for (const char c : value) {
    if (static_cast<unsigned char>(c) >= ' ' && c != '\x7f') text += c;
  }
  text += "\r\n";
}

}  // namespace

std::string response_text(const Response& response, ResponseForm form) {
  namespace beast_http = boost::beast::http;
  const bool has_content = response.status != 204 && response.status != 304;
  const auto reason = beast_http::obsolete_reason(beast_http::int_to_status(response.status));
  std::string text;
  text.reserve(256 + 128 * response.headers.size() + response.body.size());
  text.append("HTTP/1.1 ").append(std::to_string(response.status)).append(" ");
  text.append(reason.data(), reason.size()).append("\r\n");
  append_header(text, "Date", current_date());
  append_header(text, "Connection", form.keep_alive ? "keep-alive" : "close");
  if (has_content) append_header(text, "Content-Length", std::to_string(response.body.size()));
  if (!response.content_type.empty()) append_header(text, "Content-Type", response.content_type);
  for (const auto& [name, value] : response.headers) append_header(text, name, value);
  text += "\r\n";
  if (has_content && !form.omit_body) text += response.body;
  return text;
}

Response refusal(unsigned status, const std::string& reason) {
  Response response{.status = status, .content_type = "text/plain; charset=utf-8", .body = reason + "\n"};
  if (status == 503) response.headers.emplace_back("Retry-After", "1");
  return response;
}

}  // namespace peerq::http::server
