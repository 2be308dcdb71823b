#include "brick/store/tables/replaced_files.h"

#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <bit>
#include <optional>
#include <utility>

#include "brick/base/clock.h"
#include "brick/base/disk/listing.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/store/tables/open_files.h"

namespace voldfs::store {
namespace {

using RecordWords = std::array<Id, sizeof(ReplacedFiles::Record) / sizeof(Id)>;

std::string name_of_record(const ReplacedFiles::Record& record) {
  std::string name;
  for (const Id& word : std::bit_cast<RecordWords>(record)) name += word.hex();
  return name;
}

std::optional<ReplacedFiles::Record> record_of_name(std::string_view name) {
  constexpr size_t kDigits = 2 * sizeof(Id);
  RecordWords words;
  if (name.size() != words.size() * kDigits) return std::nullopt;
  for (Id& word : words) {
    const auto parsed = Id::parse(name.substr(0, kDigits));
    if (!parsed) return std::nullopt;
    word = *parsed;
    name.remove_prefix(kDigits);
  }
  return std::bit_cast<ReplacedFiles::Record>(words);
}

bool has_valid_ordinals(const ReplacedFiles::Record& record) {
  return std::max(record.authority, record.successor) <= wire::kOrdinalMax;
}

}  // namespace

Result<void> ReplacedFiles::load() {
  const auto names = names_in(open_dir_);
  if (!names) return fail(names.error());
  for (const std::string& name : *names) {
    const auto record = record_of_name(name);
    if (!record || !has_valid_ordinals(*record)) continue;
    if (auto held = hold(*record, kLongAgoMs); !held) return held;
  }
  return {};
}

Result<void> ReplacedFiles::keep(Record record) {
  if (!has_valid_ordinals(record)) return fail(EINVAL);
  record.serial = static_cast<uint32_t>(IdHash{}(Id::random()));
  const RootScope scope;
  if (disk().mknodat(open_dir_, name_of_record(record).c_str(), S_IFREG | kStubMode, 0) != 0 &&
      !is_full(Error::from_errno()))
    return fail_errno();
  return hold(record, boottime_ms());
}

Result<void> ReplacedFiles::hold(const Record& record, int64_t since_ms) {
  if (auto held = open_files_.hold(record.file.id); !held) return held;
  std::list<Kept> surplus;
  {
    const MutexLock lock(mutex_);
    kept_.push_back({record, ++ticket_, since_ms});
    if (kept_.size() > kFilesMax) surplus.splice(surplus.end(), kept_, kept_.begin());
  }
  discard(surplus);
  return {};
}

void ReplacedFiles::discard(const std::list<Kept>& files) {
  for (const Kept& kept : files) {
    const RootScope scope;
    if (disk().unlinkat(open_dir_, name_of_record(kept.record).c_str(), 0) != 0 && errno != ENOENT)
      spdlog::warn("replaced_record_stays error={} file={}", errno, kept.record.file.id.hex());
    open_files_.release(kept.record.file.id);
  }
}

std::vector<wire::ObjectRef> ReplacedFiles::under(const Id& name) const {
  std::vector<wire::ObjectRef> files;
  const MutexLock lock(mutex_);
  for (const Kept& kept : kept_)
    if (kept.record.name == name) files.push_back(kept.record.file);
  return files;
}

bool ReplacedFiles::has(const Id& file) const {
  const MutexLock lock(mutex_);
  return std::any_of(kept_.rbegin(), kept_.rend(), [&](const Kept& kept) { return kept.record.file.id == file; });
}

bool ReplacedFiles::has_older(int64_t age_ms) const {
  const MutexLock lock(mutex_);
  return !kept_.empty() && boottime_ms() - kept_.front().since_ms >= age_ms;
}

wire::ReplacedBody ReplacedFiles::release(const wire::ReplacedBody& synced, const std::set<Id>& only) {
  std::list<Kept> freed;
  wire::ReplacedBody awaited{};
  {
    const MutexLock lock(mutex_);
    awaited.ticket = ticket_;
    const int64_t now_ms = boottime_ms();
    for (auto next = kept_.begin(); next != kept_.end();) {
      const auto kept = next++;
      const Record& record = kept->record;
      const bool is_covered = kept->ticket <= synced.ticket && synced.ticket <= ticket_ &&
                              std::cmp_less(now_ms - kept->since_ms, synced.age_max_ms) &&
                              (only.empty() || only.contains(record.file.id));
      if (is_covered && synced.bricks.has(record.authority) && synced.bricks.has(record.successor)) {
        freed.splice(freed.end(), kept_, kept);
      } else {
        awaited.age_max_ms = std::max(awaited.age_max_ms, static_cast<uint64_t>(now_ms - kept->since_ms));
        awaited.bricks.add(record.authority);
        awaited.bricks.add(record.successor);
      }
    }
  }
  discard(freed);
  return awaited;
}

}  // namespace voldfs::store
