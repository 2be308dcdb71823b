#include "fuse/transport/ring_transport.h"

#include <liburing.h>
#include <sched.h>
#include <spdlog/spdlog.h>
#include <sys/mman.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <cstring>

#include "brick/base/ring_wait.h"
#include "brick/base/thread_sanitizer.h"
#include "fuse/protocol/fuse_protocol.h"
#include "fuse/protocol/limits.h"
#include "fuse/transport/reply_hook.h"

namespace voldfs::fuse {
namespace {

constexpr size_t kPage = 4096;

std::atomic<uint64_t> some_file = 0;  // node of a regular file that the kernel has asked about lately; 0: none yet

// What an entry shares with the kernel: a page that ends with the headers put before the payload for libfuse, which
// wants a message in one piece; the payload, at the start of a page; and the kernel's header block.
class EntryMemory {
 public:
  static std::unique_ptr<EntryMemory> map() {
    void* memory = ::mmap(nullptr, kBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (memory == MAP_FAILED) return nullptr;
    return std::unique_ptr<EntryMemory>(new EntryMemory(static_cast<std::byte*>(memory)));
  }
  ~EntryMemory() { ::munmap(memory_, kBytes); }
  EntryMemory(const EntryMemory&) = delete;
  EntryMemory& operator=(const EntryMemory&) = delete;

  protocol::RingHeaders& headers() { return *reinterpret_cast<protocol::RingHeaders*>(memory_); }
  std::byte* payload() { return memory_ + 2 * kPage; }

 private:
  static constexpr size_t kBytes = 2 * kPage + kPayloadMax;
  static_assert(sizeof(protocol::RingHeaders) <= kPage);
  explicit EntryMemory(std::byte* memory) : memory_(memory) {}
  std::byte* const memory_;
};

// liburing maps and unmaps by system calls of its own, so ThreadSanitizer is told that a new ring follows the closed
// ones, whose address it may have.
char closed_rings;

// 0 or an errno.
int make_ring(io_uring& ring) {
  io_uring_params params{};
  // Not DEFER_TASKRUN: a request on its way into such a ring of a killed process stays there until the ring is closed.
  // Where the mount ends with that process, as in a container, the unmount may come first and wait for it for ever.
  params.flags = IORING_SETUP_SQE128 | IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_COOP_TASKRUN;
  if (const int made = io_uring_queue_init_params(2, &ring, &params); made < 0) return -made;
  tsan::acquire(&closed_rings);
  // A child that asks the mount (mount_point.cc) would keep the ring by its memory, and by the ring the connection,
  // when this process has gone.
  const int kept = io_uring_ring_dontfork(&ring);
  if (kept < 0) io_uring_queue_exit(&ring);
  return -kept;
}

// The worker's thread only, but for send(): that may come from another thread when the operation has parked its request
// (a lock that is waited for). Then await_answer() waits for it.
class RingChannel final : public Channel {
 public:
  static Result<std::shared_ptr<Channel>> open(int device, unsigned queue, IdleWaitBudget* idle_budget,
                                               const RingTransport::KnownFiles& known_files) {
    auto channel = std::make_shared<RingChannel>(device, queue, idle_budget, known_files);
    channel->memory_ = EntryMemory::map();
    if (!channel->memory_) return fail_errno();
    return channel;
  }
  RingChannel(int device, unsigned queue, IdleWaitBudget* idle_budget, const RingTransport::KnownFiles& known_files)
      : device_(device), queue_(queue), known_files_(known_files), idle_wait_(idle_budget) {}
  ~RingChannel() override {
    tsan::release(&closed_rings);
    if (state_ != State::kClosed) io_uring_queue_exit(&ring_);
  }

