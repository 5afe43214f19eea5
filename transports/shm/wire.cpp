#include "wire.hpp"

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

Wire make_wire(Descriptor socket, Memory memory, bool is_listener) {
  const Ring incoming = memory.ring(is_listener ? 0 : 1);
  const Ring outgoing = memory.ring(is_listener ? 1 : 0);
  return {std::move(socket), std::move(memory), {}, {}, incoming, outgoing};
}

/// A socket message with space for descriptors. It cannot be copied, because it points to its own fields.
template <class Text>
struct Letter {
  explicit Letter(Text& text) : part{&text, sizeof text} {
    head.msg_iov = &part;
    head.msg_iovlen = 1;
    head.msg_control = control.data();
    // Exclude the padding, in which the kernel would deliver another descriptor.
    head.msg_controllen = CMSG_LEN(files_max * sizeof(int));
  }
  Letter(const Letter&) = delete;
  Letter& operator=(const Letter&) = delete;

  iovec part;
  alignas(cmsghdr) std::array<char, CMSG_SPACE(files_max * sizeof(int))> control{};
  msghdr head{};
};

/// Takes ownership of all received descriptors, so that unexpected ones are closed too.
std::array<Descriptor, files_max> take_files(const msghdr& head) noexcept {
  std::array<Descriptor, files_max> files;
  const cmsghdr* const control = CMSG_FIRSTHDR(&head);
  if (control == nullptr || control->cmsg_level != SOL_SOCKET || control->cmsg_type != SCM_RIGHTS)
    return files;
  const std::size_t count = (control->cmsg_len - CMSG_LEN(0)) / sizeof(int);
  for (std::size_t i = 0; i < count && i < files_max; ++i) {
    int file = -1;
    std::memcpy(&file, CMSG_DATA(control) + i * sizeof file, sizeof file);
    files[i] = Descriptor(file);
  }
  return files;
}

}  // namespace

void Wire::wake_other() const noexcept {
  // A write that fails on a full buffer is harmless, because wake-ups are already pending.
  const std::uint64_t one = 1;
  if (other_event) {
    static_cast<void>(::write(other_event.get(), &one, sizeof one));
  } else {
    static_cast<void>(::send(socket.get(), &one, 1, MSG_DONTWAIT | MSG_NOSIGNAL));
  }
}

std::optional<Peer> peer_of(const Descriptor& socket) noexcept {
  ucred who{};
  socklen_t size = sizeof who;
  if (::getsockopt(socket.get(), SOL_SOCKET, SO_PEERCRED, &who, &size) != 0) return std::nullopt;
  return Peer{who.uid, who.pid};
}

Result<Offer> make_offer(Descriptor socket, std::size_t ring_bytes, bool with_events) {
  auto memory = Memory::make(ring_bytes);
  if (!memory) return memory.error();
  Offer offer{make_wire(std::move(socket), std::move(memory->first), true), std::move(memory->second)};
  if (!with_events) return offer;
  offer.wire.own_event = Descriptor(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  offer.wire.other_event = Descriptor(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  if (!offer.wire.own_event || !offer.wire.other_event) {
    return system_error(errc::limit_exceeded, "cannot create an eventfd");
  }
  return offer;
}

bool send_hello(const Descriptor& socket) noexcept {
  const Hello hello;
  return ::send(socket.get(), &hello, sizeof hello, MSG_DONTWAIT | MSG_NOSIGNAL) == sizeof hello;
}

bool receive_hello(const Descriptor& socket) noexcept {
  Hello hello{0, 0};
  // There is no control buffer, so the kernel closes any descriptors sent with the message.
  return ::recv(socket.get(), &hello, sizeof hello, MSG_DONTWAIT) == sizeof hello && hello.magic == magic &&
         hello.version >= version;
}

bool send_offer(const Offer& offer) noexcept {
  const Wire& wire = offer.wire;
  Welcome welcome;
  welcome.answer = wire.own_event ? Answer::welcome : Answer::welcome_without_events;
  welcome.ring_bytes = wire.incoming.size;
  const std::array files{offer.memory_file.get(), wire.own_event.get(), wire.other_event.get()};
  const std::size_t files_size = (wire.own_event ? files_max : 1) * sizeof(int);
  Letter letter(welcome);
  letter.head.msg_controllen = CMSG_SPACE(files_size);
  cmsghdr* const control = CMSG_FIRSTHDR(&letter.head);
  control->cmsg_level = SOL_SOCKET;
  control->cmsg_type = SCM_RIGHTS;
  control->cmsg_len = CMSG_LEN(files_size);
  std::memcpy(CMSG_DATA(control), files.data(), files_size);
  return ::sendmsg(wire.socket.get(), &letter.head, MSG_DONTWAIT | MSG_NOSIGNAL) == sizeof welcome;
}

void send_refusal(const Descriptor& socket) noexcept {
  const Welcome refusal;
  static_cast<void>(::send(socket.get(), &refusal, sizeof refusal, MSG_DONTWAIT | MSG_NOSIGNAL));
}

Result<Wire> receive_welcome(Descriptor socket, bool with_events) {
  Welcome welcome{0, 0};
  Letter letter(welcome);
  os::reserve_standard_descriptors();
  const ssize_t size = ::recvmsg(socket.get(), &letter.head, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
  auto files = take_files(letter.head);
  if (size <= 0) return Error(errc::unreachable, "the server closed the connection");
  if (size != sizeof welcome || welcome.magic != magic) {
    return Error(errc::shm_corrupt, "the process listening on the socket is not a peerq server");
  }
  if (welcome.answer == Answer::refused) return errc::peer_rejected;
  if (welcome.version != version)
    return Error(errc::shm_corrupt, "the server uses an unsupported version of the shm protocol");
  const bool is_cut = (letter.head.msg_flags & MSG_CTRUNC) != 0;
  if (is_cut && !files.back()) return os::shortage(EMFILE);
  const bool has_events = welcome.answer == Answer::welcome;
  if (is_cut || !files[0] || has_events != static_cast<bool>(files[2]) || (has_events && !with_events)) {
    return Error(errc::shm_corrupt, "the server sent the wrong descriptors");
  }
  auto memory = Memory::open(files[0], welcome.ring_bytes);
  if (!memory) return memory.error();
  Wire wire = make_wire(std::move(socket), std::move(*memory), false);
  wire.other_event = std::move(files[1]);
  wire.own_event = std::move(files[2]);
  return wire;
}

}  // namespace peerq::shm
