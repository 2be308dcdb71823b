#include "brick/store/tables/damage_watch.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <ctime>

#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/handles/id_folder.h"
#include "brick/store/disk/mapping/mapped_file.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/subdirectories.h"

namespace voldfs::store {
namespace {

constexpr char kChangedFile[] = "changed";
constexpr size_t kChangedSlots = 16'384;
constexpr off_t kRecountedSizeMax = 1 << 20;  // of a directory whose names are counted while others wait

thread_local DamageWatch::Request* changing_request = nullptr;

int64_t in_nanoseconds(const timespec& time) {
  constexpr int64_t kSecond_ns = 1'000'000'000;
  // A user may set any time.
  return std::clamp<int64_t>(time.tv_sec, 0, INT64_MAX / kSecond_ns - 1) * kSecond_ns + time.tv_nsec;
}

// A file system's time stamp lies between CLOCK_REALTIME_COARSE and CLOCK_REALTIME.
int64_t read_clock_ns(clockid_t clock = CLOCK_REALTIME) {
  timespec now{};
  ::clock_gettime(clock, &now);
  return in_nanoseconds(now);
}

void raise_to(std::atomic<int64_t>& time_ns, int64_t least_ns) {
  int64_t seen = time_ns.load();
  while (seen < least_ns && !time_ns.compare_exchange_weak(seen, least_ns)) {
  }
}

}  // namespace

struct DamageWatch::File {
  std::atomic<int64_t> damaged_ns;  // the latest damage that was noticed
  std::atomic<int64_t> mended_ns;   // when the last complete scrub began
  std::array<Slot, kChangedSlots> slots;
};

DamageWatch::Request::Request(bool changes) { changing_request = changes ? this : nullptr; }

DamageWatch::Request::~Request() {
  changing_request = nullptr;
  if (slots_.empty()) return;
  const int64_t now_ns = read_clock_ns();
  for (Slot* slot : slots_) {
    raise_to(slot->changed_ns, now_ns);  // first: inspect() reads the two the other way round
    --slot->changing;
  }
}

Result<std::shared_ptr<DamageWatch>> DamageWatch::open(int dot, bool is_unclean, std::function<void()> on_damage) {
  static_assert(sizeof(File) == 16 + kChangedSlots * 16);
  const RootScope scope;
  const auto memory = map_local_file(dot, kChangedFile, sizeof(File));
  if (!memory) return fail(memory.error());
  std::shared_ptr<DamageWatch> watch(new DamageWatch(static_cast<File*>(*memory), is_unclean, std::move(on_damage)));
  const int64_t now_ns = read_clock_ns();
  for (Slot& slot : watch->file_->slots) {
    if (slot.changing != 0) slot.was_cut = 1;
    if (slot.changing != 0 || slot.changed_ns == 0 || is_unclean) {
      slot.changed_ns = now_ns;
      slot.changing = 0;
    }
  }
  if (watch->is_damaged()) watch->on_damage_();
  return watch;
}

Result<void> DamageWatch::request_scrub(int dot) {
  const auto memory = map_local_file(dot, kChangedFile, sizeof(File));
  if (!memory) return fail(memory.error());
  const DamageWatch watch(static_cast<File*>(*memory), false, {});
  raise_to(watch.file_->damaged_ns, read_clock_ns());
  return ::msync(*memory, sizeof(File), MS_SYNC) == 0 ? Result<void>() : fail_errno();
}

DamageWatch::~DamageWatch() { unmap_file(file_, sizeof(File)); }

DamageWatch::Slot& DamageWatch::slot_of(const Id& id) const { return file_->slots[IdHash{}(id) % kChangedSlots]; }

bool DamageWatch::inspect(Directory& directory) {
  Slot& slot = slot_of(directory.id());
  struct stat stat {};
  if (::fstat(directory.fd(), &stat) != 0) stat.st_nlink = 1;  // the request meets the error itself
  const bool is_at_rest = slot.changing == 0;
  if (stat.st_nlink == 0) return !is_at_rest || directory.removed();
  // A change of names sets both times. A user who sets mtime alone may choose any.
  const int64_t mtime_ns = in_nanoseconds(stat.st_mtim);
  if (is_at_rest && mtime_ns > slot.changed_ns && mtime_ns == in_nanoseconds(stat.st_ctim)) {
    const MutexLock lock(mutex_);
    if (mtime_ns > slot.changed_ns) {
      report(directory.id(), mtime_ns);
      const auto counted = stat.st_size <= kRecountedSizeMax ? recount_subdirectories(directory) : Result<void>();
      if (!counted)
        spdlog::warn("subdirectories_uncounted dir={} error={}", directory.id().hex(), counted.error().code);
      raise_to(slot.changed_ns, mtime_ns);
    }
  }
  note_change(directory.id());
  return true;
}

void DamageWatch::note_change(const Id& id) {
  if (changing_request == nullptr) return;
  Slot& slot = slot_of(id);
  std::vector<Slot*>& held = changing_request->slots_;
  if (std::ranges::find(held, &slot) != held.end()) return;
  held.push_back(&slot);
  ++slot.changing;
  slot.was_cut = 0;
}

// The entry stays (disk-format.md, rule 6), so its mtime becomes 0 to say that it has been reported.
void DamageWatch::note_stale_entry(int index, const Id& id) {
  const MutexLock lock(mutex_);
  const RootScope scope;
  if (is_noted_stale(index, id)) return;
  // Once for all that a scrub meets. A kill or a power failure in a removal leaves such an entry too.
  if (!is_damaged() && !is_power_failure_ && slot_of(id).was_cut == 0) report(id, read_clock_ns());
  if (const auto marked = mark_stale(index, id); !marked)
    spdlog::warn("index_unmarked directory={} error={}", id.hex(), marked.error().code);
}

Result<void> DamageWatch::mark_stale(int index, const Id& id) {
  const RootScope scope;
  const std::array<timespec, 2> never{};
  return disk().utimensat(index, IdFolder::path(id).c_str(), never.data()) == 0 ? Result<void>() : fail_errno();
}

bool DamageWatch::explains_stale_entry(int index, const Id& id) const {
  return slot_of(id).was_cut != 0 || is_noted_stale(index, id);
}

bool DamageWatch::is_noted_stale(int index, const Id& id) {
  struct stat stat {};
  return ::fstatat(index, IdFolder::path(id).c_str(), &stat, AT_SYMLINK_NOFOLLOW) == 0 && stat.st_mtime == 0;
}

void DamageWatch::report(const Id& id, int64_t when_ns) {
  if (when_ns <= file_->mended_ns) return;
  if (!is_damaged()) spdlog::warn("damage_noticed dir={} reason=\"another program has changed the brick\"", id.hex());
  raise_to(file_->damaged_ns, when_ns);
  if (when_ns > scrub_began_ns_) on_damage_();
}

bool DamageWatch::is_damaged() const { return file_->damaged_ns > file_->mended_ns; }

void DamageWatch::scrub_begins() {
  const MutexLock lock(mutex_);
  // Also where the clock was set back since the damage.
  scrub_began_ns_ = std::max(read_clock_ns(CLOCK_REALTIME_COARSE) - 1, file_->damaged_ns.load());
}

void DamageWatch::scrubbed(bool is_whole) {
  const MutexLock lock(mutex_);
  if (is_whole) {
    file_->mended_ns = std::min(scrub_began_ns_, file_->damaged_ns.load());
    is_power_failure_ = false;
  }
  if (file_->damaged_ns > scrub_began_ns_) on_damage_();
}

}  // namespace voldfs::store
