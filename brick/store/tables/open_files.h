#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/calls/shared_descriptor.h"

namespace voldfs::store {

class QuotaLedger;

// An open of a session. The descriptor lives as long as somebody uses it, also when it was closed meanwhile.
struct OpenFile {
  OpenFile(std::shared_ptr<SharedDescriptor> shared, uint32_t failures)
      : descriptor(std::move(shared)), fd(descriptor->fd()), direct(descriptor->direct()), failures_seen(failures) {}

  uint64_t session = 0;
  uint32_t number = 0;  // of the session's opens, never 0
  int flags = 0;        // O_* that the client asked for
  Id id;
  const std::shared_ptr<SharedDescriptor> descriptor;
  const unique_fd& fd;                   // O_RDONLY or O_RDWR; reads may come also through an O_WRONLY open
  const unique_fd& direct;               // the same with O_DIRECT, if the client has asked for that and it could be had
  std::atomic<uint32_t> failures_seen;   // for SharedDescriptor::sync()
  std::atomic<bool> failed = false;      // an fsync failed: EIO until reopened
  std::atomic<bool> handed_out = false;  // its client has the descriptor (pins.h)
  std::atomic<bool> is_beside = false;   // its kernel may use the descriptor of another open (beside_opens.h)
};

// A further descriptor of an open file, with O_DIRECT. None: its file system or its flags (chattr) forbid that, or
// there is none left.
unique_fd reopen_direct(int fd);

// The opens of all sessions, and the files that have no name any more but are kept for them in
// `.voldfs/open/`. Any thread. The hot path (find) takes one of many mutexes, never for a system call.
//
// Opens of one file by one session share a descriptor if their flags allow it. Opens for synchronous writes do not,
// because they would have to wait for one another (SharedDescriptor::sync()).
//
// Whoever takes away the last name of a file holds the object's lock over is_open() and what follows; an open
// of an object holds it over opening and insert(). So no open ever slips in between.
class OpenFiles {
 public:
  static constexpr uint64_t kSessionOpensMax = 1 << 20;  // bounds the memory of opens that share descriptors

  // `open_dir`: descriptor of .voldfs/open, outlives this. `grace`: opens of an earlier life may be reclaimed
  // until end_grace(); till then every file counts as open, and what lies in open_dir stays.
  // `opens_max`: descriptors, of all sessions.
  OpenFiles(int open_dir, bool grace, uint64_t opens_max, QuotaLedger* quotas = nullptr);
  // Learns what lies in open_dir; before any other call. Without grace it is removed.
  Result<void> load();

  // Call before a session opens one more file. ENFILE: the session has as many descriptors as are left for all. So one
  // session gets half of them, two a third each, and a new session always gets some. ENFILE also: the session has
  // kSessionOpensMax opens. Reclaimed ones are counted, not refused.
  Result<void> check_room(uint64_t session) const;
  // A new open. `wanted`: the number of a reclaimed one, 0 otherwise; asking again for a number that the
  // session has on the same file gives that open. kStaleHandle: the file is being removed; kOpenUnknown: the
  // number is another file's.
  Result<std::shared_ptr<OpenFile>> insert(uint64_t session, const Id& id, unique_fd fd, int flags,
                                           uint32_t wanted = 0);
  std::shared_ptr<OpenFile> find(uint64_t session, uint32_t number) const;  // null: not known
  // A descriptor for the open's client, with O_DIRECT if the open has that. No other open uses its open file
  // description, so the client's fsync(2) takes nobody else's error. None: there is no room for it.
  unique_fd copy_for_client(const OpenFile& file);
  // Returns what was closed; its descriptor is closed with the last reference. kOpenUnknown.
  Result<std::shared_ptr<OpenFile>> close(uint64_t session, uint32_t number);
  std::vector<std::shared_ptr<OpenFile>> close_session(uint64_t session);

  // Whether the file is open, or may be (grace): if its last name goes, keep() it.
  bool is_open(const Id& id) const;
  std::vector<uint64_t> sessions_of(const Id& id) const;  // that have it open
  std::vector<Id> open_for_writing() const;
  std::vector<std::shared_ptr<SharedDescriptor>> descriptors_of_file(const Id& id) const;
  // Whether the file has no name (it is in open/): its link count is one less than the inode's.
  bool is_nameless(const Id& id) const;

  // Opens a file that has no name by its id. `flags`: of open(2). kStaleHandle: there is none.
  Result<unique_fd> open_nameless(const Id& id, int flags) const;

