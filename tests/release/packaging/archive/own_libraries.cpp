// A program with its own fmt, OpenSSL and LMDB, which it uses while peerq stores messages and serves TLS.
// It needs cluster.pem in the current directory, and a system that trusts that file's authority.
#include <fmt/format.h>
#include <lmdb.h>
#include <openssl/ssl.h>

#include <peerq/fmt.hpp>
#include <peerq/http.hpp>
#include <peerq/peerq.hpp>
#include <peerq/server.hpp>

#include <cstdlib>
#include <optional>
#include <string>

namespace {

void require(bool holds, const char* what) {
  if (holds) return;
  fmt::print(stderr, "not true: {}\n", what);
  std::abort();
}

void use_own_lmdb() {
  require(std::string(mdb_version(nullptr, nullptr, nullptr)) == MDB_VERSION_STRING, "LMDB is ours");
  MDB_env* environment = nullptr;
  MDB_txn* transaction = nullptr;
  MDB_dbi table = 0;
  std::string text = "own";
  MDB_val row{text.size(), text.data()};
  require(mdb_env_create(&environment) == 0 &&
              mdb_env_open(environment, "own.mdb", MDB_NOSUBDIR, 0600) == 0 &&
              mdb_txn_begin(environment, nullptr, 0, &transaction) == 0 &&
              mdb_dbi_open(transaction, nullptr, 0, &table) == 0 &&
              mdb_put(transaction, table, &row, &row, 0) == 0 && mdb_txn_commit(transaction) == 0,
          "our LMDB stores a row");
  mdb_env_close(environment);
}

void use_own_openssl(const std::string& https_url) {
  require(OpenSSL_version_num() == OPENSSL_VERSION_NUMBER, "OpenSSL is ours");
  // OpenSSL accepts this call only before its first allocation.
  require(CRYPTO_set_mem_functions(nullptr, nullptr, nullptr) == 1, "peerq has not used our OpenSSL");
  SSL_CTX* context = SSL_CTX_new(TLS_client_method());
  BIO* connection = BIO_new_ssl_connect(context);
  const std::string host = https_url.substr(https_url.rfind('/') + 1);
  BIO_set_conn_hostname(connection, host.c_str());
  require(BIO_do_handshake(connection) == 1, "our OpenSSL connects to peerq's HTTPS server");
  BIO_free_all(connection);
  SSL_CTX_free(context);
}

// It is constructed before any use of TLS, so its destructor runs after the exit handlers.
struct Global {
  std::optional<peerq::Node> node;
  std::optional<peerq::Server> server;
  std::optional<peerq::Client> client;

  ~Global() {
    auto queue = client->open_queue("jobs").value();
    fmt::print("received at exit: {}\n", queue.receive().value().at(0).body());
  }
} global;

}  // namespace

int main() {
  const auto tls = peerq::credentials_tls("cluster.pem");
  const auto& node = global.node.emplace(peerq::Node::open({.data_dir = "own.peerq"}).value());
  global.server = peerq::Server::start(node, {"tls://127.0.0.1:0"}, {.tls = tls, .insecure = true}).value();
  auto https = peerq::HttpServer::start(node, {"https://127.0.0.1:0"}, {.tls = tls}).value();
  global.client = peerq::Client::connect(global.server->addresses()).value();
  auto queue = global.client->declare_queue("jobs").value();

  use_own_lmdb();
  use_own_openssl(https.addresses().front());
  queue.send("hello").value();
  require(fmt::format("{:>8}", peerq::errc::timeout) == " timeout", "our fmt formats peerq's types");
  fmt::print("fmtlib {}.{}.{}\n", FMT_VERSION / 10000, FMT_VERSION / 100 % 100, FMT_VERSION % 100);
  fmt::print("openssl {}\n", OPENSSL_VERSION_STR);
  fmt::print("lmdb {}.{}.{}\n", MDB_VERSION_MAJOR, MDB_VERSION_MINOR, MDB_VERSION_PATCH);
}
