#pragma once

#include <optional>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/attributes/record.h"

// The paths and the values of the records in `.voldfs/past` (disk-format.md, "Snapshots"). Paths are relative to `dot`,
// a descriptor of `.voldfs`. A malformed value is EBADMSG. Any thread.
namespace voldfs::store::past {

inline constexpr char kFolder[] = "past", kTmpFolder[] = "past/tmp";
inline constexpr char kXattrUsage[] = "trusted.voldfs.usage";  // of a layer
inline constexpr uint64_t kPieceBytes = uint64_t{256} << 10;
// The pieces within one span may be links of one file, in which each has its offset from the span's start.
inline constexpr uint64_t kSpanPieces = 64, kSpanBytes = kSpanPieces * kPieceBytes;
inline constexpr uint64_t kFolderPieces = 4096;
// A longer value does not fit into a symbolic link on xfs.
inline constexpr size_t kLinkedValueMax = 750;

std::string layer_path(uint32_t layer);
std::string bucket_path(uint32_t layer, uint8_t first_byte);
inline std::string tmp_path(const std::string& name) { return std::string(kTmpFolder) + '/' + name; }
std::optional<uint64_t> parse_number(std::string_view decimal);
// The id that the name of a bucket's entry begins with.
inline std::optional<Id> id_of_record(std::string_view name) { return Id::parse(name.substr(0, 2 * sizeof(Id))); }

// Whose records they are. A client chooses the ids of its directories, and must not reach a file's records by that.
struct RecordKey {
  Id id{};
  bool is_directory = false;

  static RecordKey file(const Id& id) { return {id, false}; }  // of any other type
  static RecordKey directory(const Id& id) { return {id, true}; }
  // For the type of `path` in `at`, or of `at` if the path is empty.
  static Result<RecordKey> of_inode(const Id& id, int at, const char* path);
  static std::optional<RecordKey> of_record(std::string_view name);
  std::string name() const { return is_directory ? id.hex() + ".dir" : id.hex(); }
  auto operator<=>(const RecordKey&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// The records of one key in one layer.
class RecordPaths {
 public:
  static constexpr char kHandleSuffix[] = ".at", kSettledSuffix[] = ".settled";

  RecordPaths(uint32_t layer, const RecordKey& key) : state_(bucket_path(layer, key.id.bytes[0]) + '/' + key.name()) {}

  const std::string& state() const { return state_; }
  std::string gone() const { return state_ + ".gone"; }
  std::string handle() const { return state_ + kHandleSuffix; }
  std::string cut() const { return state_ + ".cut"; }
  std::string names() const { return state_ + ".names"; }
  std::string settled() const { return state_ + kSettledSuffix; }
  std::string pieces() const { return state_ + ".data"; }  // but the first
  std::string piece(uint64_t number) const;

 private:
  std::string state_;
};

// The target of the symbolic link that holds a value.
std::string encode_value(std::span<const std::byte> value);
// Nothing: there is no such record. A marker's value is empty.
Result<std::optional<Bytes>> read_value(int dot, const std::string& path);
// Up to `max` numbers of pieces from `first` on, ascending.
Result<std::vector<uint64_t>> list_pieces(int dot, const RecordPaths& paths, uint64_t first, size_t max);
// The offset from which the file had only zeros, but for this layer's pieces. UINT64_MAX: the layer does not say.
Result<uint64_t> read_cut(int dot, const RecordPaths& paths);

// All of an inode but its data and entries.
struct State {
  wire::Attr attr{};
  Id parent{};  // with `name`, where it lay; none: unknown
  std::string name{}, target{};
  Bytes xattrs{};                  // a user's, as by wire::append_xattr
  Bytes directory{}, name_mark{};  // the values of kXattrDir and kXattrName

  // Without `parent` and `name`. `fd` may have O_PATH.
  static Result<State> of_inode(int fd);
  void find_place(int fd);
  Bytes encode() const;
  static Result<State> decode(std::span<const std::byte> value);
};

// What a name leads to: nothing if `object` is none. `brick` is set only for a stub.
Result<wire::Link> read_occupant(int dir, const char* name);
Bytes encode_occupant(const wire::Link& occupant);
Result<wire::Link> decode_occupant(std::span<const std::byte> value);

Bytes encode_handle(const wire::Handle& handle);
Result<wire::Handle> decode_handle(std::span<const std::byte> value);

// The id of `path` in `at`, or of `at` if the path is empty. None: it has no id.
Result<Id> find_id(int at, const char* path = "");
// Whether this replica's copy of the inode does not count: it has lost a comparison, or a heal could not bring it.
bool is_withheld(int at, const char* path = "");
// Whether an error of a record will come again. A replica's EIO does not, for its set lets a sound copy take over.
bool is_lasting(Error error, int dot);
// Empty: the kernel does not know it.
std::string path_of_descriptor(int fd);
// As pread(2), but the rest of `out` is filled with zeros.
Result<void> read_padded(int fd, std::span<std::byte> out, uint64_t offset);
// Another descriptor of a regular file, whose reads leave the atime alone.
Result<unique_fd> reopen_for_reading(int fd);

inline Result<void> result_of(int returned) { return returned >= 0 ? Result<void>() : fail_errno(); }
// For a folder or record that need not exist.
inline Result<void> unless_absent(const Result<void>& result) {
  return !result && result.error().code == ENOENT ? Result<void>() : result;
}

}  // namespace voldfs::store::past
