#include "fuse/open/backing_files.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/fsuid.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "fuse/protocol/fuse_protocol.h"
#include "fuse/protocol/rate_limit.h"

namespace voldfs::fuse {
namespace {

// Further opens of one file keep no descriptor, or they could take all that the process may have. The kernel reads and
// writes for them as for the others; their fsync and lseek go to the brick.
constexpr uint32_t kOpensWithDescriptorMax = 64;

// What the calling thread is to the file system meanwhile. User 0 gets ext4's reserved blocks also without
// CAP_SYS_RESOURCE (fs/ext4/balloc.c, ext4_has_free_clusters).
class AsNobody {
 public:
  AsNobody() = default;
  ~AsNobody() { ::setfsuid(self_); }
  AsNobody(const AsNobody&) = delete;
  AsNobody& operator=(const AsNobody&) = delete;

 private:
  static constexpr uid_t kNobody = 65534;
  const uid_t self_ = static_cast<uid_t>(::setfsuid(kNobody));
};

// The kernel lets one write at a time through to a backing file (fs/fuse/passthrough.c), and goes on with O_DIRECT
// when that has been taken off the descriptor (F_SETFL): which is how dd(1) writes an end that is not aligned.
bool writes_directly(int flags) { return (flags & O_DIRECT) && (flags & O_ACCMODE) != O_RDONLY; }

}  // namespace

void BackingFiles::Use::reset() {
  if (files_) files_->close(*node_, descriptor_.get());
  descriptor_.reset();
  is_direct_ = false;
  files_ = nullptr;
  node_.reset();
}

std::optional<size_t> BackingFiles::Use::read_direct(std::span<std::byte> into, off_t offset) const {
  const ssize_t size = is_direct_ ? ::pread(descriptor_.get(), into.data(), into.size(), offset) : -1;
  return size < 0 ? std::nullopt : std::optional(static_cast<size_t>(size));
}

bool BackingFiles::Use::write_direct(std::span<const std::byte> data, off_t offset, uid_t uid) const {
  if (!is_direct_) return false;
  std::optional<AsNobody> nobody;
  if (uid != 0) nobody.emplace();
  return ::pwrite(descriptor_.get(), data.data(), data.size(), offset) == std::ssize(data);
}

bool BackingFiles::wants(const dht::Node& node) const {
  if (refused_for_good_.load(std::memory_order_relaxed)) return false;
  const Shard& shard = this->shard(node);
  std::lock_guard lock(shard.mutex);
  const auto file = shard.files.find(&node);
  return file == shard.files.end() || file->second.backing_id != 0;
}

bool BackingFiles::has(const dht::Node& node) const {
  const Shard& shard = this->shard(node);
  std::lock_guard lock(shard.mutex);
  const auto file = shard.files.find(&node);
  return file != shard.files.end() && file->second.backing_id != 0;
}

BackingFiles::Use BackingFiles::open(const dht::NodePtr& node, unique_fd descriptor, int flags) {
  Use use;
  use.files_ = this;
  use.node_ = node;
  Shard& shard = this->shard(*node);
  std::lock_guard lock(shard.mutex);
  File& file = shard.files[node.get()];
  if (++file.opens == 1 && descriptor) file.backing_id = attach(descriptor);
  if (file.backing_id == 0) return use;
  use.backing_id_ = file.backing_id;
  // Not handed out again: its writes may have to take suid away by now, which is for the brick.
  use.mode_ = descriptor && !writes_directly(flags) ? Mode::kPassthrough : Mode::kBesideIt;
  if (!descriptor) return use;
  opens_.fetch_add(1, std::memory_order_relaxed);
  if (file.opens > kOpensWithDescriptorMax) return use;
  use.descriptor_ = std::move(descriptor);
  use.is_direct_ = writes_directly(flags) && (::fcntl(use.descriptor(), F_GETFL) & O_DIRECT);
  if (file.writer < 0 && file.borrowers == 0 && (flags & O_ACCMODE) != O_RDONLY) file.writer = use.descriptor();
  return use;
}

void BackingFiles::with_writer(const dht::Node& node, const std::function<void(int descriptor)>& use) {
  Shard& shard = this->shard(node);
  std::unique_lock lock(shard.mutex);
  const auto at = shard.files.find(&node);
  if (at == shard.files.end() || at->second.writer < 0) return;
  File& file = at->second;  // stays, for its writer is counted among the opens until then
  const int descriptor = file.writer;
  ++file.borrowers;
  lock.unlock();
  const auto give_back = [&shard](File* lent) {
    std::lock_guard again(shard.mutex);
    if (--lent->borrowers == 0) shard.given_back.notify_all();
  };
  const std::unique_ptr<File, decltype(give_back)> loan(&file, give_back);
  use(descriptor);
}

void BackingFiles::close(const dht::Node& node, int descriptor) {
  Shard& shard = this->shard(node);
  std::unique_lock lock(shard.mutex);
  File& file = shard.files.at(&node);
  if (descriptor >= 0 && file.writer == descriptor) {
    file.writer = -1;
    shard.given_back.wait(lock, [&file] { return file.borrowers == 0 || file.writer >= 0; });
  }
  if (--file.opens > 0) return;
  if (file.backing_id != 0) {
    auto id = static_cast<uint32_t>(file.backing_id);
    if (::ioctl(device_.get(), protocol::kDevIocBackingClose, &id) < 0)
      spdlog::warn("backing_not_closed id={} error=\"{}\"", id, std::strerror(errno));
    backing_ids_.fetch_sub(1, std::memory_order_relaxed);
  }
  shard.files.erase(&node);
}

// libfuse has functions for it (fuse_passthrough_open), which want a request, log each refusal, and close with a
// request in hand alone.
int32_t BackingFiles::attach(const unique_fd& descriptor) {
  protocol::BackingMap map{};
  map.fd = descriptor.get();
  const auto [id, error] = [&] {
    const AsNobody nobody;  // as whom the kernel will write, whoever asks it to
    const int made = ::ioctl(device_.get(), protocol::kDevIocBackingOpen, &map);
    return std::pair(made, errno);
  }();
  if (id > 0) {
    backing_ids_.fetch_add(1, std::memory_order_relaxed);
    return id;
  }
  refused_.fetch_add(1, std::memory_order_relaxed);
  if (error == EPERM || error == EOPNOTSUPP || error == ENOTTY) {
    if (!refused_for_good_.exchange(true))
      spdlog::info("passthrough_off reason=\"the kernel refuses it to this process\" error=\"{}\"",
                   std::strerror(error));
    return 0;
  }
  static RateLimit limit(1'000'000);
  if (uint64_t skipped = 0; limit.allow(&skipped))
    spdlog::warn("backing_refused error=\"{}\" skipped={}", std::strerror(error), skipped);
  return 0;
}

BackingFiles::Counters BackingFiles::counters() const {
  return {opens_.load(std::memory_order_relaxed), refused_.load(std::memory_order_relaxed),
          backing_ids_.load(std::memory_order_relaxed)};
}

}  // namespace voldfs::fuse
