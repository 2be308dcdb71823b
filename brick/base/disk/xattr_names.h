#pragma once

#include <string_view>

// The attributes that a brick stores (disk-format.md, "Extended attributes"), also for the layers without a store.
namespace voldfs::store {

inline constexpr char kXattrId[] = "trusted.voldfs.id";
inline constexpr char kXattrDir[] = "trusted.voldfs.dir";
inline constexpr char kXattrLink[] = "trusted.voldfs.link";
inline constexpr char kXattrLeaving[] = "trusted.voldfs.leaving";
inline constexpr char kXattrName[] = "trusted.voldfs.name";
inline constexpr char kXattrTxn[] = "trusted.voldfs.txn";
inline constexpr char kXattrBrick[] = "trusted.voldfs.brick";
inline constexpr char kXattrCtime[] = "trusted.voldfs.ctime";
inline constexpr char kXattrKey[] = "trusted.voldfs.k";
inline constexpr char kXattrQuota[] = "trusted.voldfs.q";
inline constexpr char kXattrQuotaNames[] = "trusted.voldfs.qn";
inline constexpr char kXattrHoles[] = "trusted.voldfs.qh";
inline constexpr char kXattrProbe[] = "trusted.voldfs.probe";

// Whether the attribute is voldfs's own, which no client sees or changes.
inline bool is_internal_xattr(std::string_view name) { return name.starts_with("trusted.voldfs."); }

// Whether the attribute belongs to the brick's host, and not to the file: a label of a security module, or a setting of
// the file system. Those are neither compared nor copied.
inline bool is_host_xattr(std::string_view name) {
  return name == "security.selinux" || name == "security.apparmor" || name == "security.ima" ||
         name == "security.evm" || name == "security.sehash" || name == "security.restorecon_last" ||
         name.starts_with("security.SMACK64") || name.starts_with("btrfs.");
}

}  // namespace voldfs::store
