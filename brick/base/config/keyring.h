#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/result.h"

namespace voldfs {

using Secret = std::vector<uint8_t>;

// The secrets that admit to a volume: one, or two during a rotation (docs/security.md). A value.
struct Keyring {
  Secret current;
  Secret previous{};             // empty: there is none
  int64_t previous_until_s = 0;  // since 1970

  // The text of its file (disk-format.md, "The keyring"). An error never shows a part of the text.
  static Explained<Keyring> parse(std::string_view text);
  std::string text() const;

  // Without the previous secret, if its period is over at that time.
  Keyring at(int64_t now_s) const { return now_s < previous_until_s ? *this : Keyring{current}; }

  friend bool operator==(const Keyring&, const Keyring&) = default;
};

// Where a brick that was started with this map file looks for its keyring. The path does not have the volume's name,
// which may pass to another volume while the brick runs.
std::string keyring_path(const std::string& map_file, const Id& volume);

// 16 hexadecimal digits that tell secrets apart and do not reveal them.
std::string secret_id(const Secret& secret);

}  // namespace voldfs
