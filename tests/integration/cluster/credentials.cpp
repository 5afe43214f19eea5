// A cluster's credentials file, through the C++ interface. tests/interfaces/tool/credentials.sh covers the
// tool, and tests/release/deployment/examples.py peers on separate networks.

#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <future>
#include <iterator>
#include <string>
#include <thread>
#include <vector>

#include "harness/storage/whole_file.hpp"
#include "integration/support/recorded_log.hpp"
#include "os/net/tls_renewal.hpp"
#include "peerq/base/credentials_file.hpp"
#include "peerq/node_access.hpp"
#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "support/certificates.hpp"
#include "support/eventually.hpp"
#include "support/net/local_peers.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::credentials {

using Catch::Matchers::ContainsSubstring;
using Hosts = std::vector<std::string>;
namespace fs = std::filesystem;

namespace {

void write_private(const std::string& path, const std::string& text) {
  std::ofstream(path) << text;
  fs::permissions(path, fs::perms::owner_read | fs::perms::owner_write);
}

/// The hosts that a transport presents at this moment.
Result<Hosts> presented(port::Transport& transport) {
  const auto identity = transport.own_identity("tls://localhost:1");
  if (!identity) return identity.error();
  return identity->certificate_hosts;
}

Result<Hosts> hosts_in(const std::string& path) {
  return presented(*make_tcp_transport({.tls = credentials_tls(path)}));
}

struct Site {
  Site() {
    const Hosts addresses{"tls://localhost:" + free_port(), "tls://127.0.0.1:" + free_port(),
                          "127.0.0.1:" + free_port()};
    public_file = create_cluster_credentials(file, addresses).value().public_file;
    for (const std::string& address : addresses) {
      peers.push_back(
          {.data_dir = directory.inside(std::to_string(peers.size())),
           .observer = log,
           .cluster = ClusterOptions{
               .address = address, .peers = addresses, .auto_join = true, .credentials_file = file}});
    }
  }

  void start() {
    std::vector<std::future<Result<Node>>> openings;
    openings.reserve(peers.size());
    for (const NodeOptions& one : peers) openings.push_back(std::async(std::launch::async, &Node::open, one));
    for (auto& opening : openings) nodes.push_back(opening.get().value());
  }

  /// A peer answers `unreachable` until it is sure of its users.
  Result<Client> connect(std::size_t peer, const ClientOptions& options) const {
    Result<Client> client = Error(errc::unreachable);
    eventually([&] {
      client = Client::connect({peers[peer].cluster->address}, options);
      return client.error() != errc::unreachable;
    });
    return client;
  }

  /// Copies the cluster key out of a credentials file.
  static std::string key_file_of(const std::string& path) {
    const std::string text = read_file(path);
    write_private(path + ".key", text.substr(text.find("peerq key 1")));
    return path + ".key";
  }

  std::string other_clusters_file() const {
    REQUIRE(create_cluster_credentials(directory.inside("other.pem"), {"localhost", "127.0.0.1"}));
    return directory.inside("other.pem");
  }

