#pragma once
// The socket options of this transport.

#include <boost/asio/ip/tcp.hpp>
#include <chrono>

namespace peerq::tcp {

/// Disables Nagle's algorithm, limits the kernel's unsent data, and enables keepalive as `TcpOptions`
/// describes. Accepted sockets inherit these options from the listening socket.
void set_options(int socket, std::chrono::seconds keepalive_time) noexcept;

// Replacements for Asio's `open` and `accept`. The new descriptor is above 2 and is close-on-exec from the
// start, so a program that another thread spawns meanwhile cannot inherit it.

boost::system::error_code open_socket(boost::asio::ip::tcp::socket& socket, boost::asio::ip::tcp protocol);
boost::system::error_code open_socket(boost::asio::ip::tcp::acceptor& socket, boost::asio::ip::tcp protocol);

/// Does not block: fails with `would_block` if no connection is waiting.
boost::system::error_code accept_socket(boost::asio::ip::tcp::acceptor& listener,
                                        boost::asio::ip::tcp::socket& socket,
                                        boost::asio::ip::tcp::endpoint& from);

}  // namespace peerq::tcp
