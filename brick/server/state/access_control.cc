#include "brick/server/state/access_control.h"

#include <spdlog/spdlog.h>

#include <ctime>
#include <utility>

#include "brick/base/config/servers_key.h"

namespace voldfs::server {

AccessControl::AccessControl(const store::BrickDirectory& directory, const std::string& map_file)
    : directory_(directory),
      keyring_files_(directory.dot(), directory.secret(),
                     map_file.empty() ? "" : keyring_path(map_file, directory.identity().volume),
                     map_file.empty() ? "" : servers_key_path(map_file, directory.identity().volume)) {
  AccessPolicy first;
  first.keyring = keyring_files_.refresh(::time(nullptr));
  publish(std::move(first));
  refresh_options();
}

std::shared_ptr<const AccessPolicy> AccessControl::policy() const {
  const MutexLock lock(mutex_);
  return policy_;
}

std::string AccessControl::map_for_clients() {
  const auto now = policy();
  if (!now->is_guarded()) return directory_.map();
  const MutexLock lock(signing_mutex_);
  if (const uint64_t taken = directory_.maps_taken(); taken != signed_at_ || now->servers_key != signed_with_) {
    signed_map_ = sign_map(directory_.map(), now->servers_key);
    signed_at_ = taken;
    signed_with_ = now->servers_key;
  }
  return signed_map_;
}

void AccessControl::refresh_options() {
  const MutexLock lock(refresh_mutex_);
  AccessPolicy next = *policy_;
  next.apply(directory_.map_document());
  next.servers_key = keyring_files_.refresh_servers_key(next.needs_servers_key());
  publish(std::move(next));
}

void AccessControl::refresh_keyring() {
  const MutexLock lock(refresh_mutex_);
  const Keyring& keyring = keyring_files_.refresh(::time(nullptr));
  const Secret& key = keyring_files_.refresh_servers_key(policy_->needs_servers_key());
  if (keyring == policy_->keyring && key == policy_->servers_key) return;
  spdlog::info("keyring_changed secret_id={} previous_until={}", secret_id(keyring.current), keyring.previous_until_s);
  AccessPolicy next = *policy_;
  next.keyring = keyring;
  next.servers_key = key;
  publish(std::move(next));
}

void AccessControl::publish(AccessPolicy next) {
  next.derive_key_secrets();
  const MutexLock lock(mutex_);
  policy_ = std::make_shared<const AccessPolicy>(std::move(next));
  is_read_only_ = policy_->is_read_only;
  ++generation_;
}

}  // namespace voldfs::server
