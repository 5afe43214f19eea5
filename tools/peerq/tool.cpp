#include "tool.hpp"

#include <fcntl.h>
#include <fmt/chrono.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <iostream>
#include <thread>

namespace peerq::tool {

namespace {

/// Bytes that are no text, such as a queue's tag may have, are replaced.
std::string json_of(const Json& value) { return value.dump(-1, ' ', false, Json::error_handler_t::replace); }

std::string shown(const Json& value) {
  return printable(value.is_string() ? value.get<std::string>() : json_of(value));
}

bool shows_progress() {
  static const bool terminal = ::isatty(STDERR_FILENO) == 1;
  return terminal;
}

/// A server that was started a moment ago may not listen yet, or wait for the other peers of its cluster.
Result<Client> connect(const std::vector<std::string>& servers, const ClientOptions& options) {
  using Clock = std::chrono::steady_clock;
  const auto last_try =
      Clock::now() + std::min<std::chrono::milliseconds>(options.connect_timeout, std::chrono::seconds(5));
  for (;;) {
    auto client = Client::connect(servers, options);
    if (client || client.error().code != errc::unreachable || Clock::now() >= last_try) return client;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
}

}  // namespace

Reached reach(const Common& common) {
  if (!common.directory.empty()) {
    if (!std::filesystem::exists(common.directory + "/FORMAT"))
      throw Failure{
          {errc::invalid_argument, common.directory + ": no data directory; peerq serve makes one"}};
    return need(Node::open({.data_dir = common.directory}));
  }
  if (common.servers.empty())
    throw Failure{{errc::invalid_argument, "name a server (--server, PEERQ_SERVER) or a directory (--dir)"}};
  // Read once: a command may connect several times, and a pipe gives it only once.
  static const std::string password =
      common.password_file.empty() ? "" : need(read_secret(common.password_file)).text;
  ClientOptions options{.credentials = {.user = common.user,
                                        .password = password,
                                        .key_file = common.key_file,
                                        .insecure = common.insecure}};
  options.tls = {.certificate_file = common.certificate_file,
                 .key_file = common.certificate_key_file,
                 .authority_file = common.authority_file};
  options.shm.allowed_uids = common.server_uids;
  if (common.timeout) options.connect_timeout = options.call_timeout = *common.timeout;
  return need(connect(common.servers, options));
}

void print(const Common& common, const std::vector<Json>& rows) {
  if (common.json) {
    for (const Json& row : rows) std::cout << json_of(row) << '\n';
    return;
  }
  if (rows.empty()) return;
  std::vector<std::vector<std::string>> cells(1);
  for (const auto& [name, value] : rows.front().items()) cells[0].push_back(name);
  for (const Json& row : rows) {
    auto& line = cells.emplace_back();
    for (const auto& [name, value] : row.items()) line.push_back(shown(value));
  }
  std::vector<std::size_t> widths(cells[0].size());
  for (const auto& line : cells) {
    for (std::size_t i = 0; i < widths.size() && i < line.size(); ++i)
      widths[i] = std::max(widths[i], line[i].size());
  }
  for (const auto& line : cells) {
    for (std::size_t i = 0; i + 1 < line.size(); ++i)
      std::cout << fmt::format("{:<{}}  ", line[i], widths[i]);
    std::cout << line.back() << '\n';
  }
}

void print(const Common& common, const Json& one) {
  if (common.json) {
    std::cout << json_of(one) << '\n';
    return;
  }
  std::size_t width = 0;
  for (const auto& [name, value] : one.items()) width = std::max(width, name.size());
  for (const auto& [name, value] : one.items())
    std::cout << fmt::format("{:<{}}  {}\n", name, width, shown(value));
}

void say(const Common& common, std::string_view text) {
  if (!common.json) std::cout << text << '\n';
}

void say(const Common& common, std::string_view text, const Json& same) {
  if (common.json) print(common, same);
  say(common, text);
}

void show_progress(std::string_view text) {
  using Clock = std::chrono::steady_clock;
  static Clock::time_point next;
  if (!shows_progress() || Clock::now() < next) return;
  next = Clock::now() + std::chrono::milliseconds(100);
  std::cerr << "\r\x1b[K" << text << std::flush;
}

void end_progress() {
  if (shows_progress()) std::cerr << "\r\x1b[K" << std::flush;
}

CLI::Option* take_one_each(CLI::Option* option) { return option->allow_extra_args(false)->default_str(""); }

std::pair<std::string, std::string> pair_of(const std::string& text, std::string_view form) {
  const std::size_t equals = text.find('=');
  if (equals == std::string::npos)
    throw Failure{{errc::invalid_argument, fmt::format("{}, not {}", form, text)}};
  return {text.substr(0, equals), text.substr(equals + 1)};
}

std::string text_of(std::chrono::system_clock::time_point time) {
  const auto ms = std::chrono::duration_cast<Milliseconds>(time.time_since_epoch());
  const std::time_t seconds = std::chrono::duration_cast<std::chrono::seconds>(ms).count();
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}.{:03}Z", fmt::gmtime(seconds), ms.count() % 1'000);
}

}  // namespace peerq::tool
