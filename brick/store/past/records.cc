#include "brick/store/past/records.h"

#include <fcntl.h>
#include <openssl/evp.h>
#include <sys/stat.h>

#include <algorithm>
#include <charconv>
#include <climits>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/listing.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/attributes/entry_marks.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/magic_link.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/store/disk/handles/id_folder.h"
#include "brick/wire/steps.h"

namespace voldfs::store::past {
namespace {

Result<Bytes> decode_base64(std::string_view text) {
  if (text.empty() || text.size() % 4 != 0) return fail(EBADMSG);
  Bytes value(text.size() / 4 * 3);
  const int size = EVP_DecodeBlock(reinterpret_cast<unsigned char*>(value.data()),
                                   reinterpret_cast<const unsigned char*>(text.data()), static_cast<int>(text.size()));
  if (size != std::ssize(value)) return fail(EBADMSG);
  value.resize(value.size() - std::ranges::count(text.substr(text.size() - 2), '='));
  return value;
}

Result<std::string> read_target(int at, const char* path) {
  char text[PATH_MAX];
  const ssize_t size = ::readlinkat(at, path, text, sizeof text);
  if (size < 0) return fail_errno();
  return std::string(text, static_cast<size_t>(size));
}

Result<std::vector<uint64_t>> numbers_in(int dot, const std::string& folder, uint64_t first) {
  std::vector<uint64_t> numbers;
  const auto listed = unless_absent(each_entry(dot, folder.c_str(), [&](const dirent& entry) {
    if (const auto number = parse_number(entry.d_name); number && *number >= first) numbers.push_back(*number);
    return true;
  }));
  std::ranges::sort(numbers);
  return listed.map([&] { return std::move(numbers); });
}

Result<Bytes> xattr_or_empty(int fd, const char* name) {
  auto value = read_xattr(fd, name);
  return !value && value.error().code == ENODATA ? Bytes() : value;
}

void append_field(Bytes& value, const auto& field) {
  wire::append_bytes(value, wire::bytes_of(static_cast<uint32_t>(field.size())));
  wire::append_bytes(value, std::as_bytes(std::span(field)));
}

bool take_field(std::span<const std::byte>& value, auto& field) {
  const auto size = wire::take_value<uint32_t>(value);
  if (!size || *size > value.size()) return false;
  field.resize(*size);
  std::ranges::copy(value.first(*size), std::as_writable_bytes(std::span(field)).begin());
  value = value.subspan(*size);
  return true;
}

}  // namespace

std::string layer_path(uint32_t layer) { return std::string(kFolder) + '/' + std::to_string(layer); }

std::string bucket_path(uint32_t layer, uint8_t first_byte) {
  return layer_path(layer) + '/' + IdFolder::bucket(first_byte);
}

std::optional<uint64_t> parse_number(std::string_view decimal) {
  uint64_t number = 0;
  std::from_chars(decimal.data(), decimal.data() + decimal.size(), number);
  return std::to_string(number) == decimal ? std::optional(number) : std::nullopt;
}

Result<RecordKey> RecordKey::of_inode(const Id& id, int at, const char* path) {
  struct stat status {};
  if (::fstatat(at, path, &status, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
  return RecordKey{id, S_ISDIR(status.st_mode)};
}

std::optional<RecordKey> RecordKey::of_record(std::string_view name) {
  const auto id = id_of_record(name);
  if (!id) return std::nullopt;
  return RecordKey{*id, name.starts_with(directory(*id).name())};
}

// Most files have only one chunk, so chunk 0 is stored without the folders that the others need.
std::string RecordPaths::chunk(uint64_t number) const {
  if (number == 0) return state_ + ".0";
  return chunks() + '/' + std::to_string(number / kFolderChunks) + '/' + std::to_string(number);
}

std::string encode_value(std::span<const std::byte> value) {
  std::string text((value.size() + 2) / 3 * 4, '\0');
  EVP_EncodeBlock(reinterpret_cast<unsigned char*>(text.data()), reinterpret_cast<const unsigned char*>(value.data()),
                  static_cast<int>(value.size()));
  return text;
}

Result<std::optional<Bytes>> read_value(int dot, const std::string& path) {
  struct stat status {};
  if (::fstatat(dot, path.c_str(), &status, AT_SYMLINK_NOFOLLOW) != 0)
    return errno == ENOENT ? Result<std::optional<Bytes>>() : fail_errno();
  if (S_ISLNK(status.st_mode)) return read_target(dot, path.c_str()).and_then(decode_base64);
  if (!S_ISREG(status.st_mode)) return fail(EBADMSG);
  if (status.st_size == 0) return Bytes();
  return read_small_file(dot, path.c_str()).and_then(decode_base64);
}

Result<std::vector<uint64_t>> list_chunks(int dot, const RecordPaths& paths, uint64_t first, size_t max) {
  const auto has_first = first == 0 ? exists_at(dot, paths.chunk(0).c_str()) : false;
  const auto folders = has_first ? numbers_in(dot, paths.chunks(), first / kFolderChunks) : fail(has_first.error());
  if (!folders) return fail(folders.error());
  std::vector<uint64_t> chunks(*has_first ? 1 : 0);
  for (auto folder = folders->begin(); folder != folders->end() && chunks.size() < max; ++folder) {
    const auto more = numbers_in(dot, paths.chunks() + '/' + std::to_string(*folder), first);
    if (!more) return fail(more.error());
    chunks.insert(chunks.end(), more->begin(), more->end());
  }
  chunks.resize(std::min(chunks.size(), max));
  return chunks;
}

Result<uint64_t> read_truncation_offset(int dot, const RecordPaths& paths) {
  const auto value = read_value(dot, paths.truncation());
  if (!value) return fail(value.error());
  if (!*value) return UINT64_MAX;
  std::span<const std::byte> bytes = **value;
  return bytes.size() == sizeof(uint64_t) ? wire::take_value<uint64_t>(bytes) : fail(EBADMSG);
}

Result<InodeState> InodeState::of_inode(int fd) {
  const auto attr = get_attr(fd);
  auto xattrs = attr ? export_xattrs(fd, /*with_security=*/true) : fail(attr.error());
  if (!xattrs) return fail(xattrs.error());
  InodeState state{.attr = *attr, .xattrs = std::move(*xattrs)};
  if (S_ISLNK(attr->mode)) {
    auto target = read_target(fd, "");
    if (!target) return fail(target.error());
    state.target = std::move(*target);
  } else if (S_ISDIR(attr->mode)) {
    auto record = xattr_or_empty(fd, kXattrDir), mark = xattr_or_empty(fd, kXattrName);
    if (!record || !mark) return fail(record ? mark.error() : record.error());
    state.directory = std::move(*record), state.name_mark = std::move(*mark);
  }
  return state;
}

// The location is only a hint, so a failure leaves it unknown.
void InodeState::find_location(int fd) {
  const std::string path = path_of_descriptor(fd);
  const size_t slash = path.rfind('/');
  if (slash == std::string::npos || slash == 0 || path.size() - slash - 1 > wire::kNameMax) return;
  const unique_fd dir(::open(path.substr(0, slash).c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (dir) parent = get_id(dir.get()).value_or(Id{});
  if (!parent.is_none()) name = path.substr(slash + 1);
}

Bytes InodeState::encode() const {
  Bytes value(sizeof attr + sizeof parent);
  std::memcpy(value.data(), &attr, sizeof attr);
  std::memcpy(value.data() + sizeof attr, &parent, sizeof parent);
  for (const std::string* text : {&name, &target}) append_field(value, *text);
  for (const Bytes* bytes : {&xattrs, &directory, &name_mark}) append_field(value, *bytes);
  return value;
}

Result<InodeState> InodeState::decode(std::span<const std::byte> value) {
  const auto attr = wire::take_value<wire::Attr>(value);
  const auto parent = wire::take_value<Id>(value);
  if (!attr || !parent) return fail(EBADMSG);
  InodeState state{*attr, *parent};
  const bool is_complete = take_field(value, state.name) && take_field(value, state.target) &&
                           take_field(value, state.xattrs) && take_field(value, state.directory) &&
                           take_field(value, state.name_mark) && value.empty();
  if (!is_complete || state.name.size() > wire::kNameMax || state.target.size() > wire::kTextMax) return fail(EBADMSG);
  return state;
}

Result<wire::Link> read_occupant(int dir, const char* name) {
  wire::Link occupant{};
  struct stat status {};
  if (::fstatat(dir, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
    return errno == ENOENT ? Result<wire::Link>(occupant) : fail_errno();
  const auto id = find_id(dir, name);
  if (!id) return fail(id.error());
  occupant.object = *id, occupant.type = type_of_mode(status.st_mode);
  if (!id->is_none() || !S_ISREG(status.st_mode) || status.st_size != 0) return occupant;
  return read_link_at(dir, name).map([&](const std::optional<wire::Link>& stub) { return stub.value_or(occupant); });
}

Bytes encode_occupant(const wire::Link& occupant) {
  if (occupant.object.is_none()) return {};
  if (!occupant.brick.is_none()) return encode_link(occupant);
  Bytes value(sizeof(Id) + 1, static_cast<std::byte>(occupant.type));
  std::memcpy(value.data(), &occupant.object, sizeof(Id));
  return value;
}

Result<wire::Link> decode_occupant(std::span<const std::byte> value) {
  wire::Link occupant{};
  if (value.empty()) return occupant;
  if (value.size() != sizeof(Id) + 1) return decode_link(value).map_error([](Error) { return Error(EBADMSG); });
  occupant.object = Id::from_bytes(value.data());
  occupant.type = static_cast<wire::ObjectType>(value.back());
  return occupant;
}

// The encoding is short enough for ext4 to store it inside the symbolic link's inode.
Bytes encode_handle(const wire::Handle& handle) {
  Bytes value(sizeof handle.mac + sizeof handle.type + handle.size);
  std::memcpy(value.data(), &handle.mac, sizeof handle.mac);
  std::memcpy(value.data() + sizeof handle.mac, &handle.type, sizeof handle.type);
  std::memcpy(value.data() + sizeof handle.mac + sizeof handle.type, handle.bytes, handle.size);
  return value;
}

Result<wire::Handle> decode_handle(std::span<const std::byte> value) {
  const auto mac = wire::take_value<uint64_t>(value);
  const auto type = wire::take_value<int32_t>(value);
  wire::Handle handle{};
  if (!mac || !type || value.empty() || value.size() > sizeof handle.bytes) return fail(EBADMSG);
  handle.mac = *mac, handle.type = *type, handle.size = static_cast<uint8_t>(value.size());
  std::memcpy(handle.bytes, value.data(), value.size());
  return handle;
}

Result<Id> find_id(int at, const char* path) {
  const auto id = *path == '\0' ? get_id(at) : get_id_at(at, path);
  return !id && id.error().code == ENODATA ? Id{} : id;
}

bool is_permanent_error(Error error, int dot) {
  return error.code == ENOENT || error.code == ENOTDIR || error.code == EBADMSG || error.code == EXDEV ||
         (!disk().is_replicated() && is_damage(error, dot));
}

bool is_fenced(int at, const char* path) {
  return disk().key_at(at, path) == fail(EIO) || !disk().vouch(at, path, nullptr);
}

std::string path_of_descriptor(int fd) { return read_target(AT_FDCWD, MagicLink(fd).c_str()).value_or(""); }

Result<void> read_padded(int fd, std::span<std::byte> out, uint64_t offset) {
  while (!out.empty()) {
    const ssize_t size = disk().pread(fd, out, static_cast<off_t>(offset));
    if (size < 0 && errno == EINTR) continue;
    if (size < 0) return fail_errno();
    if (size == 0) break;
    out = out.subspan(static_cast<size_t>(size)), offset += static_cast<uint64_t>(size);
  }
  if (!out.empty()) std::memset(out.data(), 0, out.size());
  return {};
}

Result<unique_fd> reopen_for_reading(int fd) {
  unique_fd reader(::open(MagicLink(fd).c_str(), O_RDONLY | O_NOATIME | O_CLOEXEC));
  if (!reader) return fail_errno();
  return reader;
}

}  // namespace voldfs::store::past
