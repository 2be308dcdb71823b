#pragma once

#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/seed.h"

namespace voldfs::test {

// Keeps a backlog of large writes to one file in a set's stream. Any error fails the test. One thread controls it.
class BulkWriter {
 public:
  explicit BulkWriter(const std::filesystem::path& path)
      : file_(::open(path.c_str(), O_CREAT | O_WRONLY | O_DIRECT | O_CLOEXEC, 0600)) {
    std::filesystem::resize_file(path, content_.size());
    const uint64_t seed = begin_with_seed();
    for (size_t lane = 0; lane < kThreads; ++lane)
      threads_.emplace_back([this, lane, seed](const std::stop_token& stop) { write(lane, seed + lane, stop); });
  }

  // Returns what the file must hold.
  const std::string& stop() {
    threads_.clear();
    return content_;
  }

 private:
  static constexpr size_t kThreads = 3, kBlocksOfAThread = 8, kBlockBytes = size_t{512} << 10;

  void write(size_t lane, uint64_t seed, const std::stop_token& stop) {
    for (std::mt19937_64 random(seed); !stop.stop_requested();) {
      const size_t offset = (lane * kBlocksOfAThread + random() % kBlocksOfAThread) * kBlockBytes;
      char* const block = content_.data() + offset;
      std::fill_n(block, kBlockBytes, static_cast<char>(random()));
      ASSERT_EQ(::pwrite(file_.get(), block, kBlockBytes, static_cast<off_t>(offset)), ssize_t{kBlockBytes}) << errno;
    }
  }

  const unique_fd file_;
  std::string content_ = std::string(kThreads * kBlocksOfAThread * kBlockBytes, '\0');
  std::vector<std::jthread> threads_;
};

}  // namespace voldfs::test
