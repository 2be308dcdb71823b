#include "brick/store/disk/mapping/store_fault.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/mman.h>

#include <atomic>
#include <csignal>
#include <map>
#include <mutex>
#include <string>

#include "brick/base/mutex.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/calls/disk.h"

namespace voldfs::store {

namespace {

struct GuardedMapping {
  int dir = -1;
  std::string name;
  size_t bytes = 0;
  unique_fd file;  // it may lose its name while it is still stored into
  Disk* disk = nullptr;
  bool is_private = false;
  std::atomic<bool> is_removed = false, has_warned = false;
};

// The signal is raised by a plain store of the thread that handles it, never inside of a library call or under this
// mutex. So the handler may lock and log.
struct GuardedMappings {
  // It may be taken under any lock, because any store can raise the signal. The disk's locks come after it.
  Mutex<LockLevel::kUnordered> mutex;
  std::map<const void*, GuardedMapping> by_address GUARDED_BY(mutex);
  std::atomic<bool> has_private = false;
  struct sigaction former {};
};

GuardedMappings& guarded_mappings() {
  static auto* const all = new GuardedMappings;  // threads may store while the process exits
  return *all;
}

void remove_mapped_file(GuardedMapping& mapping) {
  if (mapping.is_removed.load()) return;
  if (mapping.disk->unlinkat(mapping.dir, mapping.name.c_str(), 0) == 0 || errno == ENOENT) mapping.is_removed = true;
  else if (!mapping.has_warned.exchange(true))
    spdlog::warn("mapped_file_outdated file={} error={}", mapping.name, int{errno});
}

// Null: it is still shared. The caller keeps it mapped.
GuardedMapping* find_private(const void* memory) {
  GuardedMappings& all = guarded_mappings();
  if (!all.has_private.load()) return nullptr;
  const MutexLock lock(all.mutex);
  const auto found = all.by_address.find(memory);
  return found != all.by_address.end() && found->second.is_private ? &found->second : nullptr;
}

// Several threads may have met the fault at once. One that meets it twice has met something else, such as a read error.
bool make_private(void* address) {
  thread_local const void* last_address = nullptr;
  GuardedMappings& all = guarded_mappings();
  const MutexLock lock(all.mutex);
  auto found = all.by_address.upper_bound(address);
  if (found == all.by_address.begin()) return false;
  auto& [memory, mapping] = *--found;
  if (address >= static_cast<const std::byte*>(memory) + mapping.bytes) return false;
  if (mapping.is_private) return std::exchange(last_address, address) != address;
  all.has_private = true;
  if (::mmap(const_cast<void*>(memory), mapping.bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_FIXED,
             mapping.file.get(), 0) == MAP_FAILED)
    return false;
  mapping.is_private = true;
  spdlog::warn("mapping_volatile file={} error={}: what it holds will not outlive the brick's process", mapping.name,
               ENOSPC);
  if (!mapping.disk->is_replicated()) remove_mapped_file(mapping);
  return true;
}

void on_bus_error(int signal, siginfo_t* info, void* /*context*/) {
  const int error = errno;
  if (info->si_code != BUS_ADRERR || !make_private(info->si_addr)) {
    ::sigaction(signal, &guarded_mappings().former, nullptr);
    static_cast<void>(::raise(signal));
  }
  errno = error;
}

}  // namespace

Result<void> guard_mapping(int dir, const char* name, void* memory, size_t bytes) {
  static std::once_flag installed;
  std::call_once(installed, [] {
    struct sigaction action {};
    action.sa_sigaction = on_bus_error;
    action.sa_flags = SA_SIGINFO;
    ::sigaction(SIGBUS, &action, &guarded_mappings().former);
  });
  unique_fd file(::openat(dir, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
  if (!file) return fail_errno();
  GuardedMappings& all = guarded_mappings();
  const MutexLock lock(all.mutex);
  GuardedMapping& mapping = all.by_address[memory];
  mapping.dir = dir;
  mapping.name = name;
  mapping.bytes = bytes;
  mapping.file = std::move(file);
  mapping.disk = &disk();
  return {};
}

void unguard_mapping(void* memory) {
  GuardedMappings& all = guarded_mappings();
  const MutexLock lock(all.mutex);
  all.by_address.erase(memory);
}

bool has_become_private(const void* memory) { return find_private(memory) != nullptr; }

void remove_file_if_private(const void* memory) {
  if (GuardedMapping* const mapping = find_private(memory)) remove_mapped_file(*mapping);
}

}  // namespace voldfs::store
