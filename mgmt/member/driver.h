#pragma once

#include "brick/base/background_thread.h"
#include "mgmt/member/joiner.h"
#include "mgmt/member/reconfigurer.h"
#include "mgmt/member/recovery.h"
#include "mgmt/member/relocator.h"

namespace voldfs::mgmt {

// The node's background thread. It wakes five times a second, and after every published state, and runs the periodic
// steps of the other classes. start() and the destructor belong to the owner's thread.
class Driver {
 public:
  Driver(LocalState& local, const LogHandle& log, LogLifecycle& lifecycle, const PeerClient& peers,
         Reconfigurer& reconfigurer, Joiner& joiner, Recovery& recovery, const Relocator& relocator)
      : local_(local),
        log_(log),
        lifecycle_(lifecycle),
        peers_(peers),
        reconfigurer_(reconfigurer),
        joiner_(joiner),
        recovery_(recovery),
        relocator_(relocator) {}
  // Waits for the step in progress.
  ~Driver();

  void start();

 private:
  void run();
  bool is_joining() const;
  void refresh_identity_files();
  void repair_secret_file();
  void look_for_majority();

  LocalState& local_;
  const LogHandle& log_;
  LogLifecycle& lifecycle_;
  const PeerClient& peers_;
  Reconfigurer& reconfigurer_;
  Joiner& joiner_;
  Recovery& recovery_;
  const Relocator& relocator_;
  BackgroundThread thread_;
};

}  // namespace voldfs::mgmt
