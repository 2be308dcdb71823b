#pragma once

#include <cstdint>
#include <cstring>
#include <span>
#include <string_view>
#include <type_traits>
#include <vector>

#include "brick/base/result.h"
#include "brick/wire/types.h"

// The steps that a mover sends in the payload of kMover (wire-protocol.md, "Movers"). Each comment gives the step's
// body, name and data, and after the arrow its output.
namespace voldfs::wire {

enum class Step : uint16_t {
  // The attempt
  kClaim = 1,
  kHold = 2,  // data: HoldKey each
  kSync = 3,
  kRelease = 4,
  kJournalWrite = 5,  // Range with the whole size; data
  kJournalRead = 6,   // Range -> data
  kReportPut = 7,     // Range with size 1 to store it; data: JSON
  kReportGet = 8,     // -> JSON
  kLeftovers = 9,     // -> sentences, each ended by NUL
  kRoomGet = 10,      // -> u64: how many records of snapshots a mover may still cause
  // Directories
  kNameGet = 16,        // Id of the directory; name -> EntryBody
  kWatch = 17,          // Id
  kTakeChanges = 18,    // PollStep -> names, each ended by NUL
  kShadowPut = 19,      // LinkStep; name
  kShadowSweep = 20,    // DirRef; name
  kPauseListings = 21,  // data: Id each -> those that a mount still lists
  kTakeTimes = 22,      // DirAfter
  kRecordGet = 23,      // Id -> DirRecord
  // Files
  kTrack = 32,      // ObjectRef
  kDescribe = 33,   // ObjectRef -> FileInfo, a symbolic link's target, xattr list
  kTakeDirty = 34,  // PollStep -> DirtyReply, Range each
  kReadData = 35,   // DataStep -> Range with the data's offset and the bytes left after it, data
  kStage = 36,      // StageStep; data: a symbolic link's target -> Handle
  kWriteData = 37,  // DataStep; data
  kClearData = 38,  // DataStep
  kSeal = 39,       // SealStep; data: xattr list
  kHashData = 40,   // DataStep -> a u64 for each kHashBlock
  // After the commit. They run only under the holds of their attempt.
  kPromote = 48,    // SubdirectoryStep; name
  kSetRecord = 49,  // RecordStep
  kDemote = 50,     // SubdirectoryStep; name
  kHandOver = 51,   // Link to the copy
  kInstall = 52,    // InstallStep; name
  kRepoint = 53,    // LinkStep; name
  kDrop = 54,       // LinkStep; name
  kConfirm = 55,    // does nothing else
};
inline bool follows_commit(Step step) { return step >= Step::kPromote; }

// Of one step's data, and of its output. A brick runs no further step once the outputs exceed kStepOutputsEnough.
inline constexpr uint32_t kStepDataMax = 640u << 10, kStepOutputsEnough = 320u << 10;
inline constexpr uint32_t kCopyChunk = 512u << 10;  // of kReadData, at most
inline constexpr uint64_t kHashBlock = 64u << 10, kHashRangeMax = 64u << 20;

struct MoverBody {
  Id attempt;
  uint16_t coordinator;  // the ordinal of the mover's brick
  uint16_t reserved[3];
};
static_assert(sizeof(MoverBody) == 24);

// The body of a refusal with kHeld.
struct HeldBody {
  uint16_t coordinator;
  uint16_t reserved[3];
};
static_assert(sizeof(HeldBody) == 8);

struct StepHeader {  // then body, name and data, without gaps
  Step step;
  uint8_t body_size, name_size;
  uint32_t data_size;
};
static_assert(sizeof(StepHeader) == 8);

struct StepResult {  // then the output
  uint32_t status, size;
};
static_assert(sizeof(StepResult) == 8);

enum class HoldKind : uint32_t {
  kDirectory = 1,  // its names and its record do not change
  kParent = 2,     // a directory with a held name: it is not removed, and nobody holds it as kDirectory
  kName = 3,       // `id` is name_hold_id(): the name does not change
  kSource = 4,     // a file that leaves: no request reaches it
  kCopy = 5,       // a file that arrives: it grants only reclaimed locks
};
struct HoldKey {
  Id id;
  HoldKind kind;
  uint32_t reserved = 0;
};
static_assert(sizeof(HoldKey) == 24);
Id name_hold_id(const Id& dir, std::string_view name);

struct Range {
  uint64_t offset, size;
};
static_assert(sizeof(Range) == 16);

struct PollStep {
  Id id;
  uint32_t delay_ms;  // from now on each change of the object waits so long
  uint32_t reserved;
};
static_assert(sizeof(PollStep) == 24);

struct DirtyReply {
  uint32_t changed;  // 1: a request has changed the file since the last poll
  uint32_t reserved;
};
static_assert(sizeof(DirtyReply) == 8);

struct LinkStep {
  Id dir;
  Link link;
};
static_assert(sizeof(LinkStep) == 120);

struct SubdirectoryStep {
  Id dir, subdirectory;
  Id home;  // the id of the subdirectory's home brick
};
static_assert(sizeof(SubdirectoryStep) == 48);

struct RecordStep {
  Id dir;
  uint32_t epoch, home_generation;
  uint16_t home, backup;
  uint32_t reserved;
};
static_assert(sizeof(RecordStep) == 32);

struct FileInfo {
  Attr attr;
  uint32_t flags;        // of FS_IOC_GETFLAGS
  uint32_t target_size;  // of a symbolic link
};
static_assert(sizeof(FileInfo) == 104);

struct DataStep {
  ObjectRef file;
  Range range;
};
static_assert(sizeof(DataStep) == 80);

struct StageStep {
  Id file, dir;
  Attr attr;  // its type, links, blocks and device count
};
static_assert(sizeof(StageStep) == 128);

struct SealStep {
  ObjectRef file;
  Attr attr;
};
static_assert(sizeof(SealStep) == 160);

struct InstallStep {
  ObjectRef file;
  Id dir;
  uint32_t link;   // which of the copy's links, from 0
  uint32_t flags;  // of FS_IOC_SETFLAGS, once all links are installed
};
static_assert(sizeof(InstallStep) == 88);

// A step as it lies in a payload, from which it borrows.
struct StepView {
  Step step{};
  std::span<const std::byte> body;
  std::string_view name;
  std::span<const std::byte> data;
  std::span<const std::byte> whole;
};

template <class Value>
std::span<const std::byte> bytes_of(const Value& value) {
  static_assert(std::is_trivially_copyable_v<Value>);
  return std::as_bytes(std::span(&value, 1));
}

inline void append_bytes(std::vector<std::byte>& list, std::span<const std::byte> bytes) {
  list.insert(list.end(), bytes.begin(), bytes.end());
}

// Takes a value off the front of `bytes`. EPROTO: they are too few.
template <class Value>
Result<Value> take_value(std::span<const std::byte>& bytes) {
  static_assert(std::is_trivially_copyable_v<Value>);
  Value value;
  if (bytes.size() < sizeof value) return fail(EPROTO);
  std::memcpy(&value, bytes.data(), sizeof value);
  bytes = bytes.subspan(sizeof value);
  return value;
}

// REQUIRES: body and name have at most 255 bytes each.
void append_step(std::vector<std::byte>& list, Step step, std::span<const std::byte> body = {},
                 std::string_view name = {}, std::span<const std::byte> data = {});
// Takes the next step off the front of `list`. EPROTO.
Result<StepView> take_step(std::span<const std::byte>& list);

// Splits texts that each end with NUL.
std::vector<std::string_view> split_texts(std::span<const std::byte> texts);
void append_text(std::vector<std::byte>& texts, std::string_view text);

}  // namespace voldfs::wire
