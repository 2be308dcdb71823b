#include "brick/store/disk/state/service_record.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <optional>
#include <sstream>

#include "brick/base/disk/sync_file_system.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/store/disk/state/boot.h"

namespace voldfs::store {
namespace {

constexpr const char* kStateFile = "state";
constexpr const char* kServedFile = "served";
constexpr Id kAllSynced{};  // in `state`, instead of the boot since when data may not be on the disk

// The words of either file, and its mtime.
struct ServiceLine {
  std::string word, since;
  uint64_t verifier = 0;
  std::string boot;  // in `served` only
  int64_t time_s = 0;
  bool is_unreadable = false;  // then it may say "unclean"
};

ServiceLine read_service_line(int dot, const char* name) {
  ServiceLine line;
  struct stat file {};
  if (::fstatat(dot, name, &file, AT_SYMLINK_NOFOLLOW) == 0) line.time_s = file.st_mtime;
  const auto text = read_small_file(dot, name);
  line.is_unreadable = !text && text.error().code != ENOENT;
  std::istringstream(text.value_or("")) >> line.word >> line.since >> std::hex >> line.verifier >> line.boot;
  return line;
}

uint64_t verifier_of(const Id& boot) { return IdHash{}(boot) | 1U; }  // 0 means "not told"

// So few bytes are written as a whole, and a file that exists has its block.
Result<void> write_in_place(int dot, const char* name, const std::string& text) {
  const unique_fd file(disk().openat(dot, name, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
  if (!file) return fail_errno();
  if (auto written = disk().write_all(file.get(), std::as_bytes(std::span(text)), 0); !written) return written;
  if (disk().ftruncate(file.get(), static_cast<off_t>(text.size())) != 0 || disk().fsync(file.get()) != 0)
    return fail_errno();
  return {};
}

}  // namespace

ServiceRecord ServiceRecord::of_plain_brick(int dot, const Id& host_boot) {
  const ServiceLine line = read_service_line(dot, kStateFile);
  const bool is_this_boot = line.since == host_boot.uuid();
  const bool keeps_verifier = line.verifier != 0 && (is_this_boot || line.since == kAllSynced.uuid());
  ServiceRecord record;
  record.dot_ = dot;
  record.boot_ = host_boot;
  record.verifier_ = keeps_verifier ? line.verifier : verifier_of(host_boot);
  // Stays as it is until a scrub has been here, however often the brick starts meanwhile.
  record.was_unclean_ = line.is_unreadable || (line.word == "unclean" && !is_this_boot);
  record.served_until_s_ = line.time_s;
  return record;
}

// As long as the view's boot id is the first one, it stands for the plain brick's. So sessions and unsynced writes
// outlast the conversion.
ServiceRecord ServiceRecord::of_primary(int dot, const Id& host_boot, const Id& view_boot, bool owes_scrub) {
  const ServiceLine line = read_service_line(dot, kServedFile);
  owes_scrub |= line.is_unreadable;
  const std::optional<Id> former_boot = Id::parse(line.boot);
  ServiceRecord record;
  if (!former_boot && !owes_scrub) {
    record = of_plain_brick(dot, host_boot);
    record.is_taken_over_ = true;
  } else {
    const bool is_same_boot = former_boot && line.since == view_boot.uuid();
    record.dot_ = dot;
    record.boot_ = is_same_boot ? *former_boot : view_boot;
    record.verifier_ = is_same_boot ? line.verifier : verifier_of(view_boot);
    record.was_unclean_ = owes_scrub || line.word == "unclean";
    record.served_until_s_ = line.time_s;
  }
  record.view_boot_ = view_boot;
  return record;
}

// Unless `served` has the present verifier, clients hear of a loss, which is the safe side.
Result<void> ServiceRecord::return_to_plain(int dot, bool is_clean) {
  const ServiceLine line = read_service_line(dot, kServedFile);
  if (sync_file_system(dot) != 0) return fail_errno();
  is_clean &= !line.is_unreadable;
  if (!line.boot.empty() || line.is_unreadable) {
    ServiceRecord record;
    record.dot_ = dot;
    record.verifier_ = is_clean ? line.verifier : 0;
    record.served_until_s_ = line.time_s;
    const char* const word = is_clean && line.word == "clean" ? "clean" : "unclean";
    if (auto written = record.write_with_former_time(word, kAllSynced); !written) return written;
  }
  for (const char* name : {kVolumeLockFile, kServedFile})
    if (::unlinkat(dot, name, 0) != 0 && errno != ENOENT) return fail_errno();
  return ::fsync(dot) == 0 ? Result<void>() : fail_errno();
}

Result<void> ServiceRecord::note_start() const {
  if (!view_boot_) return was_unclean_ ? Result<void>() : write("unclean", boot_);
  if (!is_taken_over_) return {};
  return was_unclean_ ? write_with_former_time("unclean", *view_boot_) : write("clean", *view_boot_);
}

// It serves: what was lost before this boot has been found, and what may be lost from here on is another matter.
Result<void> ServiceRecord::note_scrubbed() const {
  return view_boot_ ? write("clean", *view_boot_) : write("unclean", boot_);
}

Result<void> ServiceRecord::note_serving() const {
  return disk().utimensat(dot_, file_name(), nullptr) == 0 ? Result<void>() : fail_errno();
}

Result<void> ServiceRecord::note_stop() const {
  if (view_boot_) return {};
  if (auto synced = sync_names(dot_); !synced) return synced;
  if (auto written = write("clean", boot_); !written) return written;
  // The data may take longer than whoever stops the brick waits.
  if (sync_file_system(dot_) != 0) return fail_errno();
  return write("clean", kAllSynced);
}

const char* ServiceRecord::file_name() const { return view_boot_ ? kServedFile : kStateFile; }

Result<void> ServiceRecord::write(const char* word, const Id& since) const {
  const std::string text = fmt::format("{} {} {:016x}", word, since.uuid(), verifier_);
  if (view_boot_) return write_in_place(dot_, kServedFile, text + ' ' + boot_.uuid() + '\n');
  auto written = write_small_file(dot_, kStateFile, text, 0600);
  return written || !is_full(written.error()) ? written : write_in_place(dot_, kStateFile, text);
}

Result<void> ServiceRecord::write_with_former_time(const char* word, const Id& since) const {
  if (auto written = write(word, since); !written) return written;
  const timespec times[2] = {{served_until_s_, 0}, {served_until_s_, 0}};
  return disk().utimensat(dot_, file_name(), times) == 0 ? Result<void>() : fail_errno();
}

}  // namespace voldfs::store
