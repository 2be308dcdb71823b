#pragma once

#include "brick/base/result.h"
#include "brick/wire/types.h"

// statx(2) as the wire has it, with the birth time where the file system knows one. Any thread.
namespace voldfs::store {

inline constexpr uint32_t kPermissions = 07777;  // the bits of a mode that chmod(2) sets

Result<wire::Attr> get_attr(int fd);                        // also of an O_PATH descriptor
Result<wire::Attr> get_attr_at(int dir, const char* name);  // of the entry itself, no link is followed

wire::ObjectType type_of_mode(uint32_t mode);

// Takes off "append only" and "immutable" (chattr(1)), which keep everybody from an inode's extended attributes too.
// Returns the flags that the inode had, for protect().
Result<int> unprotect(int fd);
Result<void> protect(int fd, int flags);

}  // namespace voldfs::store
