#include "brick/store/tables/subdirectories.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>

#include <array>
#include <memory>

#include "brick/base/disk/listing.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/attributes/entry_marks.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/disk/attributes/xattr.h"

namespace voldfs::store {
namespace {

// A directory's home counts, unless its name is a stub elsewhere, or is not brought together yet; a copy that stands in
// for its stub does (disk-format.md), also between the two steps that make it home.
Result<bool> is_name_of_directory(const Directory& dir, const char* name) {
  std::array<std::byte, kRecordMax> value;
  auto size = get_xattr_at(dir.fd(), name, kXattrDir, value);
  if (!size && (size.error().code == ENODATA || size.error().code == ENOENT)) return false;
  if (!size) return fail(size.error());
  auto record = decode_directory(std::span(value).first(*size), Id{});
  if (!record) return fail(record.error());
  if (counts_where_it_lies(*record)) return true;
  auto home = read_named_copy_at(dir.fd(), name, dir.id());
  if (!home) return fail(home.error());
  return home->has_value();
}

Result<bool> is_stub_of_directory(int dir, const char* name) {
  auto attr = get_attr_at(dir, name);
  if (!attr) return fail(attr.error());
  if (!looks_like_stub(*attr)) return false;
  auto link = read_link_at(dir, name);
  if (!link) return fail(link.error());
  return *link && (*link)->type == wire::ObjectType::kDirectory;
}

}  // namespace

bool counts_where_it_lies(const wire::DirRecord& record) {
  return (record.role & (wire::kRoleHome | wire::kRoleOffHash | wire::kRoleFound)) == wire::kRoleHome;
}

Result<void> recount_subdirectories(Directory& dir) {
  uint32_t count = 0;
  Result<bool> leads = false;
  const auto read = each_entry(dir.fd(), ".", [&](const dirent& entry) {
    if (dir.is_own_name(entry.d_name) || (entry.d_type != DT_DIR && entry.d_type != DT_REG)) return true;
    leads =
        entry.d_type == DT_DIR ? is_name_of_directory(dir, entry.d_name) : is_stub_of_directory(dir.fd(), entry.d_name);
    if (leads && *leads) ++count;
    return leads.has_value();
  });
  if (!read) return read;
  if (!leads) return fail(leads.error());
  auto updated = dir.update([&](wire::DirRecord& record) -> Result<void> {
    if (record.subdirectories != count)
      spdlog::info("subdirectories_counted dir={} were={} are={}", record.id.hex(), record.subdirectories, count);
    record.subdirectories = count;
    return {};
  });
  if (!updated) return fail(updated.error());
  return {};
}

}  // namespace voldfs::store
