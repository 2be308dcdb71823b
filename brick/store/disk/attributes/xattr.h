#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/wire/message.h"

// Extended attributes of an object, by descriptor (O_PATH too) or by (directory, name) without following
// links. By descriptor is the fastest way (1 us); the others use the *xattrat system calls of kernel 6.13,
// or /proc/self/fd where the kernel is older. An absent attribute is ENODATA. Any thread.
namespace voldfs::store {

// Bytes of the value, put into `value`. With an empty `value`: its size alone. ERANGE: too small.
Result<size_t> get_xattr(int fd, const char* name, std::span<std::byte> value);
Result<size_t> get_xattr_at(int dir, const char* entry, const char* name, std::span<std::byte> value);
// The whole value, whatever its size.
Result<std::vector<std::byte>> read_xattr(int fd, const char* name);
Result<std::vector<std::byte>> read_xattr_at(int dir, const char* entry, const char* name);

// `flags`: XATTR_CREATE, XATTR_REPLACE.
Result<void> set_xattr(int fd, const char* name, std::span<const std::byte> value, int flags = 0);
Result<void> set_xattr_at(int dir, const char* entry, const char* name, std::span<const std::byte> value,
                          int flags = 0);
Result<void> remove_xattr(int fd, const char* name);
Result<void> remove_xattr_at(int dir, const char* entry, const char* name);

// All names, each ended by NUL; also the brick's own.
Result<std::string> list_xattrs(int fd);
Result<std::string> list_xattrs_at(int dir, const char* entry);

// What an object has besides its id, by one system call where each name would take its own.
struct XattrKinds {
  bool leaving = true;  // perhaps a leaving mark (kXattrLeaving)
  bool others = true;   // perhaps such as clients see
  bool link = true;     // perhaps a stub's (kXattrLink)
};
Result<XattrKinds> xattr_kinds(int fd);
Result<XattrKinds> xattr_kinds_at(int dir, const char* entry);
// Sets wire::kAttrNoXattrs if clients need not ask for attributes, because there are none. Never for a directory: only
// its home knows.
void note_xattrs(const XattrKinds& kinds, wire::Attr& attr);

// `trusted.voldfs.id`. ENODATA: none; EUCLEAN: there is something else than 16 bytes.
Result<Id> get_id(int fd);
Result<Id> get_id_at(int dir, const char* entry);
Result<void> set_id(int fd, const Id& id, int flags = 0);  // as set_xattr()
Result<void> set_id_at(int dir, const char* entry, const Id& id, int flags = 0);

// A user's attributes of an object (ACLs and capabilities among them, voldfs's own not), in the form of
// wire::append_xattr: what another brick needs to hold it. E2BIG: more than wire::kDataMax.
// `with_security`: all of `security.*` but the host's labels, which a brick without wire::kFeatureMoves refuses.
Result<std::vector<std::byte>> export_xattrs(int fd, bool with_security = false);
// Makes the user's attributes of an object exactly these. `with_security`: as they were exported.
Result<void> replace_xattrs(int fd, std::span<const wire::XattrView> wanted, bool with_security = false);

// Whether the file has `security.capability`, or that cannot be read.
bool may_have_capability(int fd);

}  // namespace voldfs::store
