#include "brick/server/state/access_control.h"

#include <spdlog/spdlog.h>

#include <ctime>
#include <utility>

namespace voldfs::server {

AccessControl::AccessControl(const store::BrickDirectory& directory, const std::string& map_file)
    : directory_(directory),
      keyring_files_(directory.dot(), directory.secret(),
                     map_file.empty() ? "" : keyring_path(map_file, directory.identity().volume)) {
  AccessPolicy first;
  first.keyring = keyring_files_.refresh(::time(nullptr));
  publish(std::move(first));
  refresh_options();
}

std::shared_ptr<const AccessPolicy> AccessControl::policy() const {
  const std::lock_guard lock(mutex_);
  return policy_;
}

void AccessControl::refresh_options() {
  const std::lock_guard lock(refresh_mutex_);
  AccessPolicy next = *policy_;
  next.apply(directory_.map_document());
  publish(std::move(next));
}

void AccessControl::refresh_keyring() {
  const std::lock_guard lock(refresh_mutex_);
  const Keyring& keyring = keyring_files_.refresh(::time(nullptr));
  if (keyring == policy_->keyring) return;
  spdlog::info("keyring_changed secret_id={} previous_until={}", secret_id(keyring.current), keyring.previous_until_s);
  AccessPolicy next = *policy_;
  next.keyring = keyring;
  publish(std::move(next));
}

void AccessControl::publish(AccessPolicy next) {
  const std::lock_guard lock(mutex_);
  policy_ = std::make_shared<const AccessPolicy>(std::move(next));
  is_read_only_ = policy_->is_read_only;
  ++generation_;
}

}  // namespace voldfs::server
