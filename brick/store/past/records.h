#pragma once

#include <optional>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/attributes/record.h"

// The on-disk format of the snapshot store, `.voldfs/past`. The exact bytes are described in
// docs/reference/disk-format.md, under "Snapshots".
//
// Each snapshot has a directory, called its layer. The layer contains records: small files with the old versions of
// whatever changed between that snapshot and the next (see keeping_disk.h). A record is named after the 128-bit id of
// its inode, and is located in one of 256 subdirectories, called buckets, by the first byte of that id. For example,
// `past/7/3f/3f...c2.at` is the saved file handle of the inode 3f...c2 in layer 7. The content of a record is called
// its value, and an empty record is called a marker.
//
// This header builds the paths of records, and reads, encodes and decodes their values. RecordWriter writes them. All
// paths are relative to `dot`, a descriptor of `.voldfs`. A function that finds a malformed value fails with EBADMSG.
// Nothing here takes a lock, and any thread may call it.
namespace voldfs::store::past {

// The root of the store, and the directory in which files are prepared before they are moved into a layer.
inline constexpr char kFolder[] = "past", kTmpFolder[] = "past/tmp";
// The extended attribute of a layer's directory that stores the layer's estimated disk usage.
inline constexpr char kXattrUsage[] = "trusted.voldfs.usage";
// File data is saved in aligned chunks of this size.
inline constexpr uint64_t kChunkBytes = uint64_t{256} << 10;
// A span is an aligned group of chunks. The saved chunks of one span may be hard links of a single file, so a chunk's
// data is always located at its offset from the start of the span.
inline constexpr uint64_t kSpanChunks = 64, kSpanBytes = kSpanChunks * kChunkBytes;
// One directory contains at most this many chunks, which is 1 GiB of a file.
inline constexpr uint64_t kFolderChunks = 4096;
// A value of up to this many bytes is stored as the target of a symbolic link. A longer one would not fit on xfs, and
// is stored in a regular file.
inline constexpr size_t kLinkedValueMax = 750;

std::string layer_path(uint32_t layer);
std::string bucket_path(uint32_t layer, uint8_t first_byte);
inline std::string tmp_path(const std::string& name) { return std::string(kTmpFolder) + '/' + name; }
// Parses the number of a layer or chunk. Returns nullopt unless the text is a decimal number without leading zeros.
std::optional<uint64_t> parse_number(std::string_view decimal);
// Returns the id with which the file name of a record starts, or nullopt if it does not start with one.
inline std::optional<Id> id_of_record(std::string_view name) { return Id::parse(name.substr(0, 2 * sizeof(Id))); }

// Identifies the inode to which records belong. The key includes the type because clients choose the ids of their
// directories. A client must not be able to reach a file's records by creating a directory with the file's id.
struct RecordKey {
  Id id{};
  bool is_directory = false;

