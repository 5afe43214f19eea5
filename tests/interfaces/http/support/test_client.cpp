#include "interfaces/http/support/test_client.hpp"
#include "support/eventually.hpp"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cerrno>
#include <csignal>

namespace peerq::test {

struct HttpClient::State {
  ~State() { ::close(socket); }

  bool start_tls(const HttpClientTls& options) {
    const std::unique_ptr<SSL_CTX, void (*)(SSL_CTX*)> context(SSL_CTX_new(TLS_client_method()),
                                                               SSL_CTX_free);
    SSL_CTX_load_verify_file(context.get(), options.authority_file.c_str());
    SSL_CTX_set_verify(context.get(), SSL_VERIFY_PEER, nullptr);
    SSL_CTX_set_security_level(context.get(), 0);  // leaves it to the server to refuse old versions
    SSL_CTX_set_max_proto_version(context.get(), options.max_version);
    if (!options.certificate_file.empty()) {
      SSL_CTX_use_certificate_chain_file(context.get(), options.certificate_file.c_str());
      SSL_CTX_use_PrivateKey_file(context.get(), options.key_file.c_str(), SSL_FILETYPE_PEM);
    }
    tls.reset(SSL_new(context.get()));
    return SSL_set_fd(tls.get(), socket) == 1 && SSL_connect(tls.get()) == 1;
  }

  /// Returns false at the end of the connection, or after the time limit.
  bool read_more() {
    if (!is_connected) return false;
    std::array<char, 65536> buffer{};
    errno = 0;
    const ssize_t count = tls ? SSL_read(tls.get(), buffer.data(), buffer.size())
                              : ::recv(socket, buffer.data(), buffer.size(), 0);
    has_timed_out = count <= 0 && errno == EAGAIN;
    if (count > 0) input.append(buffer.data(), static_cast<std::size_t>(count));
    return count > 0;
  }

  int socket = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  std::uint16_t port = 0;
  std::unique_ptr<SSL, void (*)(SSL*)> tls{nullptr, SSL_free};
  std::string input;
  bool is_connected = false;
  bool has_timed_out = false;
};

std::string HttpReply::header(std::string_view name) const {
  for (const auto& [key, value] : headers) {
    if (key == name) return value;
  }
  return {};
}

HttpClient::HttpClient(std::uint16_t port, const HttpClientTls& tls) : state_(std::make_unique<State>()) {
  state_->port = port;
  const timeval limit{.tv_sec = wait_limit.count(), .tv_usec = 0};
  const int on = 1;
  ::setsockopt(state_->socket, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  ::setsockopt(state_->socket, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  ::setsockopt(state_->socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(port);
  if (::connect(state_->socket, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) return;
  if (!tls.authority_file.empty()) std::signal(SIGPIPE, SIG_IGN);  // OpenSSL writes without MSG_NOSIGNAL
  state_->is_connected = tls.authority_file.empty() || state_->start_tls(tls);
}

HttpClient::HttpClient(HttpClient&&) noexcept = default;
HttpClient& HttpClient::operator=(HttpClient&&) noexcept = default;
HttpClient::~HttpClient() = default;

HttpReply HttpClient::request(const HttpRequest& sent) {
  return send(sent) ? receive(sent.method != "HEAD") : HttpReply();
}

bool HttpClient::send(const HttpRequest& sent) {
  const auto lacks = [&sent](const char* name) {
    return std::none_of(sent.headers.begin(), sent.headers.end(),
                        [name](const auto& header) { return ::strcasecmp(header.first.c_str(), name) == 0; });
  };
  std::string text = sent.method + " " + sent.target + " HTTP/1.1\r\n";
  if (lacks("host")) text += "Host: 127.0.0.1:" + std::to_string(state_->port) + "\r\n";
  if (lacks("content-length") && sent.method != "GET" && sent.method != "HEAD")
    text += "Content-Length: " + std::to_string(sent.body.size()) + "\r\n";
  for (const auto& [name, value] : sent.headers) text += name + ": " + value + "\r\n";
  return send_bytes(text + "\r\n" + sent.body);
}

bool HttpClient::send_bytes(std::string_view bytes) {
  while (state_->is_connected && !bytes.empty()) {
    const ssize_t count = state_->tls
                              ? SSL_write(state_->tls.get(), bytes.data(), static_cast<int>(bytes.size()))
                              : ::send(state_->socket, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (count <= 0) return false;
    bytes.remove_prefix(static_cast<std::size_t>(count));
  }
  return state_->is_connected;
}

HttpReply HttpClient::receive(bool has_body) {
  std::string& input = state_->input;
  while (!input.contains("\r\n\r\n")) {
    if (!state_->read_more()) return {};
  }
  if (!input.starts_with("HTTP/1.1 ")) return {};
  const std::size_t body_start = input.find("\r\n\r\n") + 4;
  HttpReply reply{.status = static_cast<unsigned>(std::stoul(input.substr(9, 3)))};
  for (std::size_t at = input.find("\r\n") + 2; at + 2 < body_start; at = input.find("\r\n", at) + 2) {
    const std::size_t colon = input.find(": ", at);
    std::string name = input.substr(at, colon - at);
    for (char& c : name) c = static_cast<char>(std::tolower(c));
    reply.headers.emplace_back(name, input.substr(colon + 2, input.find("\r\n", at) - colon - 2));
  }
  const std::size_t length = has_body ? std::stoul("0" + reply.header("content-length")) : 0;
  while (input.size() < body_start + length) {
    if (!state_->read_more()) return {};
  }
  reply.body = input.substr(body_start, length);
  input.erase(0, body_start + length);
  return reply;
}

bool HttpClient::wait_for_end() {
  return state_->input.empty() && !state_->read_more() && !state_->has_timed_out;
}

bool HttpClient::is_readable() const {
  pollfd watched{.fd = state_->socket, .events = POLLIN, .revents = 0};
  return !state_->input.empty() || ::poll(&watched, 1, 0) > 0;
}

void HttpClient::close() {
  state_->is_connected = false;
  state_->tls.reset();
  ::close(std::exchange(state_->socket, -1));
}

}  // namespace peerq::test
