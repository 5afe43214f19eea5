#pragma once
// The options of peerq serve.

#include <cstdint>
#include <string>
#include <vector>

#include "peerq/node.hpp"
#include "peerq/transports/tcp.hpp"

namespace peerq::tool {

struct ServeHttp {
  std::vector<std::string> addresses;
  std::string public_url;
  bool plain_http = false;
  bool sqs_accept_unenforced = false;
  bool sqs_topics = false;
};

struct Serve {
  std::string config_file;
  std::string log_level = "info";
  std::string directory;
  std::vector<std::string> addresses;
  TlsOptions tls;
  std::vector<std::uint32_t> allowed_uids;
  bool plain_tcp = false;
  ServeHttp http;
  /// Only its limits are set.
  NodeOptions node = {.trim_heap = true};
  bool no_compact = false;
  // Only for a peer of a cluster, which `peers` makes it.
  std::vector<std::string> peers;
  std::string address;
  std::vector<std::string> local_addresses;
  /// Only what no listener needs is set.
  ClusterOptions cluster;
  std::string credentials_file;
};

}  // namespace peerq::tool
