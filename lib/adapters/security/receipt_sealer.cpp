#include "adapters/security/receipt_sealer.hpp"

#include <sodium.h>

#include <array>
#include <cstring>
#include <type_traits>

#include "peerq/base/assert.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::security {

namespace {

//  0        1       9          17        21      25          33      41
//  +--------+-------+----------+---------+-------+-----------+-------+
//  | format | queue | sequence | attempt | epoch | principal |  MAC  |   little-endian, then base64url
//  +--------+-------+----------+---------+-------+-----------+-------+
constexpr char format_now = 1;
constexpr std::size_t sealed_size = 1 + 8 + 8 + 4 + 4 + 8;
constexpr std::size_t mac_size = crypto_shorthash_BYTES;
constexpr std::size_t raw_size = sealed_size + mac_size;
constexpr int variant = sodium_base64_VARIANT_URLSAFE_NO_PADDING;
constexpr std::size_t text_size = sodium_base64_ENCODED_LEN(raw_size, variant) - 1;
static_assert(text_size <= limits::receipt_size_max);
static_assert(crypto_shorthash_KEYBYTES == 16 && mac_size == sizeof(std::uint64_t));

void layout(auto& archive, auto& parts) {
  archive.field(parts.queue);
  archive.field(parts.lease.sequence);
  archive.field(parts.lease.attempt);
  archive.field(parts.epoch);
  archive.field(parts.principal);
}

/// The bytes of a receipt before base64. A host seals every delivery, so building them allocates nothing.
class RawReceipt {
 public:
  explicit RawReceipt(const port::ReceiptParts& parts) noexcept {
    field(format_now);
    layout(*this, parts);
    PEERQ_ASSERT(size_ == sealed_size);
  }

  template <class Number>
  void field(const Number& number) noexcept {
    static_assert(std::has_unique_object_representations_v<Number>);
    std::memcpy(bytes_.data() + size_, &number, sizeof(number));
    size_ += sizeof(number);
  }
  const unsigned char* data() const noexcept { return bytes_.data(); }
  std::size_t size() const noexcept { return size_; }

 private:
  std::array<unsigned char, raw_size> bytes_{};
  std::size_t size_ = 0;
};

std::string text_of(const port::ReceiptParts& parts, std::uint64_t seal) {
  RawReceipt bytes(parts);
  bytes.field(seal);
  std::string text(text_size + 1, '\0');
  sodium_bin2base64(text.data(), text.size(), bytes.data(), bytes.size(), variant);
  text.resize(text_size);
  return text;
}

std::optional<port::ReceiptParts> parts_of(std::string_view receipt) {
  if (receipt.size() != text_size) return std::nullopt;
  std::array<char, raw_size> bytes{};
  std::size_t size = 0;
  // Without a place for the end of the text, libsodium refuses what it does not understand to the last bit.
  if (sodium_base642bin(reinterpret_cast<unsigned char*>(bytes.data()), bytes.size(), receipt.data(),
                        receipt.size(), nullptr, &size, nullptr, variant) != 0 ||
      size != raw_size || bytes[0] != format_now) {
    return std::nullopt;
  }
  port::ReceiptParts parts;
  engine::RowReader reader(as_bytes(std::string_view(bytes.data() + 1, raw_size - 1)));
  layout(reader, parts);
  reader.field(parts.seal);
  PEERQ_ASSERT(reader.finished());
  return parts;
}

class SipHashSealer final : public port::ReceiptSealer {
 public:
  explicit SipHashSealer(const std::array<std::byte, 16>& key) {
    PEERQ_ASSERT(sodium_init() >= 0);
    std::memcpy(key_.data(), key.data(), key_.size());
  }
  ~SipHashSealer() override { sodium_memzero(key_.data(), key_.size()); }
  SipHashSealer(const SipHashSealer&) = delete;
  SipHashSealer& operator=(const SipHashSealer&) = delete;

  std::string seal(const port::ReceiptParts& parts) const override { return text_of(parts, seal_of(parts)); }

  std::uint64_t seal_of(const port::ReceiptParts& parts) const override {
    const RawReceipt bytes(parts);
    std::uint64_t seal = 0;
    crypto_shorthash(reinterpret_cast<unsigned char*>(&seal), bytes.data(), bytes.size(), key_.data());
    return seal;
  }

  std::optional<port::ReceiptParts> open(std::string_view receipt) const override {
    auto parts = parts_of(receipt);
    if (!parts) return std::nullopt;
    const std::uint64_t seal = seal_of(*parts);
    return sodium_memcmp(&seal, &parts->seal, sizeof(seal)) == 0 ? parts : std::nullopt;
  }

 private:
  std::array<unsigned char, crypto_shorthash_KEYBYTES> key_{};
};

class CarriedReceipts final : public port::ReceiptSealer {
 public:
  CarriedReceipts() { PEERQ_ASSERT(sodium_init() >= 0); }
  std::string seal(const port::ReceiptParts& parts) const override { return text_of(parts, parts.seal); }
  std::uint64_t seal_of(const port::ReceiptParts& parts) const override { return parts.seal; }
  std::optional<port::ReceiptParts> open(std::string_view receipt) const override {
    return parts_of(receipt);
  }
};

}  // namespace

std::unique_ptr<port::ReceiptSealer> make_receipt_sealer(const std::array<std::byte, 16>& key) {
  return std::make_unique<SipHashSealer>(key);
}

std::unique_ptr<port::ReceiptSealer> make_carried_receipts() { return std::make_unique<CarriedReceipts>(); }

}  // namespace peerq::security
