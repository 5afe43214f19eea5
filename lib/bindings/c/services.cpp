// Opening and closing services, also at exit.

#include "bindings/c/services.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdlib>

#include "bindings/c/calls.hpp"
#include "bindings/c/options.hpp"
#include "peerq/client.hpp"
#include "peerq/cluster_credentials.hpp"
#include "peerq/detail/declaration_support.hpp"
#include "peerq/detail/parameters.hpp"
#include "peerq/node.hpp"

namespace peerq::c {

namespace {

/// Closes the services that are still open when the process exits, so that `interval` queues are written and
/// a connection's session ends at once. Those with TLS have a list of their own, whose handler is registered
/// after TLS has been set up, and so runs while it still works. **Thread** any.
template <bool UsesTls>
class ExitList {
 public:
  static void add(const SharedService& service) {
    ExitList& list = of_this_process();
    const std::lock_guard lock(list.mutex_);
    std::erase_if(list.services_, [](const auto& weak) { return weak.expired(); });
    list.services_.push_back(service);
  }

 private:
  /// A forked child makes a list of its own, because the mutex of its parent's may be locked. No list is ever
  /// destroyed.
  static ExitList& of_this_process() {
    ExitList* seen = current().load();
    while (seen == nullptr || seen->owner_ != os::process_id()) {
      auto made = std::make_unique<ExitList>();
      made->parent_ = seen;
      if (!current().compare_exchange_strong(seen, made.get())) continue;
      if (seen == nullptr) std::atexit(close_all);  // a child inherits the handler
      seen = made.release();
    }
    return *seen;
  }

  static void close_all() noexcept {
    ExitList& list = *current().load();
    if (list.owner_ != os::process_id()) return;
    guarded(nullptr, [&] {
      const std::lock_guard lock(list.mutex_);
      for (const auto& weak : list.services_) {
        if (const SharedService service = weak.lock()) (void)service->close();
      }
    });
  }

  static std::atomic<ExitList*>& current() noexcept {
    static std::atomic<ExitList*> list{nullptr};
    return list;
  }

  const pid_t owner_ = os::process_id();
  /// Keeps the inherited list reachable for leak checkers.
  ExitList* parent_ = nullptr;
  std::mutex mutex_;
  std::vector<std::weak_ptr<OpenService>> services_;
};

void read_tls_options(OptionReader& in, TlsOptions& tls) {
  in.text("tls_certificate", tls.certificate_file);
  in.text("tls_key", tls.key_file);
  in.text("tls_authority", tls.authority_file);
}

NodeOptions read_node_options(OptionReader& in, const char* directory, const ServiceLog& log) {
  NodeOptions options{.data_dir = directory};
  options.max_disk_bytes = in.size("max_disk_bytes", options.max_disk_bytes);
  options.memory_budget = in.size("memory_budget", options.memory_budget);
  options.max_waiting_bytes = in.size("max_waiting_bytes", options.max_waiting_bytes);
  in.duration("call_timeout", options.call_timeout);
  options.observer = log.make_observer(in);
  return options;
}

void read_cluster_options(OptionReader& in, ClusterOptions& cluster) {
  in.text("address", cluster.address);
  in.text("listen", cluster.listen);
  for (const std::string_view list : in.all("peers")) append_list(list, cluster.peers);
  in.text("key_file", cluster.key_file);
  in.text("second_key_file", cluster.second_key_file);
  in.text("credentials_file", cluster.credentials_file);
  in.text("zone", cluster.zone);
  in.flag("auto_join", cluster.auto_join);
  in.duration("election_timeout", cluster.election_timeout);
  in.duration("forming_timeout", cluster.forming_timeout);
  in.flag("plain_tcp", cluster.plain_tcp);
  in.flag("insecure", cluster.insecure);
  read_tls_options(in, cluster.tls);
}

ClientOptions read_client_options(const peerq_options* given, const ServiceLog& log, bool& celery_rules) {
  OptionReader in(given);
  ClientOptions options;
  in.text("user", options.credentials.user);
  in.bytes("password", options.credentials.password);
  in.text("key_file", options.credentials.key_file);
  in.flag("insecure", options.credentials.insecure);
  in.duration("connect_timeout", options.connect_timeout);
  in.duration("keep_alive", options.keep_alive);
  in.duration("call_timeout", options.call_timeout);
  options.observer = log.make_observer(in);
  read_tls_options(in, options.tls);
  std::string credentials_file;
  in.text("credentials_file", credentials_file);
  in.flag("celery_rules", celery_rules);
  in.finish("a connection");
  if (credentials_file.empty()) return options;
  return with_cluster_credentials(credentials_file, std::move(options)).value();
}

CertificateOptions read_certificate_options(const peerq_options* given) {
  OptionReader in(given);
  CertificateOptions options;
  in.duration("valid_for", options.valid_for);
  in.finish("a certificate");
  return options;
}

template <class Service>
std::unique_ptr<ServiceHandle> service_handle(Result<Service> opened, std::unique_ptr<ServiceLog> log,
                                              bool uses_tls = false) {
  auto handle = std::make_unique<ServiceHandle>();
  const auto service = std::make_shared<Service>(std::move(opened).value());
  handle->service = std::make_shared<OpenService>(service, std::move(log));
  if (uses_tls) {
    ExitList<true>::add(handle->service);
  } else {
    ExitList<false>::add(handle->service);
  }
  return handle;
}

/// A receive that starts after several releases or at a timer, whichever comes first. **Thread** any.
class DelayedReceive {
 public:
  DelayedReceive(std::size_t releases, Task receive) : releases_(releases), receive_(std::move(receive)) {}

