#pragma once

#include <string_view>

#include "dht/names/namespace.h"

// The operations on names that Volume forwards to; volume.h states their contracts.
namespace voldfs::dht {

// volume_lookup.cc
Result<Entry> lookup(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller,
                     Grant* missing);
// volume_create.cc
Result<Entry> make_node(const Namespace& ns, const NodePtr& dir, std::string_view name, uint32_t mode, uint64_t rdev,
                        const Caller& caller);
Result<Entry> make_symlink(const Namespace& ns, const NodePtr& dir, std::string_view name, std::string_view target,
                           const Caller& caller);
// volume_mkdir.cc
Result<Entry> make_directory(const Namespace& ns, const NodePtr& dir, std::string_view name, uint32_t mode,
                             const Caller& caller);
// volume_link.cc
Result<Entry> make_link(const Namespace& ns, const NodePtr& node, const NodePtr& dir, std::string_view name,
                        const Caller& caller);
// volume_remove.cc
Result<void> remove_file(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller,
                         const Id& expected);
// volume_remove_dir.cc
Result<void> remove_directory(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller,
                              const Id& expected);
// volume_rename.cc
Result<void> rename_entry(const Namespace& ns, const NodePtr& from, std::string_view name, const NodePtr& to,
                          std::string_view to_name, uint32_t flags, const Caller& caller, const Id& expected,
                          const Id& expected_target, Renamed* renamed);

}  // namespace voldfs::dht
