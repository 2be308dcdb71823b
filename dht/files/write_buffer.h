#pragma once

#include <atomic>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/task_pool.h"
#include "dht/files/open_file.h"
#include "dht/files/write_batch.h"

namespace voldfs::dht {

// What all write buffers of a mount share. It outlives them.
struct WriteContext {
  const Topology& topology;
  Rpc& rpc;
  Coherence& coherence;
  // Called when the brick has answered a batch, before the batch leaves its buffer.
  const std::function<void(const Id& file)> written;
  std::atomic<int64_t> free_bytes;  // of the memory for gathered data
  std::atomic<bool> is_stopping = false;
  TaskPool senders{kThreadsPerBrick};
};

// What one open has gathered under one write grant: a queue of batches, of which several may be in flight. Once it
// stops gathering it never begins again. Any thread; mutex_ comes before those of Grants, Topology and TaskPool.
class WriteBuffer : public std::enable_shared_from_this<WriteBuffer> {
 public:
  // A batch that is not full is sent by the first tick() at which it is this old.
  static constexpr int64_t kGatherMs = 25;

  // `attr`: the file's now. `is_new`: the open has created it, so no other mount knows its owner or mode.
  WriteBuffer(WriteContext& context, OpenFilePtr file, const Grant& grant, const wire::Attr& attr, bool is_new);
  ~WriteBuffer();

  const OpenFilePtr& file() const { return file_; }

  // These return nothing if the change has to be sent at once. write() blocks while the queue is full.
  std::optional<Result<wire::WriteReply>> write(uint64_t offset, std::span<const std::byte> data, bool appends,
                                                const Caller& caller);
  // Of the mode, only `mode_bits` are changed.
  std::optional<wire::Attr> set_attributes(wire::Attr attr, uint32_t valid, uint32_t mode_bits);
  void stop_gathering();

  // Waits until all that is gathered has been written or lost; the open hears of a loss. An error says that the caller
  // has given up waiting for a brick that is down. The data is still sent then.
  Result<void> flush(const Caller& caller);
  // If one unsent batch is all that the disk lacks of the file, sends it together with an fsync, and returns the result
  // of that. Nothing: the file is still to be flushed and synced.
  std::optional<Result<void>> send_with_sync(bool data_only);
  // Stops gathering, and calls `done` when nothing is left: at once, or from another thread.
  void drain(std::function<void()> done);
  // Sends what is due. False: it is empty, and gathers no more.
  bool tick();
  bool is_empty() const;

  // After the brick's restart, on its control thread. False: it is down again.
  bool reclaim();

 private:
  enum class Stage : uint8_t { kOpen, kSealed, kSent };
  struct Queued {
    WriteBatch batch;
    uint64_t number = 0;
    int64_t begun_ms = 0;
    Stage stage = Stage::kOpen;
    uint32_t thread = 0;  // the application's that has written last
  };
  using Queue = std::list<Queued>;

  bool may_gather() REQUIRES(mutex_);
  bool charge(size_t bytes) REQUIRES(mutex_);
  Queued* open_batch() REQUIRES(mutex_);
  void seal() REQUIRES(mutex_);
  Queue::iterator claim_next() REQUIRES(mutex_);
  void send_in_background() REQUIRES(mutex_);
  void discard(Queue::iterator queued) REQUIRES(mutex_);
  void drop_spares() REQUIRES(mutex_);
  Result<void> await(NativeLock<LockLevel::kUnordered>& lock, const Caller& caller,
                     const std::function<bool()>& is_done) REQUIRES(mutex_);

  // `hints`: wire::kRequestHints. No reply: the batch is lost, has gone in pieces, or waits for its brick.
  std::optional<wire::Reply> send(Queue::iterator queued, bool only_if_up, uint16_t hints = 0);
  Result<wire::Reply> call(const WriteBatch& batch, bool only_if_up, uint16_t hints);
  Result<void> send_what_fits(const Queued& queued, bool only_if_up);
  void report_loss(Error error);
  void announce_loss(Error error, bool is_news);

  WriteContext& context_;
  const OpenFilePtr file_;
  const Grant grant_;
  const bool is_new_;
  std::atomic<bool> is_lost_ = false;  // nothing is sent any more
  std::atomic<int> refusal_ = 0;       // ENOSPC or EDQUOT, once a write is lost by that
  // The application's thread that has made all the writes, or 0 if there are none or several have made them. Batches
  // name it, so that a primary can tell a thread that writes large files from the pool of a file server.
  std::atomic<uint32_t> sole_writer_ = 0;

  mutable Mutex<LockLevel::kUnordered> mutex_;
  ConditionVariable progress_;
  bool gathers_ GUARDED_BY(mutex_) = true;
  bool has_writes_ GUARDED_BY(mutex_) = false;
  int64_t confirmed_ms_ GUARDED_BY(mutex_);  // when the brick last said that it has room
  wire::Attr attr_ GUARDED_BY(mutex_);       // as they will be
  Queue queue_ GUARDED_BY(mutex_);           // oldest first; only the last one can be open
  uint64_t last_number_ GUARDED_BY(mutex_) = 0;
  // The storage of large batches is kept for reuse, because it is costly to allocate.
  std::vector<std::vector<std::byte>> spares_ GUARDED_BY(mutex_);
  size_t charged_bytes_ GUARDED_BY(mutex_) = 0;
  std::vector<std::function<void()>> when_empty_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::dht
