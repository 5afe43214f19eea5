#include "channel.hpp"

#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "os/descriptors.hpp"
#include "system_error.hpp"

namespace peerq::shm {

namespace {

constexpr std::size_t files_max = 3;

Channel make_channel(os::Descriptor socket, Memory memory, bool is_listener) {
  const Ring incoming = memory.ring(is_listener ? 0 : 1);
  const Ring outgoing = memory.ring(is_listener ? 1 : 0);
  return {std::move(socket), std::move(memory), {}, {}, incoming, outgoing};
}

/// A socket message with space for descriptors. It cannot be copied, because it points to its own fields.
template <class Payload>
struct SocketMessage {
  explicit SocketMessage(Payload& payload) : part{&payload, sizeof payload} {
    head.msg_iov = &part;
    head.msg_iovlen = 1;
    head.msg_control = control.data();
    // Exclude the padding, in which the kernel would deliver another descriptor.
    head.msg_controllen = CMSG_LEN(files_max * sizeof(int));
  }
  SocketMessage(const SocketMessage&) = delete;
  SocketMessage& operator=(const SocketMessage&) = delete;

  iovec part;
  alignas(cmsghdr) std::array<char, CMSG_SPACE(files_max * sizeof(int))> control{};
  msghdr head{};
};

/// Takes ownership of all received descriptors, so that unexpected ones are closed too.
std::array<os::Descriptor, files_max> take_files(const msghdr& head) noexcept {
  std::array<os::Descriptor, files_max> files;
  const cmsghdr* const control = CMSG_FIRSTHDR(&head);
  if (control == nullptr || control->cmsg_level != SOL_SOCKET || control->cmsg_type != SCM_RIGHTS)
    return files;
  const std::size_t count = (control->cmsg_len - CMSG_LEN(0)) / sizeof(int);
  for (std::size_t i = 0; i < count && i < files_max; ++i) {
    int file = -1;
    std::memcpy(&file, CMSG_DATA(control) + i * sizeof file, sizeof file);
    files[i] = os::Descriptor(file);
  }
  return files;
}

}  // namespace

void Channel::wake_remote() const noexcept {
  // A write that fails on a full buffer is harmless, because wake-ups are already pending.
  const std::uint64_t one = 1;
  if (remote_event) {
    static_cast<void>(::write(remote_event.number(), &one, sizeof one));
  } else {
    static_cast<void>(::send(socket.number(), &one, 1, MSG_DONTWAIT | MSG_NOSIGNAL));
  }
}

std::optional<PeerCredentials> credentials_of(const os::Descriptor& socket) noexcept {
  ucred credentials{};
  socklen_t size = sizeof credentials;
  if (::getsockopt(socket.number(), SOL_SOCKET, SO_PEERCRED, &credentials, &size) != 0) return std::nullopt;
  return PeerCredentials{credentials.uid, credentials.pid};
}

Result<Offer> make_offer(os::Descriptor socket, std::size_t ring_bytes, bool with_events) {
  auto memory = Memory::make(ring_bytes);
  if (!memory) return memory.error();
  Offer offer{make_channel(std::move(socket), std::move(memory->first), true), std::move(memory->second)};
  if (!with_events) return offer;
  offer.channel.local_event = os::Descriptor(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  offer.channel.remote_event = os::Descriptor(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  if (!offer.channel.local_event || !offer.channel.remote_event) {
    return system_error(errc::limit_exceeded, "cannot create an eventfd");
  }
  return offer;
}

bool send_hello(const os::Descriptor& socket) noexcept {
  const Hello hello;
  return ::send(socket.number(), &hello, sizeof hello, MSG_DONTWAIT | MSG_NOSIGNAL) == sizeof hello;
}

bool receive_hello(const os::Descriptor& socket) noexcept {
  Hello hello{0, 0};
  // There is no control buffer, so the kernel closes any descriptors sent with the message.
  return ::recv(socket.number(), &hello, sizeof hello, MSG_DONTWAIT) == sizeof hello &&
         hello.magic == magic && hello.version >= version;
}

bool send_offer(const Offer& offer) noexcept {
  const Channel& channel = offer.channel;
  Welcome welcome;
  welcome.answer = channel.local_event ? Answer::welcome : Answer::welcome_without_events;
  welcome.ring_bytes = channel.incoming.size;
  const std::array files{offer.memory_file.number(), channel.local_event.number(),
                         channel.remote_event.number()};
  const std::size_t files_size = (channel.local_event ? files_max : 1) * sizeof(int);
  SocketMessage message(welcome);
  message.head.msg_controllen = CMSG_SPACE(files_size);
  cmsghdr* const control = CMSG_FIRSTHDR(&message.head);
  control->cmsg_level = SOL_SOCKET;
  control->cmsg_type = SCM_RIGHTS;
  control->cmsg_len = CMSG_LEN(files_size);
  std::memcpy(CMSG_DATA(control), files.data(), files_size);
  return ::sendmsg(channel.socket.number(), &message.head, MSG_DONTWAIT | MSG_NOSIGNAL) == sizeof welcome;
}

void send_refusal(const os::Descriptor& socket) noexcept {
  const Welcome refusal;
  static_cast<void>(::send(socket.number(), &refusal, sizeof refusal, MSG_DONTWAIT | MSG_NOSIGNAL));
}

Result<Channel> receive_welcome(os::Descriptor socket, bool with_events) {
  Welcome welcome{0, 0};
  SocketMessage message(welcome);
  os::reserve_standard_descriptors();
  const ssize_t size = ::recvmsg(socket.number(), &message.head, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
  auto files = take_files(message.head);
  if (size <= 0) return Error(errc::unreachable, "the server closed the connection");
  if (size != sizeof welcome || welcome.magic != magic) {
    return Error(errc::shm_corrupt, "the process listening on the socket is not a peerq server");
  }
  if (welcome.answer == Answer::refused) return errc::peer_rejected;
  if (welcome.version != version)
    return Error(errc::shm_corrupt, "the server uses an unsupported version of the shm protocol");
  const bool is_truncated = (message.head.msg_flags & MSG_CTRUNC) != 0;
  if (is_truncated && !files.back()) return os::shortage(EMFILE);
  const bool has_events = welcome.answer == Answer::welcome;
  const bool has_expected_files = has_events ? static_cast<bool>(files[2]) : files[0] && !files[1];
  if (is_truncated || !has_expected_files || (has_events && !with_events)) {
    return Error(errc::shm_corrupt, "the server sent the wrong descriptors");
  }
  auto memory = Memory::open(files[0], welcome.ring_bytes);
  if (!memory) return memory.error();
  Channel channel = make_channel(std::move(socket), std::move(*memory), false);
  channel.remote_event = std::move(files[1]);
  channel.local_event = std::move(files[2]);
  return channel;
}

}  // namespace peerq::shm
