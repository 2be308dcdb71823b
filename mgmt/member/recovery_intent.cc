#include "mgmt/member/recovery_intent.h"

#include <spdlog/spdlog.h>
#include <unistd.h>

#include "mgmt/util/files.h"

namespace voldfs::mgmt {

void RecoveryIntent::load() {
  auto record = read_document(path_);
  if (record) set(std::move(*record));
  else if (record.error().code != ENOENT)
    spdlog::error("recovery_not_resumed path={} error={}", path_, record.error().code);
}

Explained<void> RecoveryIntent::write(uint64_t voter, Json command) {
  Json record = {{"voter", voter}, {"command", std::move(command)}};
  if (auto written = write_document(path_, record, 0600); !written) return written;
  set(std::move(record));
  return {};
}

void RecoveryIntent::remove() {
  ::unlink(path_.c_str());
  set(nullptr);
}

bool RecoveryIntent::exists() const {
  const MutexLock lock(mutex_);
  return !record_.is_null();
}

uint64_t RecoveryIntent::voter() const {
  const MutexLock lock(mutex_);
  return record_.value("voter", uint64_t{0});
}

Json RecoveryIntent::command() const {
  const MutexLock lock(mutex_);
  return record_.at("command");
}

void RecoveryIntent::set(Json record) {
  const MutexLock lock(mutex_);
  record_ = std::move(record);
}

}  // namespace voldfs::mgmt
