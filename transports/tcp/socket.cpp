#include "socket.hpp"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "os/net/sockets.hpp"

namespace peerq::tcp {

namespace {

/// The kernel would otherwise queue several MiB, seconds of a slow link, that `unsent_bytes` does not show
/// and that keep arriving after this process has died. Bytes in flight are not limited by this.
constexpr int kernel_unsent_max = 256 * 1024;
/// The most that `TCP_KEEPIDLE` accepts.
constexpr std::chrono::seconds probe_idle_max{32'767};
/// So few unacknowledged bytes may only be waiting for a delayed acknowledgement.
constexpr int negligible_backlog_bytes = 2 * 1024;

/// The fields of the kernel's `tcp_info` that are needed here. The C library's declaration ends too early,
/// and the kernel's header conflicts with it. The layout is a stable interface. Linux has `rcv_ooopack`
/// since 5.4, and the other fields since 4.1.
struct KernelTcpInfo {
  std::array<std::uint8_t, 2> unused_1;
  std::uint8_t retransmits;
  std::array<std::uint8_t, 13> unused_2;
  std::uint32_t snd_mss;
  std::array<std::uint32_t, 2> unused_3;
  std::uint32_t sacked;
  std::array<std::uint32_t, 9> unused_4;
  std::uint32_t rtt;
  std::array<std::uint32_t, 12> unused_5;
  std::uint64_t bytes_acked;
  std::uint64_t bytes_received;
  std::array<std::uint32_t, 22> unused_6;
  /// The packets that have arrived out of order.
  std::uint32_t rcv_ooopack;
};
static_assert(offsetof(KernelTcpInfo, retransmits) == offsetof(tcp_info, tcpi_retransmits));
static_assert(offsetof(KernelTcpInfo, snd_mss) == offsetof(tcp_info, tcpi_snd_mss));
static_assert(offsetof(KernelTcpInfo, sacked) == offsetof(tcp_info, tcpi_sacked));
static_assert(offsetof(KernelTcpInfo, rtt) == offsetof(tcp_info, tcpi_rtt));
static_assert(offsetof(KernelTcpInfo, bytes_acked) == 120 && offsetof(KernelTcpInfo, rcv_ooopack) == 224);

std::optional<KernelTcpInfo> kernel_tcp_info(int socket) noexcept {
  KernelTcpInfo info{};
  socklen_t size = sizeof info;
  if (::getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return std::nullopt;
  if (size < offsetof(KernelTcpInfo, unused_6)) return std::nullopt;
  return info;
}

/// The bytes in the socket's send buffer, whether unsent or unacknowledged.
int kernel_backlog(int socket) noexcept {
  int bytes = 0;
  return ::ioctl(socket, SIOCOUTQ, &bytes) == 0 ? bytes : 0;
}

}  // namespace

void set_options(int socket, std::chrono::seconds keepalive_time) noexcept {
  const int seconds = static_cast<int>(std::max(keepalive_time, std::chrono::seconds(1)).count());
  os::set_socket_option(socket, IPPROTO_TCP, TCP_NODELAY, 1);
  os::set_socket_option(socket, IPPROTO_TCP, TCP_NOTSENT_LOWAT, kernel_unsent_max);
  os::set_socket_option(socket, SOL_SOCKET, SO_KEEPALIVE, 1);
  os::set_socket_option(socket, IPPROTO_TCP, TCP_KEEPIDLE, seconds);
  os::set_socket_option(socket, IPPROTO_TCP, TCP_KEEPINTVL, std::max(seconds / 3, 1));
  os::set_socket_option(socket, IPPROTO_TCP, TCP_KEEPCNT, 3);
}

void SocketState::attach(int socket) noexcept {
  const std::lock_guard lock(mutex_);
  socket_ = socket;
}

void SocketState::detach(bool is_abandoned) noexcept {
  const std::lock_guard lock(mutex_);
  const int socket = std::exchange(socket_, -1);
  if (socket < 0 || !is_abandoned) return;
  const bool is_retransmitting = kernel_tcp_info(socket).value_or(KernelTcpInfo()).retransmits != 0;
  if (!is_retransmitting && kernel_backlog(socket) <= negligible_backlog_bytes) return;
  const linger reset{.l_onoff = 1, .l_linger = 0};
  ::setsockopt(socket, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
}

std::optional<port::ConnectionProgress> SocketState::progress() const noexcept {
  const std::lock_guard lock(mutex_);
  if (socket_ < 0) return std::nullopt;
  const auto info = kernel_tcp_info(socket_);
  if (!info) return std::nullopt;
  const auto backlog = static_cast<std::uint64_t>(kernel_backlog(socket_));
  // While a lost segment is repeated, only the selective acknowledgements of later ones show progress.
  const std::uint64_t selective = std::min(std::uint64_t{info->sacked} * info->snd_mss, backlog);
  // The count of all packets would include the retransmissions of a peer that this host no longer reaches.
  const std::uint64_t new_data = info->bytes_received + info->rcv_ooopack;
  return port::ConnectionProgress{.acknowledged_bytes = info->bytes_acked + selective,
                                  .pending_bytes = backlog - selective,
                                  .received_packets = new_data,
                                  .round_trip = std::chrono::microseconds(info->rtt)};
}

void SocketState::postpone_probes(std::chrono::milliseconds time) noexcept {
  const std::lock_guard lock(mutex_);
  if (socket_ < 0) return;
  socklen_t size = sizeof probe_after_;
  if (probe_after_ == 0 && ::getsockopt(socket_, IPPROTO_TCP, TCP_KEEPIDLE, &probe_after_, &size) != 0)
    return;
  const auto idle = std::chrono::seconds(probe_after_) + std::chrono::ceil<std::chrono::seconds>(time);
  os::set_socket_option(socket_, IPPROTO_TCP, TCP_KEEPIDLE,
                        static_cast<int>(std::min(idle, probe_idle_max).count()));
}

}  // namespace peerq::tcp
