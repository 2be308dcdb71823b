#include "fuse/daemon/session.h"

#include <fcntl.h>
#include <poll.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <cstring>
#include <fstream>
#include <new>

#include "brick/base/clock.h"
#include "brick/client/brick_client.h"
#include "fuse/protocol/fuse_protocol.h"
#include "fuse/ops/operations.h"
#include "fuse/protocol/limits.h"
#include "fuse/ops/reply.h"
#include "fuse/ops/request.h"
#include "fuse/ops/snapshot_operations.h"
#include "fuse/snapshot/snapshots.h"

namespace voldfs::fuse {
namespace {

// The thread's reply to INIT is to say that requests may come over io_uring, which libfuse 3.17 cannot say.
thread_local bool accept_ring = false;

ssize_t send_init_reply(const std::shared_ptr<Channel>& channel, iovec* parts, int count, ssize_t size) {
  auto* body = static_cast<std::byte*>(count > 1 ? parts[1].iov_base : nullptr);
  if (body && parts[1].iov_len >= protocol::kInitOutFlags2 + 4) {
    const auto set = [body](size_t offset, uint32_t bits) {
      uint32_t flags;
      std::memcpy(&flags, body + offset, sizeof flags);
      flags |= bits;
      std::memcpy(body + offset, &flags, sizeof flags);
    };
    set(protocol::kInitOutFlags, protocol::kInitExt);
    set(protocol::kInitOutFlags2, protocol::kInit2OverIoUring);
  }
  if (const auto sent = channel->send(parts, count); !sent) {
    errno = sent.error().code;
    return -1;
  }
  return size;
}

// The CPUs that the kernel has made queues for: all that could ever be there.
unsigned possible_cpus() {
  std::ifstream possible("/sys/devices/system/cpu/possible");  // "0-3"
  unsigned first = 0, last = 0;
  char dash = 0;
  possible >> first >> dash >> last;
  return last + 1;
}

// How libfuse sends: through the channel of the request that this thread works on, or, from threads that work on
// none (notifications), through the device itself.
ssize_t send_through_channel(int device, iovec* parts, int count, void*) {
  ssize_t size = 0;
  for (int i = 0; i < count; i++) size += static_cast<ssize_t>(parts[i].iov_len);
  const auto& channel = ReplyChannel::current();
  if (!channel) return ::writev(device, parts, count);
  if (accept_ring) return send_init_reply(channel, parts, count, size);
  if (const auto sent = channel->send(parts, count); !sent) {
    errno = sent.error().code;
    return -1;
  }
  return size;
}

ssize_t receive_nothing(int, void*, size_t, void*) {
  errno = ENOTSUP;  // the transport receives
  return -1;
}

void log_of_libfuse(fuse_log_level level, const char* format, va_list arguments) {
  char line[512];
  std::vsnprintf(line, sizeof line, format, arguments);
  for (size_t length = std::strlen(line); length > 0 && line[length - 1] == '\n'; length--) line[length - 1] = 0;
  if (level <= FUSE_LOG_ERR) spdlog::error("libfuse says=\"{}\"", line);
  else spdlog::debug("libfuse says=\"{}\"", line);
}

}  // namespace

Session::Session(Mount& mount, unique_fd device)
    : mount_(mount),
      transport_(std::move(device)),
      workers_(transport_, [this](std::span<std::byte> request) { process(request); }) {}

Session::~Session() {
  wait(0);
  mount_.interrupts.stop();
  mount_.later.stop();
  mount_.node_limit.reset();
  if (mount_.coherence) mount_.coherence->names.stop();
  if (mount_.caches) mount_.caches->stop_verifying();
  if (mount_.kept_opens) mount_.kept_opens->close_all();
}

Explained<std::unique_ptr<Session>> Session::start(Mount& mount, unique_fd device) {
  std::unique_ptr<Session> session(new Session(mount, std::move(device)));
  if (auto ready = session->negotiate(); !ready) return explain(std::move(ready.error()));
  if (auto caches = session->serve_caches(); !caches) return explain(std::move(caches.error()));
  if (const auto started = session->start_workers(); !started)
    return explain(std::string("cannot start a thread that serves the mount: ") + std::strerror(started.error().code));
  return session;
}

Explained<void> Session::negotiate() {
  fuse_set_log_func(log_of_libfuse);
  char name[] = "voldfs";
  char* arguments[] = {name, nullptr};
  fuse_args args = FUSE_ARGS_INIT(1, arguments);
  mount_.session.reset(fuse_session_new(&args, &kOperations, sizeof kOperations, &mount_));
  fuse_opt_free_args(&args);  // libfuse has put its own in their place
  if (!mount_.session) return explain("libfuse could not create a session; see the log for details");
  fuse_custom_io io{};
  io.writev = send_through_channel;
  io.read = receive_nothing;
  unique_fd own(::fcntl(transport_.device(), F_DUPFD_CLOEXEC, 0));  // the session closes its descriptor
  if (!own || fuse_session_custom_io(mount_.session.get(), &io, sizeof io, own.get()) != 0)
    return explain(std::string("cannot pass /dev/fuse to libfuse: ") + std::strerror(errno));
  static_cast<void>(own.release());

  // INIT comes first, and nothing else before it is answered.
  WorkerBuffers buffers;
  const auto request = transport_.first_channel()->receive(buffers.request());
  if (!request || request->empty()) return explain("the kernel closed the FUSE connection before the mount was ready");
  ReplyChannel reply_through(transport_.first_channel());
  protocol::InitIn init{};
  std::memcpy(&init, request->data() + sizeof(protocol::InHeader),
              std::min(sizeof init, request->size() - sizeof(protocol::InHeader)));
  ring_offered_ = mount_.behaviour.over_io_uring == OverIoUring::kAuto && (init.flags & protocol::kInitExt) &&
                  (init.flags2 & protocol::kInit2OverIoUring) && can_make_rings();
  can_expire_ = (init.flags & protocol::kInitExt) && (init.flags2 & protocol::kInit2HasExpireOnly);
  accept_ring = mount_.over_io_uring = ring_offered_;
  process(*request);
  accept_ring = false;
  if (fuse_session_exited(mount_.session.get()))
    return explain("libfuse and the kernel have no FUSE protocol version in common; see the log for details");
  return {};
}

// From here on the bricks may take back what the kernel keeps; before, it has nothing.
Explained<void> Session::serve_caches() {
  unique_fd device(::fcntl(transport_.device(), F_DUPFD_CLOEXEC, 0));
  if (!device) return explain(std::string("cannot duplicate the descriptor of /dev/fuse: ") + std::strerror(errno));
  dht::Volume& volume = *mount_.volume;
  mount_.notifier = std::make_unique<Notifier>(std::move(device));
  const KernelLink link{*mount_.notifier, mount_.root.get()};
  const auto are_all_up = [&volume] { return std::ranges::all_of(volume.brick_use(), &dht::BrickUse::up); };
  mount_.coherence = std::make_unique<KernelCoherence>(link, volume.grants(), volume.nodes(),
                                                       KernelNames::Options{are_all_up, can_expire_});
  mount_.validities = std::make_unique<Validities>(mount_.behaviour, *mount_.coherence);
  mount_.caches = std::make_unique<KernelCaches>(link, volume);
  mount_.direct_io =
      std::make_unique<DirectIoPages>(link, *mount_.caches, mount_.mappable_opens, mount_.direct_io_is_coherent);
  mount_.kept_opens = std::make_unique<KeptOpens>(volume);
  mount_.node_limit = std::make_unique<NodeLimit>(link, volume, mount_.behaviour);
  if (mount_.behaviour.is_exported) mount_.handles.keep_all();
  volume.listen(*mount_.kept_opens);
  volume.listen(*mount_.coherence);
  volume.connect_eagerly();  // a name cannot be moved with its validity to a brick without a session
  if (mount_.kernel_passes_through) {
    unique_fd own(::fcntl(transport_.device(), F_DUPFD_CLOEXEC, 0));
    if (!own) return explain(std::string("cannot duplicate the descriptor of /dev/fuse: ") + std::strerror(errno));
    mount_.backings = std::make_unique<BackingFiles>(std::move(own));
  }
  return {};
}

// Once INIT has accepted it, the kernel holds everything back until each queue has an entry.
Result<void> Session::start_workers() {
  mount_.interrupts.look_after_parked([this](uint64_t ticket, uint32_t thread) {
    if (client::has_signal(thread)) interrupt_parked(ticket);
  });
  if (ring_offered_) {
    transport_.gather_forgets();
    const auto known_files = [this] {
      std::vector<uint64_t> numbers = mount_.snapshots->nodes.some_files(kFilesTriedMax);
      for (const dht::NodePtr& file : mount_.volume->nodes().some_counted_files(kFilesTriedMax))
        numbers.push_back(node_number(mount_.root.get(), *file));
      return numbers;
    };
    const unsigned cpus = possible_cpus();
    mount_.waits_idle = mount_.behaviour.idle_wait && cpus > 1 && IdleWait::is_possible();
    for (unsigned cpu = 0; cpu < cpus; ++cpu) {
      queues_.push_back(std::make_unique<Queue>(transport_.device(), cpu, mount_.waits_idle ? &load_ : nullptr,
                                                known_files,
                                                [this](std::span<std::byte> request) { process(request); }));
      if (auto started = queues_.back()->workers.start(); !started) return started;
    }
  }
  return workers_.start();
}

bool Session::wait(uint32_t timeout_ms) {
  std::vector<Workers*> all{&workers_};
  for (const auto& queue : queues_) all.push_back(&queue->workers);
  return Workers::wait(all, timeout_ms);
}

void Session::wait_over() {
  workers_.wait_over();
  for (const auto& queue : queues_) queue->workers.abandon_parked();
}

bool Session::is_connected() const {
  pollfd device{transport_.device(), 0, 0};
  return ::poll(&device, 1, 0) != 1 || !(device.revents & POLLERR);
}

void Session::process(std::span<std::byte> request) {
  const auto& header = *reinterpret_cast<const protocol::InHeader*>(request.data());
  Request::raw = &header;
  mount_.requests.add(header.opcode);
  if (header.opcode == protocol::kOpStatx && request.size() >= sizeof header + sizeof(protocol::StatxIn)) {
    process_statx(header, *reinterpret_cast<const protocol::StatxIn*>(&header + 1));
    return;
  }
  if (header.opcode == protocol::kOpInterrupt && request.size() >= sizeof header + sizeof(protocol::InterruptIn)) {
    const auto& interrupt = *reinterpret_cast<const protocol::InterruptIn*>(&header + 1);
    if (const uint64_t ticket = mount_.interrupts.interrupt(interrupt.unique); ticket != 0) interrupt_parked(ticket);
    return;
  }
  fuse_buf buffer{};
  buffer.mem = request.data();
  buffer.size = request.size();
  fuse_session_process_buf(mount_.session.get(), &buffer);
}

// A signal has come for one who waits for a lock, or who has it and waits until the file's old pages have gone.
void Session::interrupt_parked(uint64_t ticket) {
  mount_.volume->cancel_lock(ticket);
  mount_.snapshots->locks.cancel(ticket);
  mount_.caches->give_up_verifying(ticket);
}

// libfuse 3.17 does not know STATX, by which the kernel asks for the birth time.
void Session::process_statx(const protocol::InHeader& header, const protocol::StatxIn& in) {
  const auto of_snapshot = mount_.snapshots->nodes.find(header.nodeid);
  Result<dht::Entry> found = fail(ENOMEM);
  std::atomic<bool> interrupted = false;
  mount_.interrupts.begin(header.unique, interrupted);
  try {
    found = statx(mount_, header, in, interrupted);
  } catch (const std::bad_alloc&) {
  }
  mount_.interrupts.end(header.unique);
  protocol::OutHeader out{sizeof out, 0, header.unique};
  iovec parts[2] = {{&out, sizeof out}, {nullptr, 0}};
  const dht::Grants::Delivery delivery(mount_.volume->grants());
  protocol::StatxOut attributes;
  if (found) {
    const uint64_t inode = of_snapshot ? of_snapshot->inode_number() : dht::inode_number(found->node->id());
    const double valid_s =
        of_snapshot ? in_snapshot::attr_validity_s(*of_snapshot)
                    : mount_.validities->issue(*found, header.pid, delivery).attr_s;
    attributes = to_statx(mount_.shown_inode(inode), found->attr, valid_s);
    parts[1] = {&attributes, sizeof attributes};
    out.len += sizeof attributes;
  } else {
    out.error = -to_errno(found.error());
    mount_.failed_calls.note(header.opcode, -out.error, boottime_ms());
    if (out.error == -ESTALE) mount_.second_looks.note(*mount_.volume, mount_.later, header.pid);
  }
  // Refused only when the kernel has given the request up.
  static_cast<void>(ReplyChannel::current()->send(parts, found ? 2 : 1));
}

}  // namespace voldfs::fuse
