#include "brick/base/config/keyring.h"

#include <openssl/sha.h>

#include <charconv>
#include <sstream>

#include "brick/base/config/secret_text.h"

namespace voldfs {

Explained<Keyring> Keyring::parse(std::string_view text) {
  std::istringstream words{std::string(text)};
  std::string current, previous, until, rest;
  words >> current >> previous >> until >> rest;
  const auto first = parse_secret_text(current, "The keyring's first secret");
  if (!first) return explain(first.error());
  if (previous.empty()) return Keyring{*first};
  const auto second = parse_secret_text(previous, "The keyring's second secret");
  if (!second) return explain(second.error());
  int64_t until_s = 0;
  const auto [end, error] = std::from_chars(until.data(), until.data() + until.size(), until_s);
  if (error != std::errc() || end != until.data() + until.size() || !rest.empty())
    return explain("The keyring must end with the time at which its second secret expires, in seconds since 1970.");
  return Keyring{*first, *second, until_s};
}

std::string Keyring::text() const {
  std::string lines = secret_digits(current) + '\n';
  if (!previous.empty()) lines += secret_digits(previous) + ' ' + std::to_string(previous_until_s) + '\n';
  return lines;
}

std::string keyring_path(const std::string& map_file, const Id& volume) {
  const size_t slash = map_file.rfind('/');
  return map_file.substr(0, slash == std::string::npos ? 0 : slash + 1) + volume.uuid() + ".keyring";
}

std::string secret_id(const Secret& secret) {
  constexpr size_t kDigits = 16;
  const std::string input = "voldfs secret id " + secret_digits(secret);
  std::vector<uint8_t> digest(SHA256_DIGEST_LENGTH);
  ::SHA256(reinterpret_cast<const uint8_t*>(input.data()), input.size(), digest.data());
  return secret_digits(digest).substr(0, kDigits);
}

}  // namespace voldfs
