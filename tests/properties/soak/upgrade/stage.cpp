#include "stage.hpp"

#include <fmt/format.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <utility>

#include "peerq/cluster.hpp"
#include "support/paths.hpp"

namespace peerq::upgrade {

namespace {

std::string created_directory(std::string path) {
  std::filesystem::create_directory(path);
  return path;
}

}  // namespace

Version released_version(const std::string& directory, const std::string& commit) {
  const std::string programs =
      (std::filesystem::absolute(directory) / commit / "build/release/bin/").string();
  return {commit, programs + "peerq", programs + "example_compatibility"};
}

Version current_version() {
  return {"current", test::program_dir() + "peerq", test::program_dir() + "compatibility"};
}

Stage::Stage(std::string directory)
    : directory_(created_directory(std::move(directory))), authority_(directory_, "authority") {
  authority_.issue("server");
  create_login_key(directory_ + "/cluster.key").value();
  admin_key_ = create_login_key(directory_ + "/admin.key").value();
}

std::vector<std::string> Stage::serve_command(const Version& version, const std::string& name,
                                              const std::string& address) const {
  return {version.tool,        "serve",       name,         "--listen",        address,     "--listen",
          local_address(name), "--cert-file", "server.crt", "--cert-key-file", "server.key"};
}

std::vector<std::string> Stage::tls_peer_command(const Version& version, const std::string& name,
                                                 const std::string& address,
                                                 const std::string& member) const {
  const std::string id = std::to_string(peer_id_of(directory_ + "/" + name).value());
  const auto files = authority_.issue(name, {"127.0.0.1", "IP:127.0.0.1,URI:urn:peerq:peer:" + id});
  std::vector<std::string> command{version.tool, "serve", name, "--listen", address, "--peer", member};
  command.insert(command.end(), {"--cert-file", files.certificate, "--cert-key-file", files.key,
                                 "--client-ca-file", authority_.file()});
  return command;
}

std::string Stage::local_address(const std::string& name) const {
  return "shm://" + directory_ + "/" + name + ".socket";
}

void Stage::add_admin(const std::string& name) const {
  wait_until(
      name + " serves",
      [&] {
        auto owner = Client::connect({local_address(name)});
        if (owner) owner->add_user("admin", {.keys = {admin_key_}, .administrator = true}).value();
        return owner.has_value();
      },
      2min, costly_pause);
}

Result<Client> Stage::connect_as_admin(const std::vector<std::string>& addresses) const {
  return Client::connect(addresses, {.credentials = {.user = "admin", .key_file = directory_ + "/admin.key"},
                                     .tls = {.authority_file = authority_.file()}});
}

void expect_error(const char* call, const Error& error, errc expected) {
  if (error == expected) return;
  throw std::runtime_error(fmt::format("{} got {} instead of {}", call, error.text(), name_of(expected)));
}

void expect_refusal(const Stage& stage, const std::string& name, std::vector<std::string> words, errc error) {
  Child command(stage.directory(), name, std::move(words));
  wait_until("the command ends", [&] { return command.ended().has_value(); });
  std::string output;
  std::getline(std::ifstream(command.log()), output, '\0');
  if (command.ended()->status != 1 || !output.contains(name_of(error)))
    throw std::runtime_error(fmt::format("{} did not fail with {}: {}", name, name_of(error), output));
}

}  // namespace peerq::upgrade
