#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/log/change_log.h"
#include "brick/replica/log/history.h"
#include "brick/replica/tree/inode_state.h"

namespace voldfs::replica {

// What a journal keeps on the disk besides its logs.
struct JournalHeader {
  Condition condition = Condition::kUnusable;
  bool is_closed = false;  // the tree was synced, and has not changed since
  bool has_failed_sync = false;
  Id boot{};
  InodeKey first_new = store::kRootKey;
  History history{};
  std::optional<Bookmark> bookmark{};
  uint64_t dirty_slots = 0;
  ChangeLog::Layout changes{};
  std::optional<Timestamp> watched_from{};  // see CtimeTable::watch_from(); an older release erases it

  // What a process that starts in the boot `host_boot` knows of the tree.
  TreeState state_in(const Id& host_boot) const;
};

// Holds a JournalHeader in two copies, which are overwritten in place. One thread at a time.
class JournalFile {
 public:
  static Result<void> create(int folder, const JournalHeader& header);
  // `access` is O_RDONLY or O_RDWR. EBADMSG: both copies are damaged. EPROTONOSUPPORT: a newer program has written it.
  static Result<std::unique_ptr<JournalFile>> open(int folder, int access);

  const JournalHeader& header() const { return header_; }
  // After a power loss the file has either the old or the new header.
  Result<void> store(JournalHeader header);

 private:
  explicit JournalFile(unique_fd file) : file_(std::move(file)) {}

  const unique_fd file_;
  JournalHeader header_;
  uint64_t sequence_ = 0;
  uint64_t synced_copy_ = 0;
};

}  // namespace voldfs::replica
