#pragma once

#include <array>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <unordered_map>
#include <utility>

#include "brick/base/unique_fd.h"
#include "dht/node/node.h"

namespace voldfs::fuse {

// FUSE passthrough: the kernel itself reads and writes files of which the brick has handed out a descriptor. It wants
// all opens of an inode to be served the same way for as long as one of them is there (fs/fuse/iomode.c, EIO
// otherwise), so the first open decides, and the inode has one backing id, which is closed with the last open. Any
// thread. A shard's mutex is held over the two ioctl(2)s, which wait for nothing.
class BackingFiles {
 public:
  // `device`: a descriptor of the mount's /dev/fuse, for this object alone.
  explicit BackingFiles(unique_fd device) : device_(std::move(device)) {}
  BackingFiles(const BackingFiles&) = delete;
  BackingFiles& operator=(const BackingFiles&) = delete;

  enum class Mode : uint8_t {
    kDaemon,  // requests come to us, pages are the inode's own
    kPassthrough,
    kBesideIt,  // requests come to us without pages, beside opens that are passthrough
  };

  // An open's share in how its inode is served. Reset it before the brick hears of the open's end, so that nothing is
  // left of the descriptor then.
  class Use {
   public:
    Use() = default;
    Use(Use&& other) noexcept { *this = std::move(other); }
    Use& operator=(Use&& other) noexcept {
      reset();
      files_ = std::exchange(other.files_, nullptr);
      node_ = std::move(other.node_), mode_ = other.mode_, backing_id_ = other.backing_id_,
      descriptor_ = std::move(other.descriptor_), is_direct_ = other.is_direct_;
      return *this;
    }
    ~Use() { reset(); }
    void reset();

    Mode mode() const { return mode_; }
    int32_t backing_id() const { return backing_id_; }  // 0: none
    // For operations that the kernel does not pass through. This open's alone, because the kernel reports lost data
    // once for each descriptor (errseq_t). -1: none.
    int descriptor() const { return descriptor_.get(); }
    int passthrough_descriptor() const { return mode_ == Mode::kPassthrough ? descriptor() : -1; }
    // With O_DIRECT by that descriptor, for the user `uid`. Nothing, false: it cannot be done so, for whatever reason;
    // then it is for the brick, which tells the error if there is one.
    std::optional<size_t> read_direct(std::span<std::byte> into, off_t offset) const;
    bool write_direct(std::span<const std::byte> data, off_t offset, uid_t uid) const;

   private:
    friend class BackingFiles;
    BackingFiles* files_ = nullptr;
    dht::NodePtr node_;
    Mode mode_ = Mode::kDaemon;
    int32_t backing_id_ = 0;
    unique_fd descriptor_;
    bool is_direct_ = false;  // descriptor_ has O_DIRECT, and the kernel does not serve the open itself
  };

  // Whether an open of the node should ask for its descriptor. A hint: the node's other opens may end meanwhile.
  bool wants(const dht::Node& node) const;
  // Whether the node's opens are passed through now.
  bool has(const dht::Node& node) const;
  // `descriptor`: from the brick, for this open; may be none. `flags`: of open(2).
  Use open(const dht::NodePtr& node, unique_fd descriptor, int flags);
  // Lends the descriptor of an open that is passed through for writing, which keeps the file pinned: that open does not
  // end before `use` has returned. Does nothing if no such open is at hand.
  void with_writer(const dht::Node& node, const std::function<void(int descriptor)>& use);
  bool is_on() const { return !refused_for_good_.load(std::memory_order_relaxed); }
  struct Counters {
    uint64_t opens, refused, backing_ids;  // so far, so far, now
  };
  Counters counters() const;

 private:
  struct File {
    uint32_t opens = 0;
    int32_t backing_id = 0;
    int writer = -1;         // the descriptor of a Use that may write; -1: none
    uint32_t borrowers = 0;  // of that; there is no next one until they have given it back
  };
  static constexpr size_t kShards = 64;
  struct Shard {
    mutable std::mutex mutex;
    std::condition_variable given_back;
    std::unordered_map<const dht::Node*, File> files;  // guarded by mutex
  };
  Shard& shard(const dht::Node& node) { return shards_[IdHash()(node.id()) % kShards]; }
  const Shard& shard(const dht::Node& node) const { return shards_[IdHash()(node.id()) % kShards]; }

  int32_t attach(const unique_fd& descriptor);
  void close(const dht::Node& node, int descriptor);

  const unique_fd device_;
  std::atomic<bool> refused_for_good_ = false;  // the kernel lets this process have no backing files
  std::atomic<uint64_t> opens_ = 0, refused_ = 0, backing_ids_ = 0;
  std::array<Shard, kShards> shards_;
};

}  // namespace voldfs::fuse
