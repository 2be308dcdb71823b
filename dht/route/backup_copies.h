#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "brick/base/task_pool.h"
#include "dht/route/rpc.h"

namespace voldfs::dht {

// Makes and updates the copies of directories at their backups. No operation waits for them: a backup is told of many
// at once, a few milliseconds after the mkdir, and not at all of a directory that is removed by then. A backup that is
// down is told when it is back, also of changes of older directories. What a client leaves untold is found by the
// bricks' maintenance (housework.h). Any thread.
class BackupCopies {
 public:
  BackupCopies(const Topology& topology, Rpc& rpc) : topology_(topology), rpc_(rpc) {}

  // Home has made the directory.
  void make(const wire::EntryBody& home, std::string_view name) { tell_of(home, name, false); }
  // Home has changed the directory, of which the backup has a copy.
  void renew(const wire::EntryBody& home, std::string_view name) { tell_of(home, name, true); }
  // The same while the backup is down: it gets what home has by the time it is back.
  void renew_later(const wire::EntryBody& home) { tell_of(home, {}, true); }
  // Home has changed the directory. True: the backup has not been told of the directory yet, and will be told of this
  // state of it. False: the caller has to tell the backup. kAsBefore: the change that has home's counter as its number
  // has left the extended attributes alone.
  enum class Xattrs : uint8_t { kAsBefore, kMayDiffer };
  bool update(const wire::EntryBody& home, Xattrs xattrs);
  void rename(const Id& dir, const Id& parent, std::string_view name);
  // The backup has got the directory by other means.
  void note_there(const Id& dir);
  // Drops what the backup has still to be told: the directory was removed, or its copy is up to date. True: the copy
  // had not been made yet.
  bool forget(const Id& dir);
  // Has the copy removed.
  void remove(uint16_t backup, const Id& dir, const Id& txn);

  void tell_all();  // now: what can be told, in kRoundsMax requests a backup
  // Tells what can be told, then ends. Returns the bricks whose maintenance has to look after the rest: homes of
  // directories whose backup has not heard of them, and backups of directories that were removed.
  std::set<uint16_t> stop();

 private:
  static constexpr std::chrono::milliseconds kDelay{5}, kRetryDelay{500};
  static constexpr size_t kTogether = 256;              // in one request, at most
  static constexpr size_t kTogetherBytes = 256u << 10;  // or so many, and one copy more
  static constexpr size_t kAskedTogether = 16;          // copies for which home is asked first, one after the other
  static constexpr int kRoundsMax = 32;                 // requests to each backup in one tell_all(), and at an unmount
  // When so many wait for a backup, add() blocks until some have been told, for kHeldUpMax at most.
  static constexpr size_t kWaitingMax = 1'024;
  static constexpr std::chrono::milliseconds kHeldUpMax{50};
  static constexpr size_t kKeptMax = 65'536;  // for a brick that is down or slow; what is more is left to maintenance

  struct Birth {
    wire::MaterializeBody body;
    std::string name;  // empty: home is asked for all of it
    std::vector<std::byte> xattrs;
    bool is_there;  // the backup has a copy, which is to become like this

    // Whether this is all that the copy needs. Otherwise home is asked: for extended attributes, which a mkdir does not
    // bring, or for everything, if others may have changed the directory while this waited for the backup.
    bool is_whole() const { return !name.empty() && (body.attr.flags & wire::kAttrNoXattrs); }
  };
  struct Due {
    Id dir;
    Id txn;                        // of the removal; none: the copy is to be made, if births_ has it
    std::unique_ptr<Birth> birth;  // while it is told
  };

  void tell_of(const wire::EntryBody& home, std::string_view name, bool is_there);
  void add(uint16_t backup, Due due);
  void schedule(std::chrono::milliseconds delay);                     // REQUIRES: mutex_
  std::vector<uint16_t> waiting_but(const std::set<uint16_t>& done);  // backups that have something to hear
  // Sends one packet. True: another one is to follow at once. Not for what has come meanwhile, which would go in twos
  // and threes. REQUIRES: telling_
  bool tell(uint16_t backup, std::vector<Due>& incomplete);
  std::vector<Due> take(uint16_t backup, bool& is_more_due);
  void leave(uint16_t backup, std::vector<Due>& due);              // REQUIRES: mutex_
  void leave_if_too_many(uint16_t backup, std::vector<Due>& due);  // REQUIRES: mutex_
  void end_packet(std::vector<Due>& untold);                       // what was taken has been told, but for these
  // To be told later; `at` is in due_. REQUIRES: mutex_
  void put_back(uint16_t backup, std::vector<Due>::iterator at, std::vector<Due>& untold);
  Result<void> complete(Birth& birth);
  std::vector<Due> complete_all(std::vector<Due>& due);   // takes those out whose homes do not tell now
  bool send_all(uint16_t backup, std::vector<Due>& due);  // false: what is left in `due` was not told
  static void append(std::vector<std::byte>& requests, const Due& due);
  bool send(uint16_t backup, std::span<const std::byte> requests, std::span<const Due> due);

  const Topology& topology_;
  Rpc& rpc_;
  // Held while backups are told, for minutes where much has waited: they hear of things in their order, and when
  // tell_all() returns, nothing is under way. Before mutex_. No operation waits for it.
  std::mutex telling_;
  std::mutex mutex_;                          // before TaskPool's
  std::condition_variable packet_ended_;      // with mutex_
  uint64_t packets_ = 0;                      // guarded by mutex_; that have ended
  std::unordered_set<Id> in_hand_;            // guarded by mutex_; whose copies are in the packet under way
  std::unordered_map<Id, Birth> births_;      // guarded by mutex_
  std::map<uint16_t, std::vector<Due>> due_;  // guarded by mutex_; by backup, in the order of events
  std::set<uint16_t> left_at_;                // guarded by mutex_; as stop() tells them
  bool scheduled_ = false;                    // guarded by mutex_
  TaskPool later_;
};

}  // namespace voldfs::dht