  TemporaryDirectory directory;
  std::string file = directory.inside("cluster.pem");
  std::string public_file;
  std::shared_ptr<RecordedLog> log = std::make_shared<RecordedLog>();
  std::vector<NodeOptions> peers;
  std::vector<Node> nodes;
};

using Parts = peerq::detail::CredentialsFile;
using Certificate = std::shared_ptr<X509>;
using Bio = std::unique_ptr<BIO, void (*)(BIO*)>;
constexpr std::time_t minute = 60;
constexpr std::time_t hour = 60 * minute;
constexpr std::time_t day = 24 * hour;

Parts parts_of(const std::string& path) { return peerq::detail::read_credentials_file(path).value(); }

Certificate parse_certificate(const std::string& text) {
  const Bio bio(BIO_new_mem_buf(text.c_str(), -1), BIO_free_all);
  return {PEM_read_bio_X509(bio.get(), nullptr, nullptr, nullptr), X509_free};
}

std::time_t seconds_of(const ASN1_TIME* time) {
  std::tm fields{};
  REQUIRE(ASN1_TIME_to_tm(time, &fields) == 1);
  return ::timegm(&fields);
}

std::time_t begin_of(const Certificate& one) { return seconds_of(X509_get0_notBefore(one.get())); }
std::time_t end_of(const Certificate& one) { return seconds_of(X509_get0_notAfter(one.get())); }

/// Rewrites a certificate in the file as if it had been signed `age` seconds ago, for `lifetime` seconds.
Certificate redate(const std::string& path, std::string Parts::* part, std::time_t age,
                   std::time_t lifetime) {
  const Parts parts = parts_of(path);
  Certificate certificate = parse_certificate(parts.*part);
  const std::time_t signed_at = std::time(nullptr) - age;
  ASN1_TIME_set(X509_getm_notBefore(certificate.get()), signed_at - day);
  ASN1_TIME_set(X509_getm_notAfter(certificate.get()), signed_at + lifetime);
  const Bio key_text(BIO_new_mem_buf(parts.authority_key.c_str(), -1), BIO_free_all);
  const std::shared_ptr<EVP_PKEY> key(PEM_read_bio_PrivateKey(key_text.get(), nullptr, nullptr, nullptr),
                                      EVP_PKEY_free);
  REQUIRE(X509_sign(certificate.get(), key.get(), EVP_sha256()) > 0);
  const Bio written(BIO_new(BIO_s_mem()), BIO_free_all);
  REQUIRE(PEM_write_bio_X509(written.get(), certificate.get()) == 1);
  char* data = nullptr;
  const auto size = static_cast<std::size_t>(BIO_get_mem_data(written.get(), &data));
  std::string text = read_file(path);
  write_private(path, text.replace(text.find(parts.*part), (parts.*part).size(), data, size));
  return certificate;
}

/// Whether the certificates have the same names, key and extensions.
bool differ_only_in_period(const Certificate& a, const Certificate& b) {
  bool is_same = X509_subject_name_cmp(a.get(), b.get()) == 0 &&
                 X509_issuer_name_cmp(a.get(), b.get()) == 0 &&
                 EVP_PKEY_eq(X509_get0_pubkey(a.get()), X509_get0_pubkey(b.get())) == 1 &&
                 X509_get_ext_count(a.get()) == X509_get_ext_count(b.get());
  for (int i = 0; is_same && i < X509_get_ext_count(a.get()); ++i) {
    auto* const of_a = X509_get_ext(a.get(), i);
    auto* const of_b = X509_get_ext(b.get(), i);
    is_same = X509_EXTENSION_get_critical(of_a) == X509_EXTENSION_get_critical(of_b) &&
              ASN1_STRING_cmp(X509_EXTENSION_get_data(of_a), X509_EXTENSION_get_data(of_b)) == 0;
  }
  return is_same;
}

/// A single node with a server that presents the certificate of the site's file.
struct ServedFile {
  explicit ServedFile(const Site& site)
      : public_file(site.public_file),
        node(Node::open({.data_dir = site.directory.inside("single"), .observer = log}).value()),
        server(Server::start(node, {"tls://127.0.0.1:0"}, {.tls = credentials_tls(site.file)}).value()) {}

  /// The certificate that a plain OpenSSL client gets, and has verified with the public file.
  Certificate shown() const {
    const std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
    REQUIRE(SSL_CTX_load_verify_file(context.get(), public_file.c_str()) == 1);
    const Bio connection(BIO_new_ssl_connect(context.get()), BIO_free_all);
    const std::string target = server.addresses().front().substr(std::string_view("tls://").size());
    BIO_set_conn_hostname(connection.get(), target.c_str());
    REQUIRE(BIO_do_handshake(connection.get()) == 1);
    SSL* ssl = nullptr;
    BIO_get_ssl(connection.get(), &ssl);
    CHECK(SSL_get_verify_result(ssl) == X509_V_OK);
    return {SSL_get1_peer_certificate(ssl), X509_free};
  }

