#pragma once

#include <cstdint>
#include <string>

#include "brick/base/config/keyring.h"

namespace voldfs::store {

// A brick's keyring. It follows the file that the administrator or voldmgmt gives, and keeps a copy in `.voldfs/`, so
// that the brick starts without that file (disk-format.md, "The keyring"). Blocking; one thread at a time.
class KeyringFiles {
 public:
  // `dot`: descriptor of `.voldfs`, outlives this. `secret`: what `.voldfs/secret` holds. `given_path` may be empty.
  KeyringFiles(int dot, const Secret& secret, std::string given_path);

  // Returns the keyring that counts at this time. A problem with a file is logged once, and the next call tries again.
  const Keyring& refresh(int64_t now_s);

 private:
  Explained<void> read_given();
  Explained<void> save();

  const int dot_;
  const std::string given_path_;
  Keyring keyring_, saved_;
  std::string problem_;  // the last one that was logged
};

}  // namespace voldfs::store
