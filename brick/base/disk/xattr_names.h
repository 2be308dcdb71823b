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
inline constexpr char kXattrProbe[] = "trusted.voldfs.probe";

// Whether the attribute is voldfs's own, which no client sees or changes.
inline bool is_internal_xattr(std::string_view name) { return name.starts_with("trusted.voldfs."); }

}  // namespace voldfs::store