  std::time_t metric() const { return NodeAccess(node).certificate_expiry().ms / 1'000; }

  std::string public_file;
  std::shared_ptr<RecordedLog> log = std::make_shared<RecordedLog>();
  Node node;
  Server server;
};

void sleep_past(std::time_t second) {
  std::this_thread::sleep_until(std::chrono::system_clock::from_time_t(second) + Milliseconds(50));
}

}  // namespace

TEST_CASE("credentials file: S117 it forms a cluster and administers it, and nothing less gives a right") {
  Site site;
  site.start();
  const ClientOptions owner = with_cluster_credentials(site.file).value();
  for (std::size_t peer = 0; peer < 3; ++peer) {  // two are followers
    const std::string name = "queue" + std::to_string(peer);
    Client client = site.connect(peer, owner).value();
    Queue queue = client.declare_queue(name, {}).value();
    REQUIRE(queue.send("one"));
    CHECK(client.cluster_status().value().peers.size() == 3);
    CHECK_THAT(site.log->text(), ContainsSubstring("audit: the owner: create queue \"" + name));
  }
  CHECK_THAT(site.log->text(),
             ContainsSubstring("audit: the owner: log in with the credentials file from tls://127."));

  // This user has the name that is in the certificate.
  REQUIRE(site.nodes[0].add_user("localhost", {.password = "a password"}));
  const TlsOptions trusting{.authority_file = site.public_file};
  Client user = site.connect(0, {.credentials = {"localhost", "a password"}, .tls = trusting}).value();
  CHECK(user.cluster_status().error() == errc::permission_denied);
  CHECK(site.connect(0, {.tls = trusting}).error() == errc::auth_required);
  CHECK(site.connect(0, {.tls = owner.tls}).error() == errc::auth_required);
  CHECK(site.connect(0, {.credentials = owner.credentials, .tls = trusting}).error() == errc::auth_failed);
  CHECK(site.nodes[0].add_user(owner.credentials.user, {}).error() == errc::invalid_name);
  CHECK_THAT(site.connect(0, {.tls = {.authority_file = site.file}}).error().detail,
             ContainsSubstring("use its public file"));
  CHECK_THAT(site.connect(0, with_cluster_credentials(site.other_clusters_file()).value()).error().detail,
             ContainsSubstring("belongs to another cluster"));

  std::ifstream secrets(site.file);
  for (std::string line; std::getline(secrets, line);) {
    if (line.size() > 20) CHECK_THAT(site.log->text(), !ContainsSubstring(line));
  }
  site.nodes.erase(site.nodes.begin() + 1, site.nodes.end());
  CHECK(site.connect(0, owner).value().cluster_status());  // without a quorum
}

TEST_CASE("credentials file: S117 it works beside a peer with separate files, whose key gains no right") {
  Site site;
  const Authority authority(site.directory.path(), "authority");
  const CertificateFiles own = authority.issue("peer", {"peer", "IP:127.0.0.1"});
  const std::string old_key = site.directory.inside("old.key");
  REQUIRE(create_login_key(old_key));
  const std::string both = site.directory.inside("both.crt");
  write_private(both, read_file(authority.file()) + read_file(site.public_file));
  for (NodeOptions& peer : site.peers) {
    peer.cluster->second_key_file = old_key;
    peer.cluster->tls.authority_file = authority.file();
  }
  ClusterOptions& separate = *site.peers[2].cluster;
  separate.credentials_file.clear();
  separate.key_file = old_key;
  separate.second_key_file = site.file;
  separate.tls = {own.certificate, own.key, both};
  site.start();

  ClientOptions owner = with_cluster_credentials(site.file, {.tls = {.authority_file = both}}).value();
  REQUIRE(site.connect(0, owner).value().add_user("ann", {}));
  CHECK(site.connect(2, owner).error() == errc::auth_failed);
  owner.credentials.key_file = old_key;
  CHECK(site.connect(0, owner).error() == errc::auth_failed);
  CHECK(site.connect(2, owner).error() == errc::auth_failed);
  const CertificateFiles ann = authority.issue("ann", {"ann", "DNS:ann"});
  CHECK(site.connect(0, {.tls = {ann.certificate, ann.key, site.public_file}}));
}

TEST_CASE("credentials file: a wrong file or option is named before the data directory is made") {
  Site site;
  const ClusterOptions good = *site.peers[0].cluster;
  ClusterOptions& options = *site.peers[0].cluster;
  const auto refused = [&](const std::string& cause) {
    options.forming_timeout = Milliseconds(1);
    CHECK_THAT(Node::open(site.peers[0]).error().detail, ContainsSubstring(cause));
    CHECK_FALSE(fs::exists(site.peers[0].data_dir));
    options = good;
  };
  options.credentials_file += ".missing";
  refused("cluster.pem.missing does not exist");
  options.credentials_file = site.public_file;
  refused("like the public file");
  options.credentials_file = Site::key_file_of(site.file);
  refused("another kind of file");
  options.credentials_file = read_file(site.file);
  refused("not its contents");
  options.address = "tls://0.0.0.0:7400";
  refused("is only for listening");
  options.peers[1] = "tcp://127.0.0.1:7400";
  refused("must be tls://");
  options.key_file = Site::key_file_of(site.file);
  refused("leave out `cluster.key_file`");
  options.tls.certificate_file = site.public_file;
  refused("leave out `certificate_file`");
  options.auto_join = false;
  refused("needs `auto_join`");
  options.transports = all_transports();
  refused("credentials_tls");

  const std::string usable = read_file(site.file);
  redate(site.file, &Parts::certificate, -2 * day, day);
  refused("cluster.pem is not valid before 2");
  redate(site.file, &Parts::certificate, 2 * day, day);
  redate(site.file, &Parts::authority, 2 * day, day);
  refused("cluster.pem expired at 2");
  write_private(site.file, usable);
  CHECK(hosts_in(site.file));
  fs::permissions(site.file, fs::perms::others_read, fs::perm_options::add);
  refused("chmod 600");
  CHECK(renew_cluster_credentials(site.file).error() == errc::config_insecure);
  std::string altered = read_file(site.file);
  char& in_signature = altered.at(altered.rfind('\n', altered.find("-----END") - 2) - 10);
  in_signature = in_signature == 'A' ? 'B' : 'A';
  write_private(site.file, altered);
  refused("corrupt certificate or key");
}

TEST_CASE("credentials file: hosts are read as people type them, and within limits") {
  const TemporaryDirectory directory;
  const std::string file = directory.inside("cluster.pem");
  for (const char* host :
       {"", ",", "*", "*.example", "a*.b.example", "a..example", "a.example.", "0.0.0.0", "[::]:1",
        "10.0.0.0/8", "10.0.0.256", "7400", "shm:///run/a", "ann@a.example", "a%2cURI:b", "fe80::1%eth0"}) {
    CAPTURE(host);
    CHECK(create_cluster_credentials(file, {host}).error() == errc::invalid_argument);
  }
  CHECK_FALSE(create_cluster_credentials(file, {"a"}, {limits::certificate_lifetime_min - Milliseconds(1)}));
  CHECK_FALSE(create_cluster_credentials(file, {"a"}, {limits::certificate_lifetime_max + Milliseconds(1)}));
  CHECK(fs::is_empty(directory.path()));

  const Hosts typed{"A.Example",       "TLS://a.example:7400/, b:7400\r\n",
                    "*.queue.example", "10.0.0.1:1",
                    "FD00:0::1",       "tls://[fd00::2]:7400",
                    "[::1]",           "app_peer_1"};
  const Hosts read{"a.example", "b",   "*.queue.example", "10.0.0.1", "fd00::1",
                   "fd00::2",   "::1", "app_peer_1"};
  CHECK(create_cluster_credentials(file, typed, {limits::certificate_lifetime_max}).value().hosts == read);
  CHECK(hosts_in(file).value() == read);
  Hosts longest;
  const std::string label = "." + std::string(61, 'x');
  while (longest.size() + read.size() < limits::certificate_hosts_max) {
    longest.push_back(std::to_string(10'000 + longest.size()));
    for (int i = 0; i < 4; ++i) longest.back() += label;
  }
  REQUIRE(renew_cluster_credentials(file, longest));
  CHECK_THAT(renew_cluster_credentials(file, {"more"}).error().detail, ContainsSubstring("at most 256"));
  CHECK(hosts_in(file).value().size() == limits::certificate_hosts_max);
}

TEST_CASE("credentials file: creating overwrites nothing, and renewing changes only the certificate") {
  const Site site;
  const std::string before = read_file(site.file);
  const std::string public_text = read_file(site.public_file);
  CHECK(site.public_file == site.directory.inside("cluster.public.pem"));
  CHECK_THAT(public_text, !ContainsSubstring("PRIVATE KEY") && !ContainsSubstring("peerq key"));
  CHECK(fs::status(site.file).permissions() == fs::perms(0600));
  CHECK_THAT(create_cluster_credentials(site.file, {"a"}).error().detail, ContainsSubstring("--renew"));
  CHECK_FALSE(create_cluster_credentials(site.directory.inside("cluster"), {"a"}));  // the same public file
  CHECK(read_file(site.file) == before);

  const std::string link = site.directory.inside("link");
  fs::create_symlink("cluster.pem", link);
  fs::permissions(site.file, fs::perms(0440));
  const uid_t owner = ::geteuid() == 0 && ::chown(site.file.c_str(), 4321, 4321) == 0 ? 4321 : ::geteuid();
  std::vector<std::future<Result<CredentialsSummary>>> renewals;
  for (const char* host : {"a", "b", "c", "d"})
    renewals.push_back(
        std::async(std::launch::async, [&link, host] { return renew_cluster_credentials(link, {host}); }));
  for (auto& renewal : renewals) CHECK(renewal.get());
  CHECK(renew_cluster_credentials(link).value().hosts.size() == 6);

  struct stat status{};
  REQUIRE(::stat(site.file.c_str(), &status) == 0);
  CHECK(status.st_uid == owner);
  CHECK((status.st_mode & 0777) == 0440);
  CHECK(fs::is_symlink(link));
  CHECK(read_file(site.file).ends_with(before.substr(before.find("-----END"))));
  CHECK(read_file(site.public_file) == public_text);
  CHECK(std::distance(fs::directory_iterator(site.directory.path()), {}) == 3);
}

TEST_CASE("credentials file: line ends, blanks and a byte-order mark do not matter, but a missing end does") {
  const Site site;
  const std::string text = read_file(site.file);
  for (const std::string line_end : {"\r\n", "\r", " \n\n  "}) {
    std::string saved = "\xEF\xBB\xBF";
    for (const char c : text) saved += c == '\n' ? line_end : std::string(1, c);
    write_private(site.file, saved);
    CHECK(hosts_in(site.file).value() == Hosts{"localhost", "127.0.0.1"});
    REQUIRE(renew_cluster_credentials(site.file));
    CHECK(read_file(site.file).ends_with(text.substr(text.find("-----END"))));
  }
  write_private(site.file, text.substr(0, text.size() - 1));
  CHECK(hosts_in(site.file));
  for (std::size_t size = text.size() - 2; size > 50; size -= 23) {
    fs::resize_file(site.file, size);
    CHECK_THAT(hosts_in(site.file).error().detail, ContainsSubstring("is incomplete"));
  }
}

TEST_CASE("credentials file: S117 a listener takes a renewed file, and none that would cut it off") {
  const Site site;
  const std::string first = read_file(site.file);
  const Hosts hosts = renew_cluster_credentials(site.file, {"second"}).value().hosts;
  const std::string second = read_file(site.file);
  // Kubernetes updates a secret by renaming a link to its directory.
  const fs::path root = site.directory.path();
  int version = 0;
  const auto mount = [&](const std::string& text) {
    const fs::path folder = root / ("version" + std::to_string(++version));
    fs::create_directory(folder);
    write_private(folder / "secret", text);
    fs::create_symlink(folder, root / "next");
    fs::rename(root / "next", root / "..data");
  };
  mount(first);
  fs::create_symlink("..data/secret", root / "secret");
  const auto transport = make_tcp_transport({.tls = credentials_tls(root / "secret")});
  const auto refuse = [](const auto&) { return std::shared_ptr<port::ConnectionHandler>(); };
  const auto listener = transport->listen("tls://127.0.0.1:0", {.observer = site.log}, refuse).value();
  mount(second);
  const auto is_ignored = [&](const std::string& text, const char* cause) {
    REQUIRE(presented(*transport).value() == hosts);
    mount(text);
    return eventually([&] {
      REQUIRE(presented(*transport).value() == hosts);
      return site.log->text().contains(cause);
    });
  };
  CHECK(is_ignored(first.substr(0, first.size() - 10), "is incomplete"));
  CHECK(is_ignored(read_file(site.other_clusters_file()), "now belongs to another cluster"));
  CHECK(is_ignored(first, "lacks a host"));

  const auto third = renew_cluster_credentials(site.file, {"third"}, {std::chrono::hours(1)}).value();
  mount(read_file(site.file));
  CHECK(eventually([&] { return presented(*transport).value() == third.hosts; }));
  const port::CertificateValidity validity = listener->certificate_validity().value();
  CHECK(validity.until - WallTime() == third.expires_at.time_since_epoch());
  CHECK(std::chrono::floor<std::chrono::minutes>(validity.until - validity.from) == std::chrono::hours(1));

  const Hosts fourth = renew_cluster_credentials(site.file, {"fourth"}).value().hosts;
  redate(site.file, &Parts::certificate, 2 * day, hour);
  mount(read_file(site.file));
  CHECK(presented(*transport).value() == fourth);
  CHECK(listener->certificate_validity().value().until.ms / 1'000 > std::time(nullptr));
}

TEST_CASE("credentials file: S117 a peer's own host survives renewals and reloads, and is not written") {
  const Site site;
  redate(site.file, &Parts::certificate, 2 * day, hour);
  const std::string text = read_file(site.file);
  const auto transport = make_tcp_transport({.tls = credentials_tls(site.file)});
  if (GENERATE(false, true)) REQUIRE(presented(*transport));
  for (const char* address : {"tls://[FD00:0::1]:1", "tls://127.0.0.1:1", "tls://a.queue.example:1"})
    REQUIRE(transport->cover_own_address(address));
  CHECK(presented(*transport).value() == Hosts{"localhost", "127.0.0.1", "fd00::1", "a.queue.example"});
  CHECK(transport->check_own_certificate("tls://[fd00::1]:1", port::CertificateRole::server));
  CHECK(read_file(site.file) == text);

  REQUIRE(renew_cluster_credentials(site.file, {"*.queue.example"}));
  CHECK(presented(*transport).value() ==
        Hosts{"localhost", "127.0.0.1", "*.queue.example", "fd00::1", "a.queue.example"});
}

TEST_CASE("credentials file: S117 its certificate is served until the warning period, and then a new one") {
  const auto [age, lifetime, is_renewed] =
      GENERATE(table<std::time_t, std::time_t, bool>({{44 * minute, hour, false},
                                                      {45 * minute + 1, hour, true},
                                                      {700 * day - minute, 730 * day, false},
                                                      {700 * day + 1, 730 * day, true},
                                                      {3'000 * day, 730 * day, true}}));
  CAPTURE(age, lifetime);
  const Site site;
  const Certificate original = redate(site.file, &Parts::certificate, age, lifetime);
  const std::string text = read_file(site.file);
  const std::time_t started = std::time(nullptr);
  const ServedFile served(site);
  const Certificate shown = served.shown();
  CHECK((X509_cmp(shown.get(), original.get()) != 0) == is_renewed);
  CHECK(differ_only_in_period(shown, original));
  CHECK(end_of(shown) - begin_of(shown) == day + lifetime);
  if (is_renewed) {
    CHECK(end_of(shown) >= started + lifetime);
    CHECK(end_of(shown) <= std::time(nullptr) + lifetime + 1);  // `time` lags behind by a tick
    CHECK(X509_issuer_and_serial_cmp(shown.get(), original.get()) != 0);
  }
  CHECK(X509_cmp(served.shown().get(), shown.get()) == 0);
  CHECK(served.metric() == end_of(shown));
  CHECK(served.log->count(LogLevel::warning, "expires") == 0);
  CHECK(read_file(site.file) == text);
}

TEST_CASE("credentials file: a renewal follows a corrected clock, and works with the shortest lifetime") {
  const Site site;
  const Certificate original = redate(site.file, &Parts::certificate, 0, 1);
  const auto renewal = os::CertificateRenewal::read(site.file, original.get()).value();
  const std::time_t now = end_of(original) + 10;
  const auto successor = [&renewal](const Certificate& current, std::time_t second, int milliseconds = 0) {
    return Certificate(renewal.successor_of(current.get(), {second * 1'000 + milliseconds}));
  };
  const Certificate first = successor(original, now, 749);
  REQUIRE(end_of(first) == now + 1);
  CHECK(successor(first, now, 749) == nullptr);
  const Certificate second = successor(first, now, 750);
  REQUIRE(second != nullptr);
  CHECK(end_of(second) == now + 2);

  const Certificate corrected = successor(successor(original, now + 2 * day), now);
  REQUIRE(corrected != nullptr);
  CHECK(end_of(corrected) == now + 1);
  // The others accept the file's certificate, but none that is signed by a clock that is behind.
  CHECK(successor(original, now - 2 * day) == nullptr);
}

TEST_CASE("credentials file: S117 a running server renews its certificate, also while the file is gone") {
  const Site site;
  const Certificate original = redate(site.file, &Parts::certificate, 0, 4);
  const ServedFile served(site);
  fs::remove(site.file);
  Certificate previous = original;
  for (int round = 0; round < 2; ++round) {
    sleep_past(end_of(previous));
    const Certificate shown = served.shown();
    CHECK(end_of(shown) > end_of(previous));
    CHECK(end_of(shown) - begin_of(shown) == day + 4);
    previous = shown;
  }
  CHECK(served.metric() > end_of(original));
  CHECK(served.log->count(LogLevel::info, "renewed the certificate of " + site.file) >= 2);
  CHECK(served.log->count(LogLevel::warning, "expires") + served.log->count(LogLevel::error, "expired") == 0);
}

TEST_CASE("credentials file: S117 peers outlive their certificate, and restart after it has expired") {
  Site site;
  const Certificate original = redate(site.file, &Parts::certificate, 8, 12);
  site.start();
  const ClientOptions owner = with_cluster_credentials(site.file).value();
  sleep_past(end_of(original));
  // Each restarted peer dials, and is dialled by, peers that have run since before the expiry.
  for (std::size_t peer = 0; peer < 3; ++peer) {
    REQUIRE(site.nodes[peer].close());
    site.nodes[peer] = Node::open(site.peers[peer]).value();
    REQUIRE(site.connect(peer, owner).value().declare_queue("jobs", {}).value().send(std::to_string(peer)));
    const std::time_t expiry = NodeAccess(site.nodes[peer]).certificate_expiry().ms / 1'000;
    CHECK(expiry > end_of(original));
    CHECK(expiry <= std::time(nullptr) + 13);
  }
  site.nodes.clear();
  site.start();
  Client client = site.connect(0, owner).value();
  const Queue queue = client.declare_queue("jobs", {}).value();
  CHECK(queue.receive({.max_messages = 10}).value().size() == 3);
}

TEST_CASE("credentials file: S117 nobody accepts its expired certificate") {
  const Site site;
  redate(site.file, &Parts::certificate, 2 * day, day);
  // Without the authority's key, it cannot be renewed.
  const std::string copy = site.directory.inside("copy.pem");
  write_private(copy, parts_of(site.file).certificate + parts_of(site.file).certificate_key);
  const TlsOptions expired{copy, copy, site.public_file};

  const ServedFile served(site);
  CHECK_THAT(Client::connect(served.server.addresses(), {.tls = expired}).error().detail,
             ContainsSubstring("rejected the TLS connection") && ContainsSubstring("certificate expired"));
  const Server stale = Server::start(served.node, {"tls://127.0.0.1:0"}, {.tls = expired}).value();
  CHECK_THAT(Client::connect(stale.addresses(), {.tls = credentials_tls(site.file)}).error().detail,
             ContainsSubstring("certificate has expired; check the clocks"));
  CHECK(served.log->count(LogLevel::error, "has expired") == 1);
}

TEST_CASE("credentials file: S117 no certificate outlives the authority, whose end is announced") {
  const Site site;
  const Certificate authority = redate(site.file, &Parts::authority, 1'000 * day, 1'010 * day);
  SECTION("the last certificate") {
    redate(site.file, &Parts::certificate, 800 * day, 730 * day);
    const ServedFile served(site);
    const Certificate shown = served.shown();
    CHECK(end_of(shown) == end_of(authority));
    CHECK(X509_cmp(served.shown().get(), shown.get()) == 0);
    CHECK(served.metric() == end_of(authority));
    CHECK(served.log->count(LogLevel::warning, "or one in its chain, expires in 10 days") == 1);
  }
  SECTION("a short certificate") {
    redate(site.file, &Parts::certificate, day, hour);
    const ServedFile served(site);
    CHECK(served.metric() == end_of(served.shown()));
    CHECK(served.log->count(LogLevel::warning, "expires in 10 days; it cannot be renewed") == 1);
  }
}

}  // namespace peerq::test::credentials
