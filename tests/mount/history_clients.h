#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <stop_token>
#include <thread>
#include <vector>

#include "brick/base/mutex.h"
#include "tests/mount/register_history.h"

namespace voldfs::test {

// A writer and a reader on each mount, which record what they see of five shared registers: a file's bytes, those of a
// file that is written so seldom that it is read locally, those of one that only the last mount writes, an extended
// attribute, and a symbolic link that renames replace. The writers also append to one file, and make and remove
// directories. Any error fails the test. One thread controls it.
class HistoryClients {
 public:
  // The recall of a name from a busy kernel may take 3.5 s without any fault, which would count as a pause.
  static constexpr const char* kMountOptions = "entry-timeout=0,negative-timeout=0";

  explicit HistoryClients(const std::vector<std::filesystem::path>& mounts);

  // Waits until the writer of that mount has done each of its changes several more times. False: the time is over.
  [[nodiscard]] bool await_progress(size_t mount) const;
  // The same for several writes of the file that is read locally.
  [[nodiscard]] bool await_calm_writes() const;
  // The longest call of that writer since this was last asked.
  std::chrono::milliseconds take_longest_pause(size_t mount);
  // Stops the clients. The bytes must have been linearizable, no read of the cached registers stale, and each append
  // must be there once and in order.
  void check();

 private:
  enum Register : uint8_t { kBytes, kCalmBytes, kOwnBytes, kAttribute, kLink, kRegisters };
  struct Client {
    std::filesystem::path directory;
    std::atomic<uint64_t> rounds = 0;
    std::atomic<int64_t> longest_ns = 0;
  };

  void write_until_stopped(size_t index, const std::stop_token& stop);
  void write_alone_until_stopped(Register which, const std::stop_token& stop);
  void read_until_stopped(size_t index, const std::stop_token& stop);
  void record(Register which, bool is_write, uint64_t value, int64_t begin_ns);
  void check_appends() const;

  std::vector<Client> clients_;
  std::atomic<uint64_t> last_value_ = 0, last_calm_value_ = 0, last_own_value_ = 0;
  // Only check() holds it for long, after the clients have stopped.
  Mutex<LockLevel::kUnordered> mutex_;
  std::array<std::vector<RegisterAccess>, kRegisters> histories_ GUARDED_BY(mutex_);
  std::vector<std::jthread> threads_;
};

}  // namespace voldfs::test
