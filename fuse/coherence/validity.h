#pragma once

#include "dht/node/entry.h"
#include "fuse/coherence/kernel_coherence.h"
#include "fuse/options/mount_behaviour.h"

namespace voldfs::fuse {

// For how many seconds the kernel may keep what it is about to be given.
struct Validity {
  double name_s, attr_s;
};

// Decides the validities of a reply, and records them so that a recall knows what to take back. Hold the Delivery until
// the kernel has the reply. Workers' threads.
class Validities {
 public:
  Validities(const MountBehaviour& behaviour, KernelCoherence& kernel) : behaviour_(behaviour), kernel_(kernel) {}

  // `thread`: the application's that has asked. `name`: by which the kernel gets the entry, if it does.
  Validity issue(const dht::Entry& entry, uint32_t thread, const dht::Grants::Delivery& delivery,
                 const NameRef& name = {});
  // For a name that is missing.
  double issue_negative(const NameRef& name, const dht::Grant& missing, const dht::Grants::Delivery& delivery);

 private:
  double issue_name(const NameRef& name, const dht::Node* node, double granted_s,
                    const dht::Grants::Delivery& delivery);

  const MountBehaviour& behaviour_;
  KernelCoherence& kernel_;
};

// Call before the reply to a SETATTR, whose permissions the kernel always takes in.
void note_setattr_reply(const dht::Entry& entry);

// The kernel moves a dentry with the validity that it has left, but the brick of the new name waits for this mount no
// longer than its grants hold. Call this before a rename; it blocks until the grants outlast the validity.
void carry_validity(NameTable& table, const dht::Volume& volume, const NameRef& from, const dht::NodePtr& to,
                    std::string_view new_name);

// Another mount may have replaced the old name since the kernel looked it up. The kernel would then move the dentry of
// the replaced object out of the recall's reach. Call this before the reply; it blocks until that validity has ended.
void finish_rename(NameTable& table, const NameRef& from, const NameRef& to, const dht::Renamed& renamed,
                   bool exchanges);

}  // namespace voldfs::fuse
