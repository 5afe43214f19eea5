// The program of the compatibility tests. It is built against each release and the current library, so
// it uses only the public API of the first release, except in the files that build_release.sh leaves out.

#include <fmt/format.h>

#include <exception>
#include <memory>
#include <peerq/client.hpp>
#include <string>
#include <vector>

#include "content.hpp"
#include "directories.hpp"
#include "listing.hpp"
#include "load.hpp"
#include "numbers.hpp"
#if __has_include("second_release.hpp")
#include "second_release.hpp"
#endif
#if __has_include("third_release.hpp")
#include "third_release.hpp"
#endif
#if __has_include("fourth_release.hpp")
#include "corrected_rules.hpp"
#include "fourth_release.hpp"
#endif
#if __has_include("fifth_release.hpp")
#include "fifth_release.hpp"
#endif
#if __has_include("sixth_release.hpp")
#include "sixth_release.hpp"
#endif
#if __has_include(<peerq/import.hpp>)
#include "seventh_release.hpp"
#endif

namespace compatibility {

namespace {

constexpr const char* usage = R"(usage, in a working directory:
  write node|cluster       write a golden directory of the first release
  read node|cluster|backup print its content and behaviour
  write-second node|cluster, read-second node|cluster|backup|export
                           the same for the second release, and likewise for the later ones
  tour PREFIX ADDRESS...   create the same content through a server, and print it
  rules PREFIX ADDRESS...  go through the situations of corrected_rules.hpp, and print the outcomes
  load PREFIX ADDRESS...   keep servers busy until the file "stop" exists
  fill COUNT ADDRESS..., produce FIRST ADDRESS..., consume ADDRESS...
                           send and receive numbers through a FIFO queue; see numbers.hpp
Clients log in as "admin" with the file admin.key, and trust authority.crt.
)";

/// The client logs nothing, so that its output is the same in every release.
peerq::Client connect_as_admin(const std::vector<std::string>& addresses) {
  const peerq::ClientOptions options{.credentials = {.user = "admin", .key_file = "admin.key"},
                                     .tls = {.authority_file = "authority.crt"},
                                     .observer = std::make_shared<peerq::Observer>()};
  return peerq::Client::connect(addresses, options).value();
}

/// False for wrong usage.
bool run_command(const std::vector<std::string>& words) {
  using Words = std::vector<std::string>;
#if __has_include("second_release.hpp")
  if (run_release({.name = "second"}, words)) return true;
#endif
#if __has_include("third_release.hpp")
  if (run_release(third_release(), words)) return true;
#endif
#if __has_include("fourth_release.hpp")
  if (run_release(fourth_release(), words)) return true;
  if (words.size() >= 3 && words[0] == "rules") {
    peerq::Client client = connect_as_admin({words.begin() + 2, words.end()});
    exercise_corrected_rules(client, words[1]);
    print_rule_outcomes(client, words[1]);
    client.close().value();
    return true;
  }
#endif
#if __has_include("fifth_release.hpp")
  if (run_release(fifth_release(), words)) return true;
#endif
#if __has_include("sixth_release.hpp")
  if (run_release(sixth_release(false), words) || run_release(sixth_release(true), words)) return true;
#endif
#if __has_include(<peerq/import.hpp>)
  if (run_release(seventh_release(), words)) return true;
#endif
  if (words == Words{"write", "node"}) write_node();
  if (words == Words{"write", "cluster"}) write_cluster();
  if (words == Words{"read", "node"}) {
    read_node();
  } else if (words == Words{"read", "cluster"}) {
    read_cluster();
  } else if (words == Words{"read", "backup"}) {
    read_backup();
  } else if (words.size() >= 3 && words[0] == "tour") {
    peerq::Client client = connect_as_admin({words.begin() + 2, words.end()});
    populate(client, words[1]);
    print_listing(client, words[1]);
    // `print_behaviour` repeats this message. That of `populate` has a group, which counts from 0.7.0 on.
    client.open_queue(words[1] + "by_content").value().send("message 0").value();
    print_behaviour(client, words[1]);
    client.close().value();
  } else if (words.size() >= 3 && words[0] == "load") {
    peerq::Client client = connect_as_admin({words.begin() + 2, words.end()});
    run_load(client, words[1], "stop");
    client.close().value();
  } else if (words.size() >= 3 && (words[0] == "fill" || words[0] == "produce")) {
    peerq::Client client = connect_as_admin({words.begin() + 2, words.end()});
    (words[0] == "fill" ? numbers::fill : numbers::produce)(client, std::stoull(words[1]));
    client.close().value();
  } else if (words.size() >= 2 && words[0] == "consume") {
    peerq::Client client = connect_as_admin({words.begin() + 1, words.end()});
    numbers::consume(client);
    client.close().value();
  } else {
    return false;
  }
  return true;
}

}  // namespace

}  // namespace compatibility

int main(int count, char** arguments) {
  try {
    if (compatibility::run_command({arguments + 1, arguments + count})) return 0;
    fmt::print(stderr, "{}", compatibility::usage);
    return 2;
  } catch (const std::exception& error) {
    fmt::print(stderr, "{}\n", error.what());
    return 1;
  }
}
