#include "dht/map/secret_file.h"

#include <spdlog/spdlog.h>

#include "dht/map/volume_map.h"

namespace voldfs::dht {

std::vector<Secret> SecretFile::candidates() const {
  const std::lock_guard lock(mutex_);
  if (in_file_.empty() || in_file_ == in_use_) return {in_use_};
  return {in_file_, in_use_};
}

void SecretFile::refresh() {
  const auto found = read_secret(path_);
  const std::lock_guard lock(mutex_);
  if (!found && found.error() != problem_) spdlog::warn("secret_unreadable reason=\"{}\"", found.error());
  problem_ = found ? "" : found.error();
  if (found) in_file_ = *found;
}

void SecretFile::confirm(const Secret& secret) {
  const std::lock_guard lock(mutex_);
  if (secret != in_file_ || secret == in_use_) return;
  in_use_ = secret;
  spdlog::info("secret_replaced file={} secret_id={}", path_, secret_id(secret));
}

}  // namespace voldfs::dht