  Result<std::span<std::byte>> receive(std::span<std::byte>) override {
    if (state_ == State::kClosed) {
      if (auto open = open_ring(); !open) return fail(open.error());
      if (const int submitted = io_uring_submit(&ring_); submitted < 0) return fail(-submitted);
      fetch_what_waits();
    } else {
      prepare(protocol::kRingCommitAndFetch);
    }
    const bool waits_idle = may_be_late();
    state_ = State::kListening;
    for (;;) {
      if (waits_idle) idle_wait_.begin();
      run_reply_hook();
      const int result = submit_and_wait(ring_, 1);
      idle_wait_.end();
      if (result < 0 && result != -EINTR) return fail(-result);
      io_uring_cqe* completion = nullptr;
      if (io_uring_peek_cqe(&ring_, &completion) != 0) continue;
      const int error = completion->res;
      io_uring_cqe_seen(&ring_, completion);
      if (error == -ENOTCONN || error == -ECONNABORTED || error == -ENODEV) return std::span<std::byte>{};  // unmounted
      if (error != 0) return fail(-error);
      if (is_own_request()) answer_own_request();
      else return message();
    }
  }

  Result<void> send(const iovec* parts, int count) override {
    const auto* header = static_cast<const protocol::OutHeader*>(parts[0].iov_base);
    if (header->unique != unique_ || state_ != State::kWorking) return fail(ENOENT);
    std::byte* at = memory_->payload();
    for (int i = 1; i < count; ++i) {
      if (parts[i].iov_base != at) std::memmove(at, parts[i].iov_base, parts[i].iov_len);
      at += parts[i].iov_len;
    }
    protocol::RingHeaders& headers = memory_->headers();
    std::memcpy(headers.in_out, header, sizeof *header);
    headers.entry.payload_size = static_cast<uint32_t>(at - memory_->payload());
    state_ = State::kAnswered;
    state_.notify_one();
    return {};
  }

  bool is_free() const override { return state_ != State::kWorking; }
  void await_answer(const std::stop_token& stop) override {
    const std::stop_callback abandon(stop, [this] {
      State working = State::kWorking;
      if (state_.compare_exchange_strong(working, State::kAbandoned)) state_.notify_one();
    });
    state_.wait(State::kWorking);
  }

  std::span<std::byte> payload_room() override {
    if (request_payload_ != 0) return {};  // still the request's: a name, a value, the data of a write
    return {memory_->payload(), kPayloadMax};
  }

 private:
  enum class State { kClosed, kListening, kWorking, kAnswered, kAbandoned };

  // Whether the reply may leave under SCHED_IDLE. Not a listing's, which keeps the directory locked against recalls.
  bool may_be_late() {
    return state_ == State::kAnswered && opcode_ != protocol::kOpReaddirplus &&
           memory_->headers().entry.payload_size <= kIdleWaitReplyMax;
  }

  // The thread stays on the queue's CPU, where the application that waits for it has just stopped running, so that
  // nobody wakes a sleeping core. But an application runs on beside its read-ahead.
  void set_pinned(bool is_pinned) {
    if (is_pinned_ == is_pinned) return;
    is_pinned_ = is_pinned;
    cpu_set_t cpus;
    std::memset(&cpus, is_pinned ? 0 : 0xff, sizeof cpus);
    CPU_SET(queue_, &cpus);
    static_cast<void>(::sched_setaffinity(0, sizeof cpus, &cpus));  // refused of one that is not there now
  }
  bool is_large_read() {
    protocol::WriteIn read;  // struct fuse_read_in has the same layout
    std::memcpy(&read, memory_->headers().operation, sizeof read);
    return opcode_ == protocol::kOpRead && read.size >= kSpreadReadMin;
  }

  // On the worker's own thread: the ring knows one submitter.
  Result<void> open_ring() {
    set_pinned(true);
    if (const int error = make_ring(ring_); error != 0) return fail(error);
    parts_[0] = {&memory_->headers(), sizeof(protocol::RingHeaders)};
    parts_[1] = {memory_->payload(), kPayloadMax};
    prepare(protocol::kRingRegister);
    return {};
  }

