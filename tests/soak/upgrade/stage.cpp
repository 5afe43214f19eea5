#include "stage.hpp"

#include <chrono>
#include <filesystem>
#include <stdexcept>
#include <thread>
#include <utility>

#include "support/certificates.hpp"

namespace peerq::upgrade {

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
