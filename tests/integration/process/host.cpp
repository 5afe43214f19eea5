// peerq leaves the settings of its process alone, and does not depend on them.

#include <fmt/format.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <clocale>
#include <csignal>
#include <exception>
#include <filesystem>
#include <locale>
#include <new>
#include <string>

#include "integration/support/child_process.hpp"
#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "support/certificates.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// The settings of the whole process, and the signal mask of this thread.
std::string process_settings() {
  const mode_t mask = ::umask(0);
  ::umask(mask);
  std::string text =
      fmt::format("umask {:o} directory {} locale {} {} handlers {} {}\n", mask,
                  std::filesystem::current_path().string(), std::setlocale(LC_ALL, nullptr),
                  std::locale().name(), fmt::ptr(std::get_terminate()), fmt::ptr(std::get_new_handler()));
  sigset_t blocked{};
  ::pthread_sigmask(SIG_SETMASK, nullptr, &blocked);
  for (int number = 1; number <= SIGSYS; ++number) {
    struct sigaction action{};
    ::sigaction(number, nullptr, &action);
    text += fmt::format("signal {}: {} {}\n", number, fmt::ptr(action.sa_handler),
                        ::sigismember(&blocked, number));
  }
  for (const auto resource :
       {RLIMIT_NOFILE, RLIMIT_AS, RLIMIT_DATA, RLIMIT_FSIZE, RLIMIT_CORE, RLIMIT_NPROC}) {
    rlimit limit{};
    ::getrlimit(resource, &limit);
    text += fmt::format("limit {}\n", limit.rlim_cur);
  }
  for (char** variable = environ; *variable != nullptr; ++variable)
    text += fmt::format("variable {}\n", std::hash<std::string>()(*variable));
  return text;
}

TEST_CASE("process: a node, a server and clients change no setting of the process", "[process]") {
  const TemporaryDirectory directory;
  Authority(directory.path(), "authority").issue("server");
  const std::string before = process_settings();
  auto node = Node::open({.data_dir = directory.inside("data")}).value();
  node.add_user("admin", {.password = "a password", .administrator = true}).value();
  const TlsOptions tls{.certificate_file = directory.inside("server.crt"),
                       .key_file = directory.inside("server.key")};
  const auto server =
      Server::start(node, {"tls://127.0.0.1:0", "shm://" + directory.inside("socket")}, {.tls = tls}).value();
  for (const std::string& address : server.addresses()) {
    auto client = Client::connect({address}, {.credentials = {.user = "admin", .password = "a password"},
                                              .tls = {.authority_file = directory.inside("authority.crt")}})
                      .value();
    const Queue queue = client.create_queue("orders").value();
    queue.send("one").value();
    queue.put_schedule("daily", {.specification = "0 3 * * *", .zone = "Europe/Berlin"}).value();
  }
  node.backup(directory.inside("copy")).value();
  CHECK(process_settings() == before);
}

/// As in French.
struct SpaceBetweenThousands final : std::numpunct<char> {
  char do_thousands_sep() const override { return ' '; }
  std::string do_grouping() const override { return "\3"; }
};

TEST_CASE("process: a backup is restored whatever the application's locale", "[process]") {
  const TemporaryDirectory directory;
  CHECK(in_child([&] {
          std::locale::global(std::locale(std::locale::classic(), new SpaceBetweenThousands));
          auto node = Node::open({.data_dir = directory.inside("data")}).value();
          node.create_queue("orders", {.placement = QueuePlacement::spread}).value().send("kept").value();
          node.backup(directory.inside("copy")).value();
          restore(directory.inside("copy"), directory.inside("restored")).value();
          node = Node::open({.data_dir = directory.inside("restored")}).value();
          return std::string(node.open_queue("orders").value().receive().value().at(0).body());
        }) == "kept");
}

}  // namespace
}  // namespace peerq::test
