#include "tools/csi/call/claim_id.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>

#include "brick/base/config/snapshot_list.h"
#include "brick/base/text/user_text.h"
#include "brick/wire/message.h"
#include "tools/csi/call/limits.h"

namespace voldfs::csi {
namespace {

constexpr std::string_view kPlainLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";

std::string digest_of(std::string_view text) {
  std::array<unsigned char, SHA256_DIGEST_LENGTH> hash{};
  ::SHA256(reinterpret_cast<const unsigned char*>(text.data()), text.size(), hash.data());
  return Id::from_bytes(hash.data()).hex();
}

bool is_control(unsigned char letter) { return letter < ' ' || letter == 0x7f; }

}  // namespace

Answer<ClaimId> ClaimId::parse(const std::string& text) {
  if (text.empty()) return missing_field("volume_id");
  const auto malformed = [&](const std::string& why, Code code = Code::INVALID_ARGUMENT) {
    return refuse(code, "The volume id " + quote_for_message(text) + " " + why +
                            ". Use VOLUME/PATH, VOLUME/ for the root of a volume, or VOLUME@SNAPSHOT/PATH.");
  };
  if (text.size() > kClaimIdSizeMax) return malformed("is longer than " + std::to_string(kClaimIdSizeMax) + " bytes");
  if (std::ranges::any_of(text, is_control)) return malformed("contains a control character");
  for (const std::string& name : names_of(text))
    if (name == "." || name == "..") return malformed("contains the path component " + quote_for_message(name));
  const size_t slash = text.find('/');
  if (slash == std::string::npos) return malformed("does not specify a directory", Code::NOT_FOUND);
  ClaimId id{text.substr(0, slash), text.substr(slash + 1)};
  if (const size_t at = id.volume.find('@'); at != std::string::npos) {
    id.snapshot = id.volume.substr(at + 1);
    id.volume.resize(at);
    if (!check_snapshot_name(id.snapshot)) return malformed("does not have a valid snapshot name after the \"@\"");
  }
  if (!is_plain_name(id.volume) || !wire::check_name(id.volume))
    return malformed("does not start with the id or name of a volume");
  for (const std::string& name : names_of(id.path))
    if (!wire::check_name(name))
      return malformed(name.empty() ? "contains an extra slash" : "contains a path component that is too long");
  return id;
}

std::optional<ClaimId> ClaimId::without_suffix() const {
  const std::string whole = text();
  const size_t mark = whole.rfind('#');
  if (mark == std::string::npos || !is_plain_name(whole.substr(mark + 1))) return std::nullopt;
  auto shorter = parse(whole.substr(0, mark));
  return shorter ? std::optional(std::move(*shorter)) : std::nullopt;
}

Answer<void> ClaimId::check_is_in(const dht::VolumeMap& map) const {
  if (volume == map.name || Id::parse(volume) == map.volume) return {};
  return refuse(
      Code::NOT_FOUND,
      fmt::format("The volume id refers to volume {}, but the Secret specifies volume {}, which has the id {}.", volume,
                  map.name, map.volume.uuid()));
}

std::string ClaimId::digest() const { return digest_of(text()); }

Answer<std::string> directory_name_for(const std::string& requested) {
  if (requested.empty()) return missing_field("name");
  if (requested.size() > kRequestedNameSizeMax)
    return refuse(Code::INVALID_ARGUMENT,
                  fmt::format("The name must not be longer than {} bytes.", kRequestedNameSizeMax));
  const auto is_banned = [](unsigned char each) {
    return is_control(each) && each != '\t' && each != '\n' && each != '\r';
  };
  if (std::ranges::any_of(requested, is_banned))
    return refuse(Code::INVALID_ARGUMENT, "The name contains a control character.");
  if (requested.size() <= kDirectoryNameSizeMax && is_plain_name(requested)) return requested;
  const std::string suffix = "~" + digest_of(requested);  // no plain name has a tilde
  std::string prefix = requested.substr(0, kDirectoryNameSizeMax - suffix.size());
  std::ranges::replace_if(
      prefix, [](char each) { return each == '.' || kPlainLetters.find(each) == std::string_view::npos; }, '_');
  return prefix + suffix;
}

bool is_plain_name(std::string_view text) {
  return !text.empty() && !text.starts_with('.') && text.find_first_not_of(kPlainLetters) == std::string_view::npos;
}

std::vector<std::string> names_of(std::string_view path) {
  std::vector<std::string> names;
  for (size_t begin = 0; !path.empty() && begin <= path.size(); begin += names.back().size() + 1)
    names.emplace_back(path.substr(begin, path.find('/', begin) - begin));
  return names;
}

}  // namespace voldfs::csi