  // The kernel gives what waits for a free entry to the next one that commits an answer, not to a new one; and those at
  // work may wait for a brick that is down. So a new entry gets a request of its own, about nothing, to answer it: what
  // the kernel keeps of no byte of a file. The kernel may have forgotten that file meanwhile; then another will do.
  void fetch_what_waits() const {
    if (some_file != 0 && ask_about(some_file)) return;
    for (const uint64_t file : known_files_()) {
      if (!ask_about(file)) continue;
      some_file = file;
      return;
    }
    spdlog::debug("ring_empty queue={} reason=\"the kernel has no file\"", queue_);
  }
  bool ask_about(uint64_t file) const {
    static std::atomic<uint64_t> last{uint64_t{1} << 62};  // the kernel's own are far below, and even
    const struct {
      protocol::OutHeader header;
      protocol::NotifyRetrieve body;
    } notification{{sizeof notification, protocol::kNotifyRetrieve, 0}, {last.fetch_add(2), file, 0, 0, 0}};
    return ::write(device_, &notification, sizeof notification) >= 0;
  }
  static void note_file(const protocol::InHeader& header) {
    const uint32_t operation = header.opcode;
    const bool is_of_file = operation == protocol::kOpOpen || operation == protocol::kOpRead ||
                            operation == protocol::kOpWrite || operation == protocol::kOpFlush;
    if (is_of_file && some_file.load(std::memory_order_relaxed) != header.nodeid) some_file = header.nodeid;
  }
  bool is_own_request() {
    protocol::InHeader header;
    std::memcpy(&header, memory_->headers().in_out, sizeof header);
    return header.opcode == protocol::kOpNotifyReply;
  }
  void answer_own_request() {
    protocol::RingHeaders& headers = memory_->headers();
    protocol::InHeader header;
    std::memcpy(&header, headers.in_out, sizeof header);
    const protocol::OutHeader answer{sizeof answer, 0, header.unique};
    std::memcpy(headers.in_out, &answer, sizeof answer);
    headers.entry.payload_size = 0;
    prepare(protocol::kRingCommitAndFetch);
  }

  void prepare(uint32_t command) {
    io_uring_sqe* entry = io_uring_get_sqe(&ring_);
    if (entry == nullptr) std::abort();  // never full: one command at a time
    std::memset(entry, 0, 128);
    entry->opcode = IORING_OP_URING_CMD;
    entry->fd = device_;
    entry->cmd_op = command;
    protocol::RingCommand arguments{};
    arguments.queue = static_cast<uint16_t>(queue_);
    arguments.commit_id = command == protocol::kRingCommitAndFetch ? memory_->headers().entry.commit_id : 0;
    if (command == protocol::kRingRegister) {
      entry->addr = reinterpret_cast<uint64_t>(parts_);
      entry->len = 2;
    }
    std::memcpy(entry->cmd, &arguments, sizeof arguments);
  }

  // Header and the operation's own structure, moved right before the payload.
  Result<std::span<std::byte>> message() {
    protocol::RingHeaders& headers = memory_->headers();
    protocol::InHeader header;
    std::memcpy(&header, headers.in_out, sizeof header);
    request_payload_ = headers.entry.payload_size;
    const size_t operation = header.len - sizeof header - request_payload_;
    if (header.len < sizeof header + request_payload_ || operation > sizeof headers.operation) return fail(EPROTO);
    std::byte* const start = memory_->payload() - operation - sizeof header;
    std::memcpy(start, &header, sizeof header);
    std::memcpy(start + sizeof header, headers.operation, operation);
    unique_ = header.unique;
    opcode_ = header.opcode;
    state_ = State::kWorking;
    note_file(header);
    set_pinned(!is_large_read());
    return std::span<std::byte>{start, header.len};
  }

  const int device_;
  const unsigned queue_;
  const RingTransport::KnownFiles& known_files_;
  IdleWait idle_wait_;
  std::unique_ptr<EntryMemory> memory_;
  io_uring ring_{};
  iovec parts_[2]{};
  std::atomic<State> state_ = State::kClosed;
  std::atomic<uint64_t> unique_ = 0;
  uint32_t opcode_ = 0;
  bool is_pinned_ = false;
  size_t request_payload_ = 0;
};

}  // namespace

bool can_make_rings() {
  cpu_set_t allowed;
  if (::sched_getaffinity(0, sizeof allowed, &allowed) != 0 || CPU_COUNT(&allowed) < ::get_nprocs()) return false;
  io_uring ring;
  if (make_ring(ring) != 0) return false;
  const bool entered = try_enter(ring) >= 0;
  io_uring_queue_exit(&ring);
  return entered;
}

Result<std::shared_ptr<Channel>> RingTransport::open_channel() {
  return RingChannel::open(device_, queue_, idle_budget_ ? &*idle_budget_ : nullptr, known_files_);
}

}  // namespace voldfs::fuse