  // Removes the file's last name DIR/NAME by renaming it to open/ID. If the disk has no room for that, the name is
  // unlinked, which makes room. The file then lives by the descriptors of its opens alone, and ends with the brick's
  // process: a client that reclaims it gets kStaleHandle.
  Result<void> keep(int dir, const char* name, const Id& id);
  // Puts a file that is open into open/ID, so that it outlives its name, or, if it has none (O_TMPFILE), a restart.
  // ENOSPC.
  Result<void> keep_new(int fd, const Id& id);
  // Removes open/ID after the nameless file got a name.
  Result<void> named(const Id& id);

  // Removes the nameless files that nobody reclaimed. Not `remove`: they stay until it is called again.
  void end_grace(bool remove = true);
  void begin_grace() { grace_ = true; }
  // Has a nameless file that nobody uses removed in spite of the grace, if `is_needless` agrees. That is called without
  // the mutexes of this class. `is_new`: the file was made during this grace. Call before load().
  using IsNeedless = std::function<bool(const Id& file, bool is_new)>;
  void free_during_grace(IsNeedless is_needless) { is_needless_ = std::move(is_needless); }
  void note_new(const Id& id);  // for each file that is made
  void remove_unused();         // when `is_needless` may have changed its mind
  // These files count as open, too, instead of those of the last call. By one thread.
  void spare(std::vector<Id> files);
  Result<void> hold(const Id& id);  // one more open
  void release(const Id& id);       // one less; removes a nameless file after its last
  uint64_t count() const;        // of opens; one with a direct descriptor is two
  uint64_t descriptors() const;  // that they take, as for `opens_max`
  uint64_t max() const { return opens_max_; }
  uint64_t nameless_count() const;

 private:
  struct Key {
    uint64_t session;
    uint32_t number;
    bool operator==(const Key&) const = default;
  };
  struct KeyHash {
    size_t operator()(const Key& key) const {
      return (key.session * 0x9e3779b97f4a7c15u) ^ (key.number * 0xc2b2ae3d27d4eb4fu);
    }
  };
  struct DescriptorUse {
    std::shared_ptr<SharedDescriptor> descriptor;
    uint64_t session = 0;
    int flags = 0;  // those that opens must agree in
    uint32_t opens = 0;
    bool takes_more = false;  // further opens may join
  };
  struct Counts {
    uint64_t opens = 0, descriptors = 0;
  };
  struct Object {  // a file that is open or nameless
    std::vector<DescriptorUse> descriptors;
    uint32_t opens = 0;
    bool nameless = false;
    bool removing = false;  // open/ID is being unlinked: nobody may open it any more
  };
  static constexpr size_t kShards = 64;
  static constexpr size_t kNewFilesMax = 4096;  // of a shard; then they count as old
  struct NumberShard {
    mutable std::mutex mutex;
    std::unordered_map<Key, std::shared_ptr<OpenFile>, KeyHash> files;  // guarded by mutex
  };
  struct ObjectShard {
    mutable std::mutex mutex;
    std::unordered_map<Id, Object> objects;  // guarded by mutex
    std::unordered_set<Id> made_in_grace;    // guarded by mutex
  };

  NumberShard& shard(const Key& key) const;
  ObjectShard& shard(const Id& id) const;
  // REQUIRES: the file is held. Returns an open without a number; end_use() undoes it.
  std::shared_ptr<OpenFile> begin_use(uint64_t session, const Id& id, unique_fd fd, int flags);
  void end_use(const OpenFile& file);  // and releases the file
  void set_nameless(const Id& id, bool nameless);
  void remove_if_unused(const Id& id);
  bool is_needless_in_grace(const Id& id) const;
  void count(uint64_t session, int opens, int descriptors);

  const int open_dir_;
  QuotaLedger* const quotas_;
  const uint64_t opens_max_;
  std::atomic<bool> grace_;
  IsNeedless is_needless_;
  std::vector<Id> spared_;  // spare()'s alone
  std::atomic<uint32_t> next_number_;
  std::atomic<uint64_t> nameless_ = 0;           // so that is_nameless() is free while there are none
  mutable std::mutex counts_mutex_;              // leaf
  std::unordered_map<uint64_t, Counts> counts_;  // guarded by counts_mutex_: by session; no zeros
  Counts total_;                                 // guarded by counts_mutex_: of all sessions
  mutable std::array<NumberShard, kShards> numbers_;
  mutable std::array<ObjectShard, kShards> objects_;
};

}  // namespace voldfs::store
