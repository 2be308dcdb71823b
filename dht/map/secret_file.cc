#include "dht/map/secret_file.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "dht/map/volume_map.h"

namespace voldfs::dht {

std::vector<Secret> SecretFile::candidates(const Id& brick) const {
  const MutexLock lock(mutex_);
  std::vector<Secret> secrets;
  const auto add = [&secrets](const Secret& secret) {
    if (!secret.empty() && std::ranges::find(secrets, secret) == secrets.end()) secrets.push_back(secret);
  };
  add(in_file_);
  add(in_use_);
  if (const auto known = by_brick_.find(brick); known != by_brick_.end()) add(known->second);
  return secrets;
}

void SecretFile::refresh() {
  const auto found = read_secret(path_);
  const MutexLock lock(mutex_);
  if (!found && found.error() != problem_) spdlog::warn("secret_unreadable reason=\"{}\"", found.error());
  problem_ = found ? "" : found.error();
  if (found) in_file_ = *found;
}

void SecretFile::confirm(const Id& brick, const Secret& secret) {
  const MutexLock lock(mutex_);
  if (secret == in_file_ && secret != in_use_) {
    in_use_ = secret;
    spdlog::info("secret_replaced file={} secret_id={}", path_, secret_id(secret));
  }
  if (secret == in_use_) by_brick_[brick] = secret;
}

}  // namespace voldfs::dht
