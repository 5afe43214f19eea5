#pragma once
// Files with secrets that a container runtime or a service manager provides. The library and the command line
// tool share these functions; they are not part of the stable API.
#include "peerq/base/header_begin.ipp"

#include <string>

#include "peerq/base/export.hpp"

namespace peerq::detail::input {

/// Whether the file is read-only for this process and only its owner could change it, as with a mounted
/// secret of mode 0444. Such a file is accepted although other users can read it, because its mode is often
/// fixed.
PEERQ_API bool is_mounted_secret(const std::string& path) noexcept;

/// A warning if the file is accepted only as a mounted secret; otherwise empty.
PEERQ_API std::string secret_file_warning(const std::string& path);

}  // namespace peerq::detail::input

#include "peerq/base/header_end.ipp"
