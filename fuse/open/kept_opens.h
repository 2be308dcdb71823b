#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "brick/base/task_pool.h"
#include "dht/volume.h"
#include "fuse/open/handles.h"

namespace voldfs::fuse {

// Deferred close: the last open for reading of a file outlives its close(2) for a while, and serves the same user's
// next open(2) without a request to the brick. It does so only while the grant holds that came with the attributes of
// the open, so nothing that another client has done can change the outcome; the kernel checks permissions before it
// asks us. It ends when the brick recalls the file, before this mount removes the file's name, and after kKeptMs. Any
// thread. mutex_ comes before TaskPool's.
class KeptOpens final : public dht::CacheListener {
 public:
  // The mount's volume and backing files outlive close_all().
  explicit KeptOpens(dht::Volume& volume) : volume_(volume) {}

  // Takes over a handle whose last descriptor is closed and whose locks are dropped, and releases it later. False: the
  // caller has to release it.
  bool keep(std::unique_ptr<FileHandle>& handle, const dht::Caller& who);
  // An open that can serve again. Null: the brick has to be asked.
  std::unique_ptr<FileHandle> take(const dht::Node& node, uint32_t flags, const dht::Caller& who);
  // Call before the file's name is removed: releases its open at once, so that the brick does not have to keep the
  // file.
  void end_name(const dht::Node& dir, std::string_view name);
  // Call before the file is opened in another way than it was: releases its open at once, as no application has it
  // open.
  void end(const Id& file);
  // Uses an open no more whose grant has ended, and releases it soon. Never waits: called while a brick waits for us.
  Result<void> changed(const dht::Change& change) override;
  // Releases everything, because others need the room.
  void release_all();
  // The same, and nothing is kept after it.
  void close_all();

 private:
  struct Kept {
    std::unique_ptr<FileHandle> handle;
    uint32_t uid, gid;
    int64_t end_ms;  // CLOCK_BOOTTIME
    size_t name;     // its key in by_name_
  };
  using List = std::list<Kept>;
  static constexpr size_t kKeptMax = 16'384;  // at a brick those of all mounts are as many as its leases at most
  static constexpr int64_t kKeptMs = 5'000;
  static constexpr std::chrono::milliseconds kSweep{1'000};

  void drop(const Id& file);
  void drop_all();
  bool is_granted(const dht::OpenFile& file) const;
  static size_t key_of(const Id& dir, std::string_view name);
  void remove(List::iterator at, List& removed);  // REQUIRES: mutex_
  List take_out(const Id& file);
  void schedule_sweep();  // REQUIRES: mutex_
  void sweep();
  void release(List ended);
  void release_soon(List ended);

  dht::Volume& volume_;
  std::mutex mutex_;
  List kept_;                                       // guarded by mutex_; the oldest first
  std::unordered_map<Id, List::iterator> by_file_;  // guarded by mutex_
  std::unordered_map<size_t, Id> by_name_;          // guarded by mutex_; of two names with one key the last one's
  // The names that were removed last; guarded by mutex_. The kernel may tell of a file's close after its name has gone.
  std::array<size_t, 64> ended_names_{};
  size_t next_ended_ = 0;                   // guarded by mutex_
  bool sweeping_ = false, closed_ = false;  // guarded by mutex_
  TaskPool later_;
};

}  // namespace voldfs::fuse