  void note_release() {
    if (releases_.fetch_sub(1) == 1) start();
  }
  void start() {
    if (!has_started_.exchange(true)) receive_();
  }

 private:
  std::atomic<std::size_t> releases_;
  std::atomic<bool> has_started_{false};
  Task receive_;
};

}  // namespace

OpenService::~OpenService() {
  guarded(nullptr, [this] { (void)close(); });
}

void OpenService::add_awaited_call(const SharedCall& call) {
  const std::lock_guard lock(awaited_calls_mutex_);
  if (awaited_calls_.size() == awaited_calls_.capacity()) {
    std::erase_if(awaited_calls_, [](const auto& weak) { return weak.expired(); });
    awaited_calls_.reserve(2 * awaited_calls_.size());
  }
  awaited_calls_.push_back(call);
}

SharedWorker OpenService::worker_of(const Queue& queue, const WorkerKey& key) {
  const std::lock_guard lock(workers_mutex_);
  std::erase_if(workers_, [](const auto& entry) { return entry.second.expired(); });
  for (const auto& [known_key, weak] : workers_) {
    if (SharedWorker known = known_key == key ? weak.lock() : nullptr) return known;
  }
  auto made = std::make_shared<detail::LoopWorker>(queue, key.options);
  workers_.emplace_back(key, made);
  return made;
}

/// Without a queue, it returns those of all.
std::vector<SharedWorker> OpenService::workers_of(std::optional<QueueId> queue) {
  std::vector<SharedWorker> found;
  const std::lock_guard lock(workers_mutex_);
  for (const auto& [key, weak] : workers_) {
    if (queue && key.queue != *queue) continue;
    if (auto worker = weak.lock()) found.push_back(std::move(worker));
  }
  return found;
}

std::vector<SharedWorker> OpenService::start_releases(const Queue& queue, const detail::LoopWorker* spared) {
  std::vector<SharedWorker> releasing;
  for (const auto& worker : workers_of(detail::Access::handle(queue)->id)) {
    if (worker.get() != spared && worker->flush()) releasing.push_back(worker);
  }
  return releasing;
}

void OpenService::release_ahead_then(const Queue& queue, Task receive, const detail::LoopWorker* spared) {
  const auto releasing = start_releases(queue, spared);
  if (releasing.empty()) return receive();
  const auto delayed = std::make_shared<DelayedReceive>(releasing.size(), std::move(receive));
  for (const auto& worker : releasing) worker->after_flush([delayed] { delayed->note_release(); });
  const auto give_up = [weak = std::weak_ptr<DelayedReceive>(delayed)] {
    if (const auto waiting = weak.lock()) waiting->start();
  };
  detail::NodeState& node = *detail::Access::handle(queue)->node;
  node.call_at(node.core().clock().steady() + brief_wait, give_up);
}

void OpenService::release_ahead(const Queue& queue, Milliseconds patience) {
  const auto releasing = start_releases(queue);
  if (releasing.empty()) return;
  const auto deadline = CallState::Clock::now() + patience;
  for (const auto& worker : releasing) worker->await_flush(deadline);
}

/// Returns false if a settlement that was neither stopped nor cancelled got no answer.
bool OpenService::await_calls(std::chrono::steady_clock::time_point deadline) {
  std::vector<std::weak_ptr<CallState>> calls;
  {
    const std::lock_guard lock(awaited_calls_mutex_);
    calls.swap(awaited_calls_);
  }
  for (const auto& weak : calls) {
    const SharedCall call = weak.lock();
    if (call == nullptr || call->kind() == CallState::Kind::settlement) continue;
    call->limit_wait();
    call->request_stop();
  }
  bool are_answered = true;
  for (const auto& weak : calls) {
    const SharedCall call = weak.lock();
    if (call != nullptr && !call->await_answer(deadline)) are_answered = false;
  }
  return are_answered;
}

/// Receives and settlements get three quarters of the time, as the handlers of a consumer do.
Result<void> OpenService::close(Milliseconds timeout) {
  if (detail::Access::state(*queues_)->is_stranded()) return errc::forked;  // No open call could be stopped.
  const std::lock_guard lock(closing_);
  const auto deadline = CallState::Clock::now() + timeout;
  const auto workers = workers_of(std::nullopt);
  for (const auto& worker : workers) worker->stop();
  const bool are_answered = await_calls(deadline - timeout / 4);
  for (const auto& worker : workers) worker->await_flush(deadline - timeout / 4);
  const auto left = std::chrono::ceil<Milliseconds>(deadline - CallState::Clock::now());
  auto closed = queues_->close(std::max(left, timeout / 4));
  log_.reset();
  if (closed && !are_answered)
    return Error(errc::timeout, "the service is closed, but the outcome of some settlements is unknown");
  return closed.error() == errc::closed ? Result<void>() : closed;
}

}  // namespace peerq::c

