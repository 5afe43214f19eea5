#pragma once
// The ReceiptSealer port on libsodium's SipHash-2-4, and for clients without its key. A receipt is these
// bytes as base64url without padding, 55 characters; any other text is `invalid_receipt`.
//
//   | format 1 =1 | queue 8 | sequence 8 | attempt 4 | epoch 4 | principal 8 | MAC 8 |
//
// Numbers are little-endian. The MAC covers the preceding 33 bytes, with the directory's 16-byte key. The
// principal is included so that another user's receipt (`permission_denied`) can be told from a forged one. A
// client gets the MAC with each lease, as the number `seal`, and assembles the same text.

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
