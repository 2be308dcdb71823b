#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/client/secret_source.h"

namespace voldfs::dht {

// A mount's secret, which follows its file. A file that is missing, damaged or wrong does no harm: a brick's secret is
// kept until that brick has confirmed another. Then it is forgotten, so that its holders cannot pose as the brick. Any
// thread.
class SecretFile final : public client::SecretSource {
 public:
  SecretFile(std::string path, Secret in_use) : path_(std::move(path)), in_use_(std::move(in_use)) {}

  std::vector<Secret> candidates(const Id& brick) const override;
  void refresh() override;
  void confirm(const Id& brick, const Secret& secret) override;

 private:
  const std::string path_;
  // No other lock is taken while it is held.
  mutable Mutex<LockLevel::kUnordered> mutex_;
  Secret in_use_ GUARDED_BY(mutex_);                  // the newest that any brick has confirmed
  std::map<Id, Secret> by_brick_ GUARDED_BY(mutex_);  // a brick may hear of a rotation late
  Secret in_file_ GUARDED_BY(mutex_);                 // as last read; empty: not known
  std::string problem_ GUARDED_BY(mutex_);            // the last one that was logged
};

}  // namespace voldfs::dht
