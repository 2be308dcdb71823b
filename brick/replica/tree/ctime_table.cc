#include "brick/replica/tree/ctime_table.h"

#include <spdlog/spdlog.h>

#include <bit>

#include "brick/store/disk/small_file.h"

namespace voldfs::replica {
namespace {

struct CtimeNote {
  Timestamp own, primary;
};

}  // namespace

Result<void> CtimeTable::note(int fd, const InodeCtime& primary) {
  const auto own = read_ctime(fd);
  if (!own) return fail(own.error());
  const auto put = notes_.put(primary.key, std::bit_cast<KeyTable::Record>(CtimeNote{*own, primary.ctime}));
  return put || store::is_full(put.error()) ? Result<void>() : put;
}

Timestamp CtimeTable::translate(const InodeKey& key, const Timestamp& own) {
  const auto record = notes_.get(key);
  if (!record) {
    spdlog::warn("ctime_note_unread key={}:{} error={}", key.term, key.serial, record.error().code);
    return own;
  }
  const auto noted = std::bit_cast<CtimeNote>(*record);
  return noted.own == own && noted.primary.is_valid() ? noted.primary : own;
}

Result<void> CtimeTable::forget(const InodeKey& key) {
  return notes_.erase(key).map([](const KeyTable::Record&) {});
}

}  // namespace voldfs::replica
