#include "tests/mount/churn.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstring>
#include <set>
#include <utility>

#include "brick/base/disk/listing.h"

namespace voldfs::test {
namespace {

constexpr size_t kChurnNamesMax = 30, kChurnWriteMax = 300'000;

// What a call on a random or outdated path can get.
bool is_ordinary_refusal(int error) {
  return std::set{ENOENT, EEXIST, ENOTDIR, EISDIR, ENOTEMPTY, EINVAL, ELOOP, EPERM, ENODATA, ENXIO}.contains(error);
}

std::string outcome_of_call(ssize_t result) { return result < 0 ? ::strerrorname_np(errno) : std::to_string(result); }

}  // namespace

Churn::Churn(std::vector<std::filesystem::path> roots, uint64_t seed, const std::filesystem::path& twin)
    : roots_(std::move(roots)), random_(seed), mounted_{.root = roots_.front()}, twin_{.root = twin} {
  while (noise_.size() < 2 * kChurnWriteMax) noise_ += std::to_string(random_());
}

void Churn::run(size_t steps) {
  for (size_t i = 0; i < steps && !testing::Test::HasFailure(); ++i) step();
}

void Churn::close_files() {
  for (size_t slot = 0; slot < kOpenMax; ++slot) close(slot);
}

void Churn::step() {
  if (steps_++ % 8 == 0) {
    mount_ = below(roots_.size());
    mounted_.root = roots_[mount_];
    survey();
  }
  const uint32_t kind = below(10);
  if (kind < 3 && paths_.size() < kChurnNamesMax) return add_name();
  if (kind < 5) return change_name();
  if (kind < 6) return change_attributes();
  const size_t slot = below(kOpenMax);
  if (!mounted_.files[slot] || below(2) == 0) {
    const std::string path = one_of(files_);
    if (!open(slot, path, std::array{0, 0, 0, 0, 0, O_APPEND, O_APPEND, O_TRUNC}[below(8)])) return;
    if (below(12) == 0) call("unlink " + path, [&](Side& side) { return ::unlink(side.at(path).c_str()); });
  }
  change_data(slot);
}

void Churn::survey() {
  paths_ = files_ = {};
  directories_ = {"."};
  const auto visit = [this](const WalkedEntry& entry) {
    paths_.push_back("." + entry.path);
    if (entry.type == DT_REG) files_.push_back(paths_.back());
    if (entry.type == DT_DIR && std::ranges::count(entry.path, '/') < 3) directories_.push_back(paths_.back());
    return Walk::kGoOn;
  };
  walk_tree(AT_FDCWD, (twin_.root.empty() ? mounted_ : twin_).root.c_str(), visit);
  for (auto* list : {&paths_, &files_, &directories_}) std::ranges::sort(*list);
}

void Churn::add_name() {
  const std::string path = new_path(), file = one_of(files_), target = fmt::format("nowhere-{}", steps_);
  const size_t slot = below(kOpenMax);
  const uint32_t kind = below(20);
  if (kind < 11) {
    if (open(slot, path, O_CREAT)) write(slot);
  } else if (kind < 15) {
    call("mkdir " + path, [&](Side& side) { return ::mkdir(side.at(path).c_str(), 0755); });
  } else if (kind < 18) {
    call(fmt::format("link {} {}", file, path),
         [&](Side& side) { return ::link(side.at(file).c_str(), side.at(path).c_str()); });
  } else if (kind < 19) {
    call("symlink " + path, [&](Side& side) { return ::symlink(target.c_str(), side.at(path).c_str()); });
  } else {
    call("mknod " + path, [&](Side& side) { return ::mknod(side.at(path).c_str(), S_IFSOCK | 0644, 0); });
  }
}

void Churn::change_name() {
  const std::string path = one_of(paths_);
  switch (below(7)) {
    case 0:
    case 1:
    case 2: return rename(path, new_path(), 0);
    case 3: return rename(path, one_of(paths_), 0);
    case 4:
    case 5: return rename(path, one_of(paths_), RENAME_EXCHANGE);
    default: return remove_tree(path);
  }
}

void Churn::change_attributes() {
  const std::string path = below(10) == 0 ? "." : one_of(paths_);
  const uint32_t number = below(01000);
  const bool is_large = below(3) == 0;
  const char* const name = is_large ? "user.large" : "user.small";
  const std::string_view value = some_bytes(is_large ? 2'500 + number : number % 20);
  const std::array<timespec, 2> times{{{1, 0}, {number, number}}};
  const auto change = [&](const char* verb, const std::function<int(const char*)>& act) {
    call(fmt::format("{} {}", verb, path), [&](Side& side) { return act(side.at(path).c_str()); });
  };
  switch (below(8)) {
    case 0:
    case 1: return change("chmod", [&](auto at) { return ::chmod(at, number); });
    case 2: return change("chown", [&](auto at) { return ::lchown(at, number % 5, number % 7); });
    case 3: return change("utimes", [&](auto at) { return ::utimensat(AT_FDCWD, at, times.data(), 0); });
    case 4: return change("removexattr", [&](auto at) { return ::lremovexattr(at, name); });
    default: return change("setxattr", [&](auto at) { return ::lsetxattr(at, name, value.data(), value.size(), 0); });
  }
}

void Churn::change_data(size_t slot) {
  const off_t offset = some_offset(slot), length = 1 + below(2 * kChurnWriteMax);
  const auto change = [&](const char* verb, const std::function<ssize_t(int)>& act) {
    call(fmt::format("{} #{} {} {}", verb, slot, offset, length),
         [&](Side& side) { return act(side.files[slot].get()); });
  };
  const auto allocate = [&](const char* verb, int mode) {
    change(verb, [&](int fd) { return ::fallocate(fd, mode, offset, length); });
  };
  const auto copy_head = [&](int fd) -> ssize_t {
    off_t from = 0, to = offset;
    if ((::fcntl(fd, F_GETFL) & O_APPEND) != 0) return 0;
    ::lseek(fd, 0, SEEK_END);  // the kernel copies only up to the size that it has last seen
    return ::copy_file_range(fd, &from, fd, &to, static_cast<size_t>(std::min(offset, length / 10)), 0);
  };
  switch (below(16)) {
    case 0:
    case 1:
    case 2: return change("truncate", [&](int fd) { return ::ftruncate(fd, offset); });
    case 3:
    case 4: return allocate("punch", FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE);
    case 5: return allocate("allocate", 0);
    case 6: return change("copy", copy_head);
    case 7: return change("fsync", ::fsync);
    default: return write(slot);
  }
}

bool Churn::open(size_t slot, const std::string& path, int flags) {
  close(slot);
  return call(fmt::format("open #{} {} {:#o}", slot, path, flags), [&](Side& side) {
    side.files[slot].reset(::open(side.at(path).c_str(), flags | O_RDWR | O_NOFOLLOW | O_CLOEXEC, 0644));
    return side.files[slot] ? 0 : -1;
  });
}

void Churn::close(size_t slot) {
  if (!mounted_.files[slot]) return;
  call(fmt::format("close #{}", slot), [slot](Side& side) { return ::close(side.files[slot].release()); });
}

// The kernel ends a request behind a first page that is written in part (fuse_fill_write_pages), so this does too.
void Churn::write(size_t slot) {
  const int fd = descriptor(slot);
  off_t offset = (::fcntl(fd, F_GETFL) & O_APPEND) != 0 ? ::lseek(fd, 0, SEEK_END) : some_offset(slot);
  const std::string_view data = some_bytes(1 + below(below(4) == 0 ? kChurnWriteMax : 20'000));
  const size_t head = std::min(data.size(), static_cast<size_t>(-offset & (::getpagesize() - 1)));
  for (const std::string_view part : {data.substr(0, head), data.substr(head)}) {
    if (part.empty()) continue;
    call(fmt::format("write #{} {} {}", slot, offset, part.size()),
         [&](Side& side) { return ::pwrite(side.files[slot].get(), part.data(), part.size(), offset); });
    offset += std::ssize(part);
  }
}

void Churn::rename(const std::string& from, const std::string& to, unsigned flags) {
  call(fmt::format("{} {} {}", flags == 0 ? "rename" : "exchange", from, to), [&](Side& side) {
    // As mv(1) does. Another mount may have moved a directory that is in use here (docs/limits.md).
    for (const std::string& path : {from, to}) std::ignore = ::access(side.at(path).c_str(), F_OK);
    return ::renameat2(AT_FDCWD, side.at(from).c_str(), AT_FDCWD, side.at(to).c_str(), flags);
  });
}

void Churn::remove_tree(const std::string& path) {
  std::vector<std::string> doomed;
  std::copy_if(paths_.rbegin(), paths_.rend(), std::back_inserter(doomed),
               [&](const std::string& each) { return each == path || each.starts_with(path + "/"); });
  doomed.resize(std::min(doomed.size(), kChurnNamesMax / 5));
  for (const std::string& each : doomed)
    call("remove " + each, [&](Side& side) { return std::remove(side.at(each).c_str()); });
}

bool Churn::call(const std::string& what, const std::function<ssize_t(Side&)>& act) {
  const ssize_t result = act(mounted_);
  const int error = errno;
  const std::string outcome = outcome_of_call(result);
  const std::string expected = twin_.root.empty() ? "" : outcome_of_call(act(twin_));
  note(fmt::format("mount {}: {} = {}", mount_, what, outcome));
  const bool is_right = twin_.root.empty() ? result >= 0 || is_ordinary_refusal(error) : outcome == expected;
  EXPECT_TRUE(is_right || is_excused()) << mounted_.root << ": " << what << " = " << outcome << "; twin: " << expected;
  if (result >= 0) after_call();
  return result >= 0;
}

std::string Churn::one_of(const std::vector<std::string>& paths) {
  return paths.empty() ? new_path() : paths[below(paths.size())];
}

// The names are few, so they return.
std::string Churn::new_path() {
  const std::string directory = one_of(directories_);
  return fmt::format("{}/n{}", directory, below(12));
}

off_t Churn::some_offset(size_t slot) {
  constexpr off_t kNear = 256 << 10, kFar = 16 << 20;
  const bool is_far = below(::lseek(descriptor(slot), 0, SEEK_END) > kFar / 2 ? 2 : 10) == 0;
  const off_t border = is_far ? kFar : kNear * std::array{0, 0, 0, 0, 0, 1, 1, 1, 2}[below(9)];
  return below(5) == 0 ? border : std::abs(border - 15'000 + below(20'000));
}

std::string_view Churn::some_bytes(size_t size) { return std::string_view(noise_).substr(below(kChurnWriteMax), size); }

void churn(const std::filesystem::path& root, uint64_t seed, size_t steps) {
  Churn work({root}, seed);
  work.run(steps);
  work.close_files();
}

}  // namespace voldfs::test
