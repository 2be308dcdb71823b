#include <dirent.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <fstream>
#include <iterator>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/mount.h"

// A directory that is read in parts, while it changes between them.
namespace voldfs::test {
namespace {

constexpr int kFiles = 2000;        // more than one part
constexpr size_t kPart = 32 << 10;  // what readdir(3) asks for

// Empty: that was the end. Dots are left out.
std::vector<std::string> next_part(int fd) {
  alignas(8) char buffer[kPart];
  std::vector<std::string> names;
  const long size = ::syscall(SYS_getdents64, fd, buffer, sizeof buffer);
  EXPECT_GE(size, 0);
  for (long at = 0; at < size;) {
    const auto* const entry = reinterpret_cast<const dirent64*>(buffer + at);
    if (entry->d_name[0] != '.') names.emplace_back(entry->d_name);
    at += entry->d_reclen;
  }
  return names.empty() && size > 0 ? next_part(fd) : names;
}

class Listing : public testing::TestWithParam<const char*> {
 protected:
  MountedVolume volume_{2};
  const std::string mount_ = volume_.mount(GetParam());
  const std::string dir_ = mount_ + "/dir";

  void SetUp() override {
    ASSERT_EQ(::mkdir(dir_.c_str(), 0755), 0);
    for (int i = 0; i < kFiles; ++i) {
      std::ofstream out(path("f" + std::to_string(i)));
      out << "ten bytes.";
      ASSERT_TRUE(out.flush()) << i << volume_.logs();
    }
  }
  std::string path(const std::string& name) const { return dir_ + "/" + name; }
  bool exists(const std::string& name) const { return ::access(path(name).c_str(), F_OK) == 0; }
  off_t size_of(const std::string& name) const {
    struct stat attributes;
    return ::stat(path(name).c_str(), &attributes) == 0 ? attributes.st_size : -1;
  }
};
INSTANTIATE_TEST_SUITE_P(All, Listing, testing::Values("", "transport=tcp"),
                         [](const auto& info) { return std::string(info.param).empty() ? "Local" : "Tcp"; });

// Half of the files lie on another brick than their name's, which gets a stub: both tell of the name.
TEST(AdoptedListing, OthersReadAndOpenMeanwhile_EveryNameOnce) {
  const auto fill = [](size_t index, const std::filesystem::path& brick) {
    for (size_t i = index; i < kFiles; i += 2) std::ofstream(brick / ("f" + std::to_string(i)));
  };
  MountedVolume volume({.brick_flags = {"--maintenance=false"}, .fill = fill});
  const std::string mount = volume.mount();
  ASSERT_EQ(std::distance(std::filesystem::directory_iterator(mount), {}), kFiles);  // makes the stubs
  const auto open = [&] { return unique_fd(::open(mount.c_str(), O_RDONLY | O_CLOEXEC)); };
  const unique_fd first = open(), second = open();
  while (!next_part(first.get()).empty()) continue;  // the kernel may keep this listing
  std::multiset<std::string> names;
  for (auto part = next_part(second.get()); !part.empty(); part = next_part(second.get())) {
    names.insert(part.begin(), part.end());
    ASSERT_TRUE(open());  // and drops it
  }
  for (int i = 0; i < kFiles; ++i) ASSERT_EQ(names.count("f" + std::to_string(i)), 1u) << i;
}

TEST_P(Listing, ReadOn_AfterChangesByThisMount_BringsNothingOlder) {
  const unique_fd fd(::open(dir_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  std::vector<std::string> part = next_part(fd.get());
  ASSERT_FALSE(part.empty());
  std::set<std::string> unread;
  for (int i = 0; i < kFiles; ++i) unread.insert("f" + std::to_string(i));
  for (const std::string& name : part) unread.erase(name);
  std::vector<std::string> truncated, moved, gone;
  for (auto name = unread.begin(); name != unread.end() && truncated.size() < 50;) {
    truncated.push_back(*name++), moved.push_back(*name++), gone.push_back(*name++);
    ASSERT_EQ(::truncate(path(truncated.back()).c_str(), 3), 0);
    std::ofstream(path(gone.back()), std::ios::app) << "more";
    ASSERT_EQ(::rename(path(gone.back()).c_str(), path(moved.back()).c_str()), 0);
  }
  size_t read = part.size();
  for (; !part.empty(); read += part.size()) {
    // Who looks at what was listed has the rest listed with attributes.
    for (const std::string& name : part) static_cast<void>(exists(name));
    part = next_part(fd.get());
  }
  EXPECT_GE(read, kFiles - gone.size());
  EXPECT_LE(read, size_t{kFiles});
  for (const std::string& name : truncated) EXPECT_EQ(size_of(name), 3) << name;
  for (const std::string& name : moved) EXPECT_EQ(size_of(name), 14) << name;
  for (const std::string& name : gone) EXPECT_FALSE(exists(name)) << name;
}

// seekdir(3), also of a directory that was opened anew, as NFS servers do.
TEST_P(Listing, SeekBack_AfterNamesCameAndWent_GoesOnWhereItWas) {
  using Directory = std::unique_ptr<DIR, int (*)(DIR*)>;
  const auto open = [this] { return Directory(::opendir(dir_.c_str()), ::closedir); };
  const std::string other = volume_.mount("transport=tcp").string() + "/dir/";
  constexpr size_t kApart = 200;
  std::vector<std::string> names;
  std::vector<long> positions;  // one each kApart names
  const Directory first = open();
  for (;;) {
    if (names.size() % kApart == 0) positions.push_back(::telldir(first.get()));
    const dirent* const entry = ::readdir(first.get());
    if (!entry) break;
    names.emplace_back(entry->d_name);
  }
  ASSERT_EQ(names.size(), size_t{kFiles} + 2);
  // The names around each position go, some through either mount, and others come.
  std::set<std::string> gone;
  for (size_t at = kApart; at < names.size(); at += kApart) {
    for (const std::string& path : {path(names[at]), other + names[at - 1], other + names[at + 1]})
      ASSERT_EQ(::unlink(path.c_str()), 0) << path;
    gone.insert({names[at - 1], names[at], names[at + 1]});
    for (int i = 0; i < 20; ++i) {
      const std::string name = "new" + std::to_string(at + static_cast<size_t>(i));
      ASSERT_TRUE(std::ofstream(i % 2 ? path(name) : other + name).good());
    }
  }
  const Directory reopened = open();
  for (DIR* const directory : {first.get(), reopened.get()}) {
    for (size_t i = positions.size(); i-- > 0;) {
      std::vector<std::string> expected, found;
      std::copy_if(names.begin() + static_cast<long>(i * kApart), names.end(), std::back_inserter(expected),
                   [&](const std::string& name) { return !gone.contains(name); });
      ::seekdir(directory, positions[i]);
      while (const dirent* const entry = ::readdir(directory)) {
        const std::string name = entry->d_name;
        if (!gone.contains(name) && !name.starts_with("new")) found.push_back(name);
      }
      EXPECT_EQ(found, expected) << i;
    }
  }
}

}  // namespace
}  // namespace voldfs::test
