#include "tests/mount/history_clients.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <fstream>
#include <string>

#include "brick/base/unique_fd.h"
#include "tests/lib/eventually.h"
#include "tests/lib/files.h"

namespace voldfs::test {
namespace {

constexpr const char* kRegisterXattr = "user.register";
constexpr std::chrono::milliseconds kReaderRest{1};  // cached reads would take a whole CPU
constexpr std::chrono::milliseconds kCalmRest{250};  // long enough for readers to ask for a read grant again
constexpr std::chrono::milliseconds kOwnRest{40};    // the same for the writer's own mount
constexpr uint64_t kRoundsOfProgress = 5;
constexpr uint64_t kRoundsOfASync = 4;

// Read and written with O_DIRECT, so that every access reaches a replica.
struct alignas(4096) RegisterBlock {
  uint64_t value = 0;
  std::array<char, 4088> zeros{};
};
constexpr ssize_t kRegisterBlockSize = sizeof(RegisterBlock);

int64_t history_time_ns() {
  return std::chrono::nanoseconds(std::chrono::steady_clock::now().time_since_epoch()).count();
}

}  // namespace

HistoryClients::HistoryClients(const std::vector<std::filesystem::path>& mounts) : clients_(mounts.size()) {
  for (size_t i = 0; i < mounts.size(); ++i) clients_[i].directory = mounts[i] / "history";
  const std::filesystem::path& directory = clients_.front().directory;
  std::filesystem::create_directory(directory);
  for (const char* name : {"bytes", "calm", "own", "attribute", "appended"})
    EXPECT_TRUE(std::ofstream(directory / name));
  for (const char* name : {"bytes", "calm", "own"})
    std::filesystem::resize_file(directory / name, sizeof(RegisterBlock));
  const uint64_t zero = 0;
  EXPECT_EQ(fails(::setxattr((directory / "attribute").c_str(), kRegisterXattr, &zero, sizeof zero, 0)), 0);
  std::filesystem::create_symlink("0", directory / "link");
  for (size_t i = 0; i < mounts.size(); ++i) {
    threads_.emplace_back([this, i](const std::stop_token& stop) { write_until_stopped(i, stop); });
    threads_.emplace_back([this, i](const std::stop_token& stop) { read_until_stopped(i, stop); });
  }
  for (const Register which : {kCalmBytes, kOwnBytes})
    threads_.emplace_back([this, which](const std::stop_token& stop) { write_alone_until_stopped(which, stop); });
}

// Size and mtime stay, so only its position shows that a copy is old.
void HistoryClients::write_alone_until_stopped(Register which, const std::stop_token& stop) {
  const bool is_calm = which == kCalmBytes;
  const auto path = is_calm ? clients_.front().directory / "calm" : clients_.back().directory / "own";
  const unique_fd file(::open(path.c_str(), O_WRONLY | O_DIRECT | O_CLOEXEC));
  const std::array<timespec, 2> times{};
  for (RegisterBlock block; !stop.stop_requested(); std::this_thread::sleep_for(is_calm ? kCalmRest : kOwnRest)) {
    const int64_t begin = history_time_ns();
    block.value = ++(is_calm ? last_calm_value_ : last_own_value_);
    ASSERT_EQ(::pwrite(file.get(), &block, sizeof block, 0), kRegisterBlockSize) << errno;
    record(which, true, block.value, begin);
    ASSERT_EQ(fails(::futimens(file.get(), times.data())), 0);
  }
}

bool HistoryClients::await_calm_writes() const {
  const uint64_t goal = last_calm_value_ + kRoundsOfProgress;
  return eventually([&] { return last_calm_value_ >= goal; }, std::chrono::seconds(60));
}

void HistoryClients::write_until_stopped(size_t index, const std::stop_token& stop) {
  Client& client = clients_[index];
  const std::string attribute = client.directory / "attribute", link = client.directory / "link";
  const std::string own = client.directory / std::to_string(index);
  const unique_fd bytes(::open((client.directory / "bytes").c_str(), O_WRONLY | O_DIRECT | O_CLOEXEC));
  const unique_fd appended(::open((client.directory / "appended").c_str(), O_WRONLY | O_APPEND | O_CLOEXEC));
  // Notes the time since the call before has returned.
  auto timed = [&client, last = history_time_ns()](auto result) mutable {
    const int64_t now = history_time_ns();
    if (now - last > client.longest_ns) client.longest_ns = now - last;
    last = now;
    return result;
  };
  for (RegisterBlock block; !stop.stop_requested(); ++client.rounds) {
    int64_t begin = history_time_ns();
    const uint64_t value = block.value = ++last_value_;
    ASSERT_EQ(timed(::pwrite(bytes.get(), &block, sizeof block, 0)), kRegisterBlockSize) << errno;
    record(kBytes, true, value, begin);

    begin = history_time_ns();
    ASSERT_EQ(timed(fails(::setxattr(attribute.c_str(), kRegisterXattr, &value, sizeof value, 0))), 0);
    record(kAttribute, true, value, begin);

    // Each of these fails if it or the one before it is done twice or not at all.
    ASSERT_EQ(timed(fails(::mkdir(own.c_str(), S_IRWXU))), 0);
    ASSERT_EQ(timed(fails(::rmdir(own.c_str()))), 0);
    ASSERT_EQ(timed(fails(::symlink(std::to_string(value).c_str(), own.c_str()))), 0);
    begin = history_time_ns();
    ASSERT_EQ(timed(fails(::rename(own.c_str(), link.c_str()))), 0);
    record(kLink, true, value, begin);

    const std::string line = fmt::format("{} {}\n", index, client.rounds.load());
    ASSERT_EQ(timed(::write(appended.get(), line.data(), line.size())), std::ssize(line)) << errno;
    ASSERT_EQ(timed(value % kRoundsOfASync == 0 ? fails(::fsync(appended.get())) : 0), 0);
  }
}

void HistoryClients::read_until_stopped(size_t index, const std::stop_token& stop) {
  const std::filesystem::path& directory = clients_[index].directory;
  const unique_fd bytes(::open((directory / "bytes").c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC));
  const unique_fd calm(::open((directory / "calm").c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC));
  const unique_fd own(::open((directory / "own").c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC));
  for (RegisterBlock block; !stop.stop_requested(); std::this_thread::sleep_for(kReaderRest)) {
    for (const auto& [which, fd] : {std::pair(kBytes, bytes.get()), {kCalmBytes, calm.get()}, {kOwnBytes, own.get()}}) {
      const int64_t asked = history_time_ns();
      ASSERT_EQ(::pread(fd, &block, sizeof block, 0), kRegisterBlockSize) << errno;
      record(which, false, block.value, asked);
    }

    uint64_t value = 0;
    int64_t begin = history_time_ns();
    ASSERT_GT(::getxattr((directory / "attribute").c_str(), kRegisterXattr, &value, sizeof value), 0) << errno;
    record(kAttribute, false, value, begin);

    std::array<char, 32> target{};
    begin = history_time_ns();
    const ssize_t size = ::readlink((directory / "link").c_str(), target.data(), target.size() - 1);
    if (size < 0 && errno == ESTALE) continue;  // replaced twice within the call; this happens without replicas too
    ASSERT_GT(size, 0) << errno;
    record(kLink, false, std::stoull(target.data()), begin);
  }
}

void HistoryClients::record(Register which, bool is_write, uint64_t value, int64_t begin_ns) {
  const RegisterAccess access{is_write, value, begin_ns, history_time_ns()};
  const MutexLock lock(mutex_);
  histories_.at(which).push_back(access);
}

bool HistoryClients::await_progress(size_t mount) const {
  const uint64_t goal = clients_.at(mount).rounds + kRoundsOfProgress;
  return eventually([&] { return clients_[mount].rounds >= goal; }, std::chrono::seconds(60));
}

std::chrono::milliseconds HistoryClients::take_longest_pause(size_t mount) {
  const std::chrono::nanoseconds longest(clients_.at(mount).longest_ns.exchange(0));
  return std::chrono::duration_cast<std::chrono::milliseconds>(longest);
}

void HistoryClients::check() {
  for (std::jthread& thread : threads_) thread.request_stop();
  threads_.clear();
  const MutexLock lock(mutex_);
  for (const Register which : {kBytes, kAttribute, kLink}) {
    EXPECT_GT(histories_.at(which).size(), last_value_) << "nothing was read";
    EXPECT_EQ(find_stale_read(histories_.at(which)), "") << "register " << int{which};
  }
  for (const Register which : {kBytes, kCalmBytes, kOwnBytes})
    EXPECT_EQ(find_linearizability_violation(histories_.at(which)), "") << "register " << int{which};
  check_appends();
}

void HistoryClients::check_appends() const {
  std::vector<uint64_t> counts(clients_.size());
  std::ifstream lines(clients_.front().directory / "appended");
  for (uint64_t client = 0, round = 0; lines >> client >> round;) ASSERT_EQ(round, counts.at(client)++) << client;
  EXPECT_TRUE(lines.eof()) << "a line is damaged";
  for (size_t i = 0; i < clients_.size(); ++i) EXPECT_EQ(counts[i], clients_[i].rounds) << "appends of client " << i;
}

}  // namespace voldfs::test
