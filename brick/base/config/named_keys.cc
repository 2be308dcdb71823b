#include "brick/base/config/named_keys.h"

#include <openssl/hmac.h>
#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "brick/base/check.h"

namespace voldfs {
namespace {

// Returns 0 for anything that is not a number from 1 to UINT32_MAX.
uint32_t key_number_in(const nlohmann::json& value) {
  return value.is_number_unsigned() && value.get<uint64_t>() <= UINT32_MAX ? value.get<uint32_t>() : 0;
}

}  // namespace

Secret NamedKey::secret(const Secret& servers_key) const {
  if (servers_key.empty() || (right != KeyRight::kFull && right != KeyRight::kSnapshots)) return {};
  const std::string text = std::string("voldfs key 1") + '\0' + std::to_string(number) + ' ' + salt.hex();
  Secret derived(SHA256_DIGEST_LENGTH);
  const uint8_t* const made =
      ::HMAC(EVP_sha256(), servers_key.data(), static_cast<int>(servers_key.size()),
             reinterpret_cast<const uint8_t*>(text.data()), text.size(), derived.data(), nullptr);
  CHECK(made != nullptr);
  return derived;
}

Explained<KeyList> KeyList::of_map(const nlohmann::json& map) try {
  const auto found = map.find("keys");
  if (found == map.end()) return KeyList{};
  KeyList list{key_number_in(found->at("next"))};
  const nlohmann::json& rows = found->at("valid");
  if (!list.was_ever_used() || !rows.is_array() || rows.size() > kKeysPerVolumeMax)
    return explain("a value of \"keys\" is out of range");
  for (const nlohmann::json& row : rows) {
    NamedKey key{key_number_in(row.at("number")), row.at("name").get<std::string>(),
                 Id::parse(row.at("salt").get<std::string>()).value_or(Id{}),
                 OpenEnum<KeyRight>(row.at("right").get<std::string>())};
    const uint32_t before = list.valid.empty() ? 0 : list.valid.back().number;
    if (key.number <= before || key.number >= list.next || key.salt.is_none() || list.find(key.name) != nullptr)
      return explain("entry " + std::to_string(list.valid.size() + 1) + " of \"keys\" is malformed or repeated");
    list.valid.push_back(std::move(key));
  }
  return list;
} catch (const nlohmann::json::exception&) {
  return explain("a value of \"keys\" is missing or has a wrong type");
}

nlohmann::json KeyList::to_json() const {
  nlohmann::json rows = nlohmann::json::array();
  for (const NamedKey& key : valid)
    rows.push_back({{"number", key.number}, {"name", key.name}, {"salt", key.salt.hex()}, {"right", key.right.word}});
  return {{"next", next}, {"valid", std::move(rows)}};
}

std::string KeyList::digest() const {
  const std::string text = to_json().dump();
  std::array<uint8_t, SHA256_DIGEST_LENGTH> hash{};
  ::SHA256(reinterpret_cast<const uint8_t*>(text.data()), text.size(), hash.data());
  return Id::from_bytes(hash.data()).hex();
}

const NamedKey* KeyList::find(uint32_t number) const {
  const auto found = std::ranges::find(valid, number, &NamedKey::number);
  return found == valid.end() ? nullptr : &*found;
}

const NamedKey* KeyList::find(std::string_view name) const {
  const auto found = std::ranges::find(valid, name, &NamedKey::name);
  return found == valid.end() ? nullptr : &*found;
}

void KeyList::merge(const KeyList& other) {
  KeyList merged = other.next > next ? other : *this;
  const KeyList& shorter = other.next > next ? *this : other;
  std::erase_if(merged.valid, [&](const NamedKey& key) {
    return key.number < shorter.next && std::ranges::count(shorter.valid, key) == 0;
  });
  *this = std::move(merged);
}

bool KeyList::is_kept_by(const KeyList& later) const {
  KeyList merged = later;
  merged.merge(*this);
  return merged == later;
}

}  // namespace voldfs
