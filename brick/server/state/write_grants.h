#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/server/state/session.h"

namespace voldfs::server {

// Which session may gather writes to which file (docs/design/write-behind.md).
//
// A grant to cache is recalled after a change, and ends with its term. A write grant is recalled before any access, and
// outlasts its term until another session wants the file, because ending it may lose data.
//
// Any thread. mutex_ comes before the locks of LeaseTable, OpenFiles and Notifications.
class WriteGrants {
 public:
  // Lives while a request reaches a file by its id. No other session gets a write grant meanwhile.
  class Access;

  // Gives the grant to one open of the session, if `is_exclusive` agrees. That is called under the lock.
  bool grant(const std::shared_ptr<Session>& session, const Id& file, uint32_t open,
             const std::function<bool()>& is_exclusive);
  // Restores a grant of the brick's earlier life. False: the grace period is over, or another has had the file.
  bool reclaim(const std::shared_ptr<Session>& session, const Id& file, uint32_t open);
  // Call before the first change after a start.
  void admit_changes(std::span<const std::shared_ptr<Session>> sessions);
  // From then until end_grace(), call this before a session uses files. Their grants can no longer be reclaimed.
  void forfeit(std::span<const Id> files);
  void end_grace();
  // Holders cannot write back now. Each gets a further term before a recalled grant is revoked.
  void prolong();
  void open_ended(uint64_t session, const Id& file, uint32_t open);

  // Sends a recall, and returns its number. 0: the session does not listen. Called under the lock.
  using Tell = std::function<uint64_t(Session& holder, const Id& file)>;
  // Takes the files' grants from all sessions but `session`, and waits until their data is here or can never come.
  // False: that has not happened by `deadline_ms` (CLOCK_BOOTTIME); call it again.
  bool recall(uint64_t session, std::span<const Id> files, const Tell& tell, int64_t deadline_ms);
  // Recalls all grants, and ends those that have been given back. It neither waits nor revokes one, so it costs no
  // holder its data. Returns a session that still has one, or null.
  std::shared_ptr<Session> ask_back(const Tell& tell);

  // A reader takes this number before it looks at files that it cannot name beforehand.
  uint64_t now() const { return ended_.load(); }
  // Whether any grant may have been out at some time since.
  bool was_any_granted(uint64_t since) const { return size_.load() != 0 || ended_.load() != since; }
  // The same for one file, and sessions other than this one.
  bool was_granted(uint64_t session, const Id& file, uint64_t since) const;

  bool is_holder(uint64_t session) const;
  size_t holders() const;
  size_t size() const { return size_.load(); }  // grants

 private:
  struct Grant {
    std::shared_ptr<Session> session;
    uint32_t open = 0;
    bool is_recalled = false;
    uint64_t recall = 0;  // the notification's number
    int64_t recalled_ms = 0;
  };
  struct Holder {
    std::weak_ptr<Session> session;
    size_t grants = 0;
    std::vector<uint64_t> unanswered;  // recalls of grants that were revoked
    int64_t wrote_ms = 0;              // to any file, because their batches share the way here
  };
  // What is remembered of the ended grants of all files with one hash.
  struct History {
    uint64_t ended = 0;
    Id contended;  // is not granted until then:
    int64_t contended_until_ms = 0;
  };
  using Table = std::unordered_map<Id, Grant>;
  static constexpr size_t kHistories = 512;

  static size_t history_of(const Id& file) { return IdHash{}(file) % kHistories; }
  bool add(const std::shared_ptr<Session>& session, const Id& file, uint32_t open) REQUIRES(mutex_);
  void remove(Table::iterator grant) REQUIRES(mutex_);
  void save_claim(Session& session) REQUIRES(mutex_);
  bool is_written_back(uint64_t but_by, const Id& file) const REQUIRES(mutex_);
  static void send_recall(const Id& file, Grant& grant, const Tell& tell);
  bool end_if_due(Table::iterator grant) REQUIRES(mutex_);
  bool await(NativeLock<LockLevel::kUnordered>& lock, uint64_t session, const Id& file, int64_t deadline_ms)
      REQUIRES(mutex_);

  std::atomic<size_t> size_ = 0;
  std::atomic<uint64_t> ended_ = 0;  // grants so far
  mutable Mutex<LockLevel::kUnordered> mutex_;
  ConditionVariable written_back_;
  bool holds_changes_ GUARDED_BY(mutex_) = true, in_grace_ GUARDED_BY(mutex_) = true;
  std::unordered_set<Id> forfeited_ GUARDED_BY(mutex_);
  Table grants_ GUARDED_BY(mutex_);
  std::unordered_map<uint64_t, Holder> holders_ GUARDED_BY(mutex_);
  std::vector<const Access*> accesses_ GUARDED_BY(mutex_);  // two for each lane at most
  std::array<History, kHistories> histories_ GUARDED_BY(mutex_){};
};

class [[nodiscard]] WriteGrants::Access {
 public:
  Access(WriteGrants& table, uint64_t session, const Id& file, bool writes_back);
  ~Access();
  Access(const Access&) = delete;
  Access& operator=(const Access&) = delete;

  // Of a write-back: the session has the grant, and other sessions wait for the end of this access.
  bool may_write_back() const { return may_write_back_; }
  // Another session has the grant, or is still writing back.
  bool is_blocked() const { return is_blocked_; }

 private:
  friend class WriteGrants;

  WriteGrants& table_;
  const uint64_t session_;
  const Id file_;
  bool may_write_back_ = false, is_blocked_ = false;
};

}  // namespace voldfs::server