using namespace peerq;
using namespace peerq::c;

int peerq_open(const char* directory, const peerq_options* options, peerq_service** service,
               peerq_error** error) {
  return returning(service, "service", error, [&] {
    auto log = std::make_unique<ServiceLog>(options, text_argument(directory, "directory"));
    OptionReader in(options);
    NodeOptions node = read_node_options(in, directory, *log);
    in.flag("allow_memory_queues", node.allow_memory_queues);
    in.flag("yield_host", node.yield_host);
    bool celery_rules = false;
    in.flag("celery_rules", celery_rules);
    in.finish("a directory");
    auto opened = Client::open(node);
    if (opened && celery_rules) detail::trust_declarations(*opened);
    return service_handle(std::move(opened), std::move(log));
  });
}

int peerq_open_peer(const char* directory, const peerq_options* options, peerq_service** service,
                    peerq_error** error) {
  return returning(service, "service", error, [&] {
    auto log = std::make_unique<ServiceLog>(options, text_argument(directory, "directory"));
    OptionReader in(options);
    NodeOptions node = read_node_options(in, directory, *log);
    in.flag("shared", node.shared);
    read_cluster_options(in, node.cluster.emplace());
    in.finish("a peer");
    const bool uses_tls =
        !node.cluster->tls.certificate_file.empty() || !node.cluster->credentials_file.empty();
    return service_handle(Node::open(node), std::move(log), uses_tls);
  });
}

int peerq_connect(const char* addresses, const peerq_options* options, peerq_service** service,
                  peerq_error** error) {
  return returning(service, "service", error, [&] {
    std::vector<std::string> list;
    append_list(text_argument(addresses, "addresses"), list);
    std::string source;
    for (const std::string& address : list)
      source += (source.empty() ? "" : ",") + detail::input::without_password(address);
    auto log = std::make_unique<ServiceLog>(options, source);
    bool celery_rules = false;
    const ClientOptions client = read_client_options(options, *log, celery_rules);
    const bool uses_tls = std::string_view(addresses).contains("tls://") ||
                          !client.tls.authority_file.empty() || !client.tls.certificate_file.empty();
    auto connected = Client::connect(list, client);
    if (connected && celery_rules) detail::trust_declarations(*connected);
    return service_handle(std::move(connected), std::move(log), uses_tls);
  });
}

int peerq_create_key(const char* path, peerq_error** error) {
  return guarded(error, [&] { create_login_key(std::string(text_argument(path, "path"))).value(); });
}

int peerq_create_cluster_credentials(const char* path, const char* hosts, const peerq_options* options,
                                     peerq_error** error) {
  return guarded(error, [&] {
    const std::string file(text_argument(path, "path"));
    std::vector<std::string> list;
    if (hosts != nullptr) append_list(hosts, list);
    create_cluster_credentials(file, list, read_certificate_options(options)).value();
  });
}

int peerq_renew_cluster_credentials(const char* path, const char* added_hosts, const peerq_options* options,
                                    peerq_error** error) {
  return guarded(error, [&] {
    const std::string file(text_argument(path, "path"));
    std::vector<std::string> list;
    if (added_hosts != nullptr) append_list(added_hosts, list);
    renew_cluster_credentials(file, list, read_certificate_options(options)).value();
  });
}

int peerq_close(peerq_service* service, peerq_error** error) {
  return guarded(error, [&] { service_of(service)->close().value(); });
}

int peerq_close_within(peerq_service* service, int timeout_ms, peerq_error** error) {
  return guarded(error, [&] {
    OpenService& opened = *service_of(service);
    if (timeout_ms < 0) refuse_argument("timeout_ms", "is negative");
    opened.close(Milliseconds(timeout_ms)).value();
  });
}

void peerq_service_free(peerq_service* service) { free_handle<ServiceHandle>(service); }
