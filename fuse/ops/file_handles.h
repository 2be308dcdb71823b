#pragma once

#include "fuse/ops/request.h"

// What the kernel asks for somebody who has a file handle: open_by_handle_at(2), or an NFS server.
namespace voldfs::fuse {

// As Volume::getattr() without an open, which finds a file that has moved by its last name. This also finds it if
// another mount has renamed it within its directory.
Result<dht::Entry> getattr_without_path(dht::Volume& volume, const dht::NodePtr& node, const dht::Caller& caller);

// The lookup of "." in a node that the kernel may have forgotten. ESTALE: it has gone, or the number is not known.
Result<void> lookup_by_number(Request& request, fuse_ino_t number);

// The lookup of ".." in a directory that the kernel has without its path.
Result<void> lookup_parent(Request& request, fuse_ino_t number);

}  // namespace voldfs::fuse