  // Returns the key of anything but a directory, including a symbolic link or a device.
  static RecordKey file(const Id& id) { return {id, false}; }
  static RecordKey directory(const Id& id) { return {id, true}; }
  // Returns the key with the type of `path` in the directory `at`, or of `at` itself if the path is empty.
  static Result<RecordKey> of_inode(const Id& id, int at, const char* path);
  // Returns the key to which the record with this file name belongs, or nullopt if the name starts with no id.
  static std::optional<RecordKey> of_record(std::string_view name);
  // Returns the prefix that the file names of all the inode's records have.
  std::string name() const { return is_directory ? id.hex() + ".dir" : id.hex(); }
  auto operator<=>(const RecordKey&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// Builds the paths of one inode's records in one layer. It does not access the disk, and the records need not exist.
class RecordPaths {
 public:
  static constexpr char kHandleSuffix[] = ".at", kPendingRenamesSuffix[] = ".settled";

  RecordPaths(uint32_t layer, const RecordKey& key) : state_(bucket_path(layer, key.id.bytes[0]) + '/' + key.name()) {}

  // The encoded InodeState at the snapshot, or a marker if the inode was created after the snapshot.
  const std::string& state() const { return state_; }
  // The removed file itself, which is retained here after its last hard link has been removed.
  std::string retained_inode() const { return state_ + ".gone"; }
  // A file handle (see name_to_handle_at(2)), by which a reader finds the file after the name that it had at the
  // snapshot has been renamed or unlinked.
  std::string handle() const { return state_ + kHandleSuffix; }
  // The offset at which the file was truncated. This record is written when the layer of a deleted snapshot is merged
  // into this one, and read_truncation_offset() reads it.
  std::string truncation() const { return state_ + ".cut"; }
  // A directory with one record for each changed entry, which says what the name referred to at the snapshot.
  std::string names() const { return state_ + ".names"; }
  // Like names(), for the old names of renames that were in progress at the snapshot. See pending_renames.h.
  std::string pending_renames() const { return state_ + kPendingRenamesSuffix; }
  // The directory that contains all saved chunks except chunk 0.
  std::string chunks() const { return state_ + ".data"; }
  // The saved data from the offset `number * kChunkBytes` on. It is a symbolic link if the data was unreadable.
  std::string chunk(uint64_t number) const;

 private:
  std::string state_;
};

// Returns a value in the form in which it is stored, which is base64.
std::string encode_value(std::span<const std::byte> value);
// Reads and decodes the value of a record. Returns nullopt if the record does not exist, and no bytes for a marker.
Result<std::optional<Bytes>> read_value(int dot, const std::string& path);
// Returns the numbers of up to `max` saved chunks, in ascending order, starting at the number `first`.
Result<std::vector<uint64_t>> list_chunks(int dot, const RecordPaths& paths, uint64_t first, size_t max);
// Returns the offset from which the file contained only zeros at the snapshot, apart from the chunks that this layer
// has. Returns UINT64_MAX if the layer has no such record. A merge writes the record when the deleted layer was the
// only evidence that the file had been truncated.
Result<uint64_t> read_truncation_offset(int dot, const RecordPaths& paths);

// Everything that a snapshot saves of an inode, except its data and its directory entries.
struct InodeState {
  wire::Attr attr{};
  // `parent` and `name` are a hint at where the inode was linked. `parent` is the null id if that is unknown.
  Id parent{};
  std::string name{}, target{};  // `target` is set only for a symbolic link.
  Bytes xattrs{};                // The extended attributes that users see, in the format of wire::append_xattr().
  // For a directory, the values of the internal attributes kXattrDir (which says how the directory is spread over the
  // bricks) and kXattrName (which says that this copy of the directory also serves as a stub for its name).
  Bytes directory{}, name_mark{};

  // Reads the state of a live inode, except `parent` and `name`. `fd` may have O_PATH.
  static Result<InodeState> of_inode(int fd);
  // Sets `parent` and `name` from the path that the kernel reports for `fd`. They stay unset if there is none.
  void find_location(int fd);
  Bytes encode() const;
  static Result<InodeState> decode(std::span<const std::byte> value);
};

// Returns the occupant of a directory entry, which is what the name refers to. The result's `object` is the null id if
// the name does not exist. Its `brick` is set only for a stub (an empty file that points to an inode on another brick).
Result<wire::Link> read_occupant(int dir, const char* name);
// These convert between an occupant and the value of a name's record. A name that does not exist has an empty value.
Bytes encode_occupant(const wire::Link& occupant);
Result<wire::Link> decode_occupant(std::span<const std::byte> value);

// These convert between a file handle and the value of the record RecordPaths::handle().
Bytes encode_handle(const wire::Handle& handle);
Result<wire::Handle> decode_handle(std::span<const std::byte> value);

// Returns the id of `path` in the directory `at`, or of `at` itself if the path is empty. Returns the null id if the
// inode has no id.
Result<Id> find_id(int at, const char* path = "");
// Returns whether this replica's copy of the inode must not be used, because a comparison with the other replicas found
// it damaged, or because a heal could not repair it.
bool is_fenced(int at, const char* path = "");
// Returns whether an error in accessing a record means that the snapshot store is damaged, so that a retry cannot
// succeed. An I/O error on a replica is not permanent, because a replica with an intact copy can take over.
bool is_permanent_error(Error error, int dot);
// Returns the path that /proc/self/fd shows for the descriptor, or an empty string if that cannot be read.
std::string path_of_descriptor(int fd);
// Fills `out` from `offset` on, like pread(2). The part beyond the end of the file is filled with zeros.
Result<void> read_padded(int fd, std::span<std::byte> out, uint64_t offset);
// Opens a regular file again, for reading with O_NOATIME. `fd` may have O_PATH.
Result<unique_fd> reopen_for_reading(int fd);

// Converts the return value of a system call, and errno, to a Result.
inline Result<void> result_of(int returned) { return returned >= 0 ? Result<void>() : fail_errno(); }
// Turns ENOENT into success, for a directory or record that need not exist.
inline Result<void> unless_absent(const Result<void>& result) {
  return !result && result.error().code == ENOENT ? Result<void>() : result;
}

}  // namespace voldfs::store::past
