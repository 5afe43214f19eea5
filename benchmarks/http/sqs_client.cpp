#include "benchmarks/http/sqs_client.hpp"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <charconv>
#include <utility>

#include "benchmarks/support/session.hpp"

namespace peerq::bench {

namespace {

using Sha256 = std::array<char, 32>;

constexpr std::string_view signed_headers = "content-type;host;x-amz-date;x-amz-target";

std::string_view view_of(const Sha256& digest) { return {digest.data(), digest.size()}; }

Sha256 sha256(std::string_view text) {
  Sha256 digest;
  SHA256(reinterpret_cast<const unsigned char*>(text.data()), text.size(),
         reinterpret_cast<unsigned char*>(digest.data()));
  return digest;
}

Sha256 hmac_sha256(std::string_view key, std::string_view text) {
  Sha256 digest;
  HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
       reinterpret_cast<const unsigned char*>(text.data()), text.size(),
       reinterpret_cast<unsigned char*>(digest.data()), nullptr);
  return digest;
}

std::string hex_of(const Sha256& digest) {
  constexpr std::string_view digits = "0123456789abcdef";
  std::string text;
  text.reserve(2 * digest.size());
  for (const char byte : digest) {
    text += digits[static_cast<unsigned char>(byte) >> 4U];
    text += digits[static_cast<unsigned char>(byte) & 15U];
  }
  return text;
}

std::size_t content_length(std::string_view head) {
  constexpr std::string_view name = "\r\nContent-Length: ";
  const std::size_t at = head.find(name);
  if (at == std::string_view::npos) throw CannotMeasure(fmt::format("a response has no length: {}", head));
  std::size_t length = 0;
  std::from_chars(head.data() + at + name.size(), head.data() + head.size(), length);
  return length;
}

}  // namespace

HttpConnection::HttpConnection(const std::string& address) : socket_(address) {
  constexpr timeval patience{.tv_sec = 60, .tv_usec = 0};
  ::setsockopt(socket_.handle(), SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
}

void HttpConnection::write(std::string_view request) {
  if (!socket_.write(std::as_bytes(std::span(request)))) throw CannotMeasure("cannot send a request");
}

std::string_view HttpConnection::read() {
  constexpr std::string_view blank_line = "\r\n\r\n";
  const auto received = [this] { return std::string_view(buffer_.data(), filled_); };
  filled_ = 0;
  while (!received().contains(blank_line)) read_more();
  const std::size_t head_size = received().find(blank_line) + blank_line.size();
  const std::size_t size = head_size + content_length(received().substr(0, head_size));
  while (filled_ < size) read_more();
  if (!received().starts_with("HTTP/1.1 200")) {
    throw CannotMeasure(fmt::format("a request failed: {}", received()));
  }
  return received().substr(head_size);
}

void HttpConnection::read_more() {
  if (filled_ == buffer_.size()) buffer_.resize(std::max<std::size_t>(1'024, 2 * filled_));
  const std::size_t count = socket_.read(std::as_writable_bytes(std::span(buffer_)).subspan(filled_));
  if (count == 0) throw CannotMeasure("the server closed a connection or did not answer");
  filled_ += count;
}

std::string_view HttpConnection::call_dashboard(std::string_view name, std::string_view arguments) {
  write(
      fmt::format("POST /ui/api/{} HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Peerq-Dashboard: 1\r\n"
                  "Content-Length: {}\r\n\r\n{}",
                  name, arguments.size(), arguments));
  return read();
}

bool HttpConnection::is_readable() const {
  pollfd watched{.fd = socket_.handle(), .events = POLLIN, .revents = 0};
  return ::poll(&watched, 1, 0) > 0;
}

SqsSigner::SqsSigner(const std::string& address, AccessKey key)
    : host_(address.substr(address.rfind('/') + 1)), key_(std::move(key)) {}

void SqsSigner::set_time(std::time_t now) {
  if (std::exchange(second_, now) == now) return;
  timestamp_ = fmt::format("{:%Y%m%dT%H%M%SZ}", fmt::gmtime(now));
  const std::string date = timestamp_.substr(0, timestamp_.find('T'));
  scope_ = date + "/us-east-1/sqs/aws4_request";
  signing_key_ = hmac_sha256("AWS4" + key_.secret, date);
  for (const char* part : {"us-east-1", "sqs", "aws4_request"}) {
    signing_key_ = hmac_sha256(view_of(signing_key_), part);
  }
}

std::string SqsSigner::request(std::string_view action, std::string_view body) {
  set_time(std::time(nullptr));
  const std::string canonical = fmt::format(
      "POST\n/\n\ncontent-type:application/x-amz-json-1.0\nhost:{}\nx-amz-date:{}\n"
      "x-amz-target:AmazonSQS.{}\n\n{}\n{}",
      host_, timestamp_, action, signed_headers, hex_of(sha256(body)));
  const std::string to_sign =
      fmt::format("AWS4-HMAC-SHA256\n{}\n{}\n{}", timestamp_, scope_, hex_of(sha256(canonical)));
  std::string text = fmt::format(
      "POST / HTTP/1.1\r\nHost: {}\r\nContent-Type: application/x-amz-json-1.0\r\nX-Amz-Date: {}\r\n"
      "X-Amz-Target: AmazonSQS.{}\r\nContent-Length: {}\r\n"
      "Authorization: AWS4-HMAC-SHA256 Credential={}/{}, SignedHeaders={}, Signature={}\r\n\r\n",
      host_, timestamp_, action, body.size(), key_.id, scope_, signed_headers,
      hex_of(hmac_sha256(view_of(signing_key_), to_sign)));
  text += body;
  return text;
}

std::vector<std::string_view> json_strings(std::string_view json, std::string_view name) {
  const std::string prefix = fmt::format(R"("{}":")", name);
  std::vector<std::string_view> values;
  for (std::size_t at = 0; (at = json.find(prefix, at)) != std::string_view::npos;) {
    const std::size_t begin = at + prefix.size();
    at = json.find('"', begin);
    values.push_back(json.substr(begin, at - begin));
  }
  return values;
}

}  // namespace peerq::bench
