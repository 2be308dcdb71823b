#include "brick/store/disk/attributes/entry_marks.h"

#include <sys/stat.h>

#include <array>
#include <cerrno>
#include <span>
#include <utility>

#include "brick/store/disk/attributes/xattr.h"

namespace voldfs::store {

bool looks_like_stub(const wire::Attr& attr) { return S_ISREG(attr.mode) && attr.size == 0; }

Result<std::optional<wire::Link>> read_link_at(int dir, const char* name) {
  std::array<std::byte, kRecordMax> value;
  auto size = get_xattr_at(dir, name, kXattrLink, value);
  if (!size && size.error().code == ENODATA) return std::optional<wire::Link>();
  if (!size) return fail(size.error());
  auto link = decode_link(std::span(value).first(*size));
  if (!link) return fail(link.error());
  return *link;
}

Result<std::optional<Leaving>> read_leaving_at(int dir, const char* name, const Id& dir_id) {
  std::array<std::byte, kRecordMax> value;
  auto size = get_xattr_at(dir, name, kXattrLeaving, value);
  if (!size && size.error().code == ENODATA) return std::optional<Leaving>();
  if (!size) return fail(size.error());
  auto mark = decode_leaving(std::span(value).first(*size));
  if (!mark) return fail(mark.error());
  if (mark->parent != dir_id || mark->name != name) return std::optional<Leaving>();  // of another hard link
  return *mark;
}

Result<std::optional<Leaving>> read_name_mark_at(int dir, const char* entry) {
  std::array<std::byte, kRecordMax> value;
  auto size = get_xattr_at(dir, entry, kXattrName, value);
  if (!size && size.error().code == ENODATA) return std::optional<Leaving>();
  if (!size) return fail(size.error());
  auto mark = decode_leaving(std::span(value).first(*size));
  if (!mark) return fail(mark.error());
  return std::optional<Leaving>(std::move(*mark));
}

Result<std::optional<Id>> read_named_copy_at(int dir, const char* name, const Id& dir_id) {
  auto mark = read_name_mark_at(dir, name);
  if (!mark) return fail(mark.error());
  // Of a former place: what moves away leaves its name behind.
  if (!*mark || (*mark)->parent != dir_id || (*mark)->name != name) return std::optional<Id>();
  return std::optional<Id>((*mark)->authority);
}

}  // namespace voldfs::store
