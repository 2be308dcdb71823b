#include "mgmt/raft/foreign_hands.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/fanotify.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

namespace voldfs::mgmt {

namespace {

constexpr uint64_t kChanges =
    FAN_MODIFY | FAN_DELETE | FAN_MOVED_FROM | FAN_MOVED_TO | FAN_DELETE_SELF | FAN_MOVE_SELF | FAN_EVENT_ON_CHILD;

}  // namespace

ForeignHands::ForeignHands(const std::string& directory)
    : events_(::fanotify_init(FAN_CLASS_NOTIF | FAN_REPORT_FID | FAN_NONBLOCK | FAN_CLOEXEC, O_RDONLY)) {
  if (events_ &&
      ::fanotify_mark(events_.get(), FAN_MARK_ADD | FAN_MARK_ONLYDIR, kChanges, AT_FDCWD, directory.c_str()) == 0)
    return;
  spdlog::info("files_not_watched directory={} reason=\"{}\"", directory, std::strerror(errno));
  events_.reset();
}

bool ForeignHands::seen() {
  alignas(fanotify_event_metadata) char buffer[8192];
  while (events_) {
    ssize_t size = ::read(events_.get(), buffer, sizeof buffer);
    if (size <= 0) break;  // EAGAIN: that was all
    const auto* event = reinterpret_cast<const fanotify_event_metadata*>(buffer);
    for (; FAN_EVENT_OK(event, size); event = FAN_EVENT_NEXT(event, size)) {
      // Too many at once: they were this process's own as a rule, which writes here all the time. Of a process that it
      // may not know the kernel says 0.
      if (!(event->mask & FAN_Q_OVERFLOW)) seen_ |= event->pid != ::getpid();
    }
  }
  return seen_;
}

}  // namespace voldfs::mgmt
