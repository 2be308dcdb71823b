#pragma once

#include <cstdint>
#include <string>

#include "brick/base/config/keyring.h"

namespace voldfs::store {

// A brick's keyring and servers' key. It follows the files that the administrator or voldmgmt gives, and keeps copies
// in `.voldfs/`, so that the brick starts without them (disk-format.md, "The keyring"). Blocking; one thread at a time.
class KeyringFiles {
 public:
  // `dot`: descriptor of `.voldfs`, outlives this. `secret`: what `.voldfs/secret` holds. The paths may be empty.
  KeyringFiles(int dot, const Secret& secret, std::string given_path, std::string given_key_path = "");

  // Returns the keyring that counts at this time. A problem with a file is logged once, and the next call tries again.
  const Keyring& refresh(int64_t now_s);
  // The same for the servers' key. Empty: there is none. `keeps_copy`: the volume needs it.
  const Secret& refresh_servers_key(bool keeps_copy);

 private:
  Explained<void> read_given();
  Explained<void> save();
  Explained<void> read_given_key();
  Explained<void> save_key();

  const int dot_;
  const std::string given_path_, given_key_path_;
  Keyring keyring_, saved_;
  Secret servers_key_, saved_key_;
  std::string problem_, key_problem_;  // the last ones that were logged
};

}  // namespace voldfs::store
