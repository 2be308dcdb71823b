#pragma once

#include <vector>

#include "brick/base/config/keyring.h"

namespace voldfs::client {

// Where a client that outlives a rotation finds the volume's secret. No brick tells it, for a rotation must lock out
// those who have only the old one. Any thread.
class SecretSource {
 public:
  virtual ~SecretSource() = default;

  // The secrets to try at this brick, in this order; at least one. Does not block.
  virtual std::vector<Secret> candidates(const Id& brick) const = 0;
  // A brick has refused a secret, or has said that it will expire: looks for a newer one.
  virtual void refresh() {}
  // A brick has taken this one as the volume's current secret.
  virtual void confirm(const Id& /*brick*/, const Secret& /*secret*/) {}
};

}  // namespace voldfs::client
