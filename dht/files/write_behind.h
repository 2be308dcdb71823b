#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "brick/base/mutex.h"
#include "dht/files/write_buffer.h"

namespace voldfs::dht {

// The write buffers of a mount, at most one for each file (docs/design/write-behind.md). A brick keeps other mounts
// from overtaking gathered writes. This class does that for the mount's own requests: one that reads a file calls
// flush() first, and one that changes it goes through bypass().
//
// Any thread. mutex_ comes before that of TaskPool, and is not held while a buffer is called.
class WriteBehind final : public CacheListener {
 public:
  WriteBehind(const Topology& topology, Rpc& rpc, Coherence& coherence, const VolumeOptions& options);

  bool is_on() const;
  // Orders this mount's changes of files. Take it before the request whose reply is to be judged.
  uint64_t now() const { return clock_.load(); }
  // Call for a file that was created with a write grant.
  void created(const Created& made, uint64_t since);

  // As write_file(). With wire::kIoGather it may return before the brick has the data.
  Result<wire::WriteReply> write(const OpenFilePtr& file, uint64_t offset, std::span<const std::byte> data,
                                 uint32_t io_flags, const Caller& caller);
  // Of the mode, only `mode_bits` are changed. Empty: the change is not gathered.
  std::optional<Entry> set_attributes(const NodePtr& node, const wire::Attr& attr, uint32_t valid, uint32_t mode_bits);

  // As WriteBuffer::flush().
  Result<void> flush(const Node& node, const Caller& caller);
  // The same by name, before a rename. It also fails if the data is lost.
  Result<void> flush(const Node& dir, std::string_view name, const Caller& caller);
  // As WriteBuffer::send_with_sync(), if the file's buffer is this open's.
  std::optional<Result<void>> send_with_sync(const OpenFilePtr& file, bool data_only);
  // Runs a change of the file after all that is gathered. Nothing is gathered meanwhile.
  template <class Act>
  auto bypass(const Node& node, const Caller& caller, const Act& act) -> decltype(act()) {
    if (!node.is_file()) return act();
    const Bypass bypassing(*this, node.id());
    return finish(find(node.id()), caller).and_then(act);
  }
  // Whether attributes that were asked for at `since` may lack a write that had returned by then.
  bool may_lack_writes(const Node& node, uint64_t since) const;

  // At a close(2): flushes what the open has gathered.
  Result<void> close(const OpenFilePtr& file, const Caller& caller);
  // Calls `done` when the open is not needed for writing back any more.
  void release(const OpenFilePtr& file, std::function<void()> done);
  // Gathers no more from now on, and waits for what is left. False: some is still left after `wait_ms`.
  bool drain_all(int64_t wait_ms);

  Result<void> changed(const Change& change) override;
  // As client::Notifications::reclaim, after the opens.
  bool reclaim(SubvolumeId ordinal);
  void stop();

 private:
  using BufferPtr = std::shared_ptr<WriteBuffer>;
  // This mount's changes of all files with one hash. A collision costs a request.
  struct Activity {
    std::atomic<uint32_t> bypasses = 0;  // under way
    std::atomic<uint64_t> bypassed = 0;  // now() after the last one
    std::atomic<uint64_t> written = 0;   // now() after the last batch
  };
  class [[nodiscard]] Bypass {
   public:
    Bypass(WriteBehind& owner, const Id& file) : owner_(owner), activity_(owner.activities_.at(slot_of(file))) {
      ++activity_.bypasses;
    }
    ~Bypass() {
      owner_.stamp(activity_.bypassed);
      --activity_.bypasses;
    }
    Bypass(const Bypass&) = delete;
    Bypass& operator=(const Bypass&) = delete;

   private:
    WriteBehind& owner_;
    Activity& activity_;
  };
  static constexpr size_t kActivities = 1024;

  static size_t slot_of(const Id& file) { return IdHash{}(file) % kActivities; }
  void stamp(std::atomic<uint64_t>& time);
  BufferPtr find(const Id& file) const;
  std::vector<BufferPtr> all() const;
  void adopt(const BufferPtr& buffer, uint64_t since, uint32_t own_bypasses);
  Result<void> finish(const BufferPtr& buffer, const Caller& caller);
  void forget(const BufferPtr& buffer);
  void tick();
  void schedule_tick() REQUIRES(mutex_);

  const std::optional<bool> mount_option_;
  WriteContext context_;
  std::atomic<uint64_t> clock_ = 0;
  std::array<Activity, kActivities> activities_;
  mutable Mutex<LockLevel::kUnordered> mutex_;
  std::unordered_map<Id, BufferPtr> buffers_ GUARDED_BY(mutex_);
  bool is_ticking_ GUARDED_BY(mutex_) = false, is_draining_ GUARDED_BY(mutex_) = false;
  TaskPool timer_;
};

}  // namespace voldfs::dht
