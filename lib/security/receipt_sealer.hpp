#pragma once
// The ReceiptSealer port on libsodium's SipHash-2-4, and for clients without its key. Format:
// docs/internals/wire_formats.md, receipt.

#include <array>
#include <cstddef>
#include <memory>

#include "peerq/port/receipt.hpp"

namespace peerq::security {

/// A sealer with the directory's key, which it wipes when it goes. **Thread** any.
std::unique_ptr<port::ReceiptSealer> make_receipt_sealer(const std::array<std::byte, 16>& key);

/// For a client: a receipt's seal is the one that came with the lease, and is not checked. **Thread** any.
std::unique_ptr<port::ReceiptSealer> make_carried_receipts();

}  // namespace peerq::security
