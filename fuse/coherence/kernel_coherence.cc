#include "fuse/coherence/kernel_coherence.h"

#include "fuse/coherence/kernel_inode.h"

namespace voldfs::fuse {

using dht::Change;

Result<void> KernelCoherence::changed(const Change& change) {
  switch (change.origin) {
    case Change::Origin::kOwn: return changed_by_this_mount(change);
    case Change::Origin::kRecall: return change.node ? recalled(change) : attributes.drop_all(change.when.brick);
    case Change::Origin::kObserved: names.await_current(change.node->id(), change.name, change.leads_to); break;
  }
  return {};
}

// The kernel has made the call, so it updates its names and extended attributes by itself.
Result<void> KernelCoherence::changed_by_this_mount(const Change& change) {
  // The listing has "..". Without a grant it is read again at the next open.
  if (change.what & Change::kMoved)
    inode_of(*change.node).use_listing([](KernelListing& listing) { listing.note({}); });
  if (!(change.what & Change::kAttributes)) return {};
  switch (change.visibility) {
    case wire::Visibility::kReported: break;  // and it ignores older replies (fs/fuse: attr_version)
    case wire::Visibility::kImplied: return attributes.outdate_replies(change.node, change.thread);
    case wire::Visibility::kHidden: return attributes.drop_kept(change.node).map([](bool) {});
  }
  return {};
}

Result<void> KernelCoherence::recalled(const Change& change) {
  if (change.what == Change::kWriteGrant) return {};
  const dht::NodePtr& node = change.node;
  if (node->is_file()) {
    inode_of(*node).forget_data_stamp();
    if (const auto pages = inode_of(*node).pages()) pages->note_recalled();
  }
  const bool with_rights = change.what & Change::kRights;
  const auto dropped = attributes.drop_kept(node, with_rights);
  if (node->is_directory() && with_rights && names.has_names_in(node->id())) change.reply->keep_names();
  if (!dropped) return fail(dropped.error());  // the recall then waits for the grant's end, and names end before that

  if (change.what & Change::kOwner) names.expire_names_of(node, change.reply->defer());
  else if (change.what & Change::kName) names.drop(node, change.name, change.reply->defer());
  return {};
}

Result<std::vector<std::byte>> KernelCoherence::read_xattr(dht::Volume& volume, const dht::NodePtr& node,
                                                           std::string_view name, const dht::Caller& caller) {
  if (!name.starts_with("system.posix_acl_")) return volume.getxattr(node, name, caller);
  // Before the brick is asked: the kernel does not keep an ACL whose request an invalidation has overtaken.
  inode_of(*node).note_acl_kept();
  bool is_granted = false;
  auto value = volume.getxattr(node, name, caller, &is_granted);
  if (!is_granted) static_cast<void>(attributes.drop_kept(node, true));  // it logs an error
  return value;
}

}  // namespace voldfs::fuse
