#pragma once

namespace voldfs::fuse {

// What a worker has to do when its reply leaves for the kernel. That may be later than the operation's return, because
// a ring sends the reply with the wait for the next request. Null: nothing.
inline thread_local void (*reply_hook)() = nullptr;

// A transport calls this right before or after the system call that hands a reply over, without a lock.
inline void run_reply_hook() {
  if (reply_hook != nullptr) reply_hook();
}

}  // namespace voldfs::fuse
