#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/config/keyring.h"
#include "brick/base/enum_words.h"
#include "brick/base/id.h"
#include "brick/base/result.h"

namespace voldfs {

inline constexpr size_t kKeysPerVolumeMax = 256;

VOLDFS_ENUM(KeyRight, kFull, kSnapshots);

// A credential that a client uses in place of the volume's secret, and that can be revoked on its own
// (docs/security.md). The volume map publishes these fields. Only a server can derive the secret from them.
struct NamedKey {
  uint32_t number = 0;  // It starts at 1, and is never used again.
  std::string name{};
  Id salt{};
  OpenEnum<KeyRight> right{};

  // Returns what the key's holder proves in a handshake. It is empty, and so admits nobody, if `servers_key` is empty
  // or if this release does not know the right.
  Secret secret(const Secret& servers_key) const;

  bool operator==(const NamedKey&) const = default;
};

// The member "keys" of a volume map (docs/reference/disk-format.md). A number only ever goes from unused to valid to
// revoked, so lists can be merged in any order. A value.
struct KeyList {
  uint32_t next = 1;              // A lower number is valid, or else revoked.
  std::vector<NamedKey> valid{};  // Sorted by number.

  // Takes the whole map, which need not have the member.
  static Explained<KeyList> of_map(const nlohmann::json& map);
  nlohmann::json to_json() const;

  bool was_ever_used() const { return next > 1; }
  // Returns a hash of the list, by which a brick tells which keys it enforces.
  std::string digest() const;
  // These return null if there is no such valid key.
  const NamedKey* find(uint32_t number) const;
  const NamedKey* find(std::string_view name) const;
  bool is_revoked(uint32_t number) const { return number != 0 && number < next && find(number) == nullptr; }

  // Takes over the additions and revocations of `other`. If the lists give one number to different keys, which can
  // happen after a restore of an old backup, both keys are revoked.
  void merge(const KeyList& other);
  // Whether `later` has every addition and revocation of this list.
  bool is_kept_by(const KeyList& later) const;

  bool operator==(const KeyList&) const = default;
};

}  // namespace voldfs
