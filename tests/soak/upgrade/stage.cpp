#include "stage.hpp"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <stdexcept>
#include <thread>
#include <utility>

#include "support/certificates.hpp"
#include "support/crash/process.hpp"

namespace peerq::upgrade {

Child::Child(const std::string& directory, const std::string& name, std::vector<std::string> command)
    : log_(directory + "/" + name + ".log") {
  std::vector<char*> arguments;
  for (std::string& word : command) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  // The child makes system calls only, so other threads of this process do no harm.
  process_ = crash::start_fork([&] {
    const int log = ::open(log_.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (::dup2(log, 1) == 1 && ::dup2(log, 2) == 2 && ::chdir(directory.c_str()) == 0)
      ::execv(arguments[0], arguments.data());
    return 127;
  });
}

Child::~Child() {
  if (process_ == 0) return;
  crash::kill_hard(process_);
  crash::wait_for(process_);
}

void Child::signal(int number) const {
  if (process_ != 0) ::kill(process_, number);
}

std::string Child::finish() {
  const auto ended = crash::wait_for(process_, std::chrono::minutes(5));
  if (!ended) throw std::runtime_error("a process does not end; see " + log_);
  process_ = 0;
  if (!ended->clean()) throw std::runtime_error("a process ended with " + ended->text() + "; see " + log_);
  std::ifstream log(log_);
  return {std::istreambuf_iterator<char>(log), {}};
}

void Child::stop() {
  signal(SIGTERM);
  finish();
}

Stage::Stage(std::string directory) : directory_(std::move(directory)) {
  std::filesystem::create_directory(directory_);
  test::Authority(directory_, "authority").issue("server");
  create_login_key(directory_ + "/cluster.key").value();
  admin_key_ = create_login_key(directory_ + "/admin.key").value();
}

std::vector<std::string> Stage::serve_command(const Version& version, const std::string& name,
                                              const std::string& address) const {
  return {version.tool,        "serve",       name,         "--listen",        address,     "--listen",
          local_address(name), "--cert-file", "server.crt", "--cert-key-file", "server.key"};
}

std::string Stage::local_address(const std::string& name) const {
  return "shm://" + directory_ + "/" + name + ".socket";
}

void Stage::add_admin(const std::string& name) const {
  wait_until(name + " serves", [&] {
    auto owner = Client::connect({local_address(name)});
    if (owner) owner->add_user("admin", {.keys = {admin_key_}, .administrator = true}).value();
    return owner.has_value();
  });
}

Result<Client> Stage::connect_as_admin(const std::vector<std::string>& addresses) const {
  return Client::connect(addresses,
                         {.credentials = {.user = "admin", .key_file = directory_ + "/admin.key"}});
}

void wait_until(const std::string& what, const std::function<bool()>& condition) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes(2);
  while (!condition()) {
    if (std::chrono::steady_clock::now() > deadline)
      throw std::runtime_error("timed out waiting until " + what);
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
}

}  // namespace peerq::upgrade
