#pragma once

#include <string>
#include <string_view>

#include "brick/base/config/keyring.h"

// The servers' key of a volume with snapshots or named keys: a secret that no client gets (docs/security.md). A server
// proves it in the handshake, in the place of the volume's secret. Its files have the form of a secret's.
namespace voldfs {

inline constexpr char kServersKeyFile[] = "servers-key";  // a brick's copy, in .voldfs

// Beside keyring_path().
std::string servers_key_path(const std::string& map_file, const Id& volume);

// Returns the map document with a "mac", and a "checksum" that covers that. REQUIRES: it is a JSON object
std::string sign_map(std::string_view document, const Secret& key);
// Takes any text.
bool is_map_signed(std::string_view document, const Secret& key);

}  // namespace voldfs
