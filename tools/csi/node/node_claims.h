#pragma once

#include <functional>
#include <memory>
#include <string>

#include "brick/base/background_thread.h"
#include "brick/base/unique_fd.h"
#include "tools/csi/call/claim_locks.h"
#include "tools/csi/node/staged_claim.h"

namespace voldfs::csi {

struct NodeOptions {
  std::string state_dir;  // absolute
  std::string voldfs;
  std::string cgroup;           // as in DaemonOptions
  bool is_for_kubelet = false;  // as in NodeContext
};

// The claims that are staged on this node, by this plugin or an earlier one. Any thread.
class NodeClaims {
 public:
  // Waits while another plugin uses the state directory. The returned descriptor keeps the next one out.
  static Explained<unique_fd> lock_state(const std::string& state_dir);
  // REQUIRES: lock_state()
  static Explained<std::unique_ptr<NodeClaims>> open(const NodeOptions& options);

  // Runs `work` under the claim's lock.
  Answer<void> with_claim(const ClaimId& id, const Deadline& deadline,
                          const std::function<Answer<void>(StagedClaim&)>& work);

 private:
  explicit NodeClaims(const NodeOptions& options);
  Result<void> each_folder(const std::function<Answer<void>(const ClaimFolder&)>& visit) const;
  Answer<void> take_over(const ClaimFolder& folder);
  Answer<void> sweep(bool probes_root, const ClaimFolder& folder);

  const std::string directory_;
  NodeContext context_;
  ClaimLocks locks_;
  BackgroundThread sweeper_;
};

}  // namespace voldfs::csi
