#include "brick/base/config/servers_key.h"

#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "brick/base/check.h"
#include "brick/base/config/secret_text.h"
#include "brick/base/text/json_input.h"

namespace voldfs {
namespace {

std::string mac_of_map(nlohmann::json map, const Secret& key) {
  map.erase("checksum");
  map.erase("mac");
  const std::string text = std::string("voldfs map 1") + '\0' + map.dump();
  std::vector<uint8_t> mac(SHA256_DIGEST_LENGTH);
  const uint8_t* const made = ::HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                                     reinterpret_cast<const uint8_t*>(text.data()), text.size(), mac.data(), nullptr);
  CHECK(made != nullptr);
  return secret_digits(mac);
}

}  // namespace

std::string servers_key_path(const std::string& map_file, const Id& volume) {
  return std::filesystem::path(keyring_path(map_file, volume)).replace_extension(kServersKeyFile);
}

std::string sign_map(std::string_view document, const Secret& key) {
  nlohmann::json map = nlohmann::json::parse(document);
  map.erase("checksum");
  map["mac"] = mac_of_map(map, key);
  const std::string text = map.dump();
  std::vector<uint8_t> checksum(SHA256_DIGEST_LENGTH);
  ::SHA256(reinterpret_cast<const uint8_t*>(text.data()), text.size(), checksum.data());
  map["checksum"] = secret_digits(checksum);
  return map.dump() + '\n';
}

bool is_map_signed(std::string_view document, const Secret& key) {
  const nlohmann::json map = parse_json_or_null(document, kSmallJson);
  if (!map.contains("mac") || !map.at("mac").is_string()) return false;
  const std::string given = map.at("mac").get<std::string>(), right = mac_of_map(map, key);
  return given.size() == right.size() && ::CRYPTO_memcmp(given.data(), right.data(), right.size()) == 0;
}

}  // namespace voldfs
