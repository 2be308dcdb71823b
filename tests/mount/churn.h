#pragma once

#include <sys/types.h>

#include <array>
#include <filesystem>
#include <functional>
#include <random>
#include <string>
#include <vector>

#include "brick/base/unique_fd.h"

namespace voldfs::test {

// Random changes of every kind to a tree of about 30 names. Data lies around the first borders of 256 KiB, and around
// 16 MiB. Some files stay open between the steps. Failures are gtest's. One thread at a time.
class Churn {
 public:
  // `roots`: the same directory on one or more mounts, which take turns. `twin`, if any, is an equal local directory.
  // It gets each call too, and must give the same result.
  Churn(std::vector<std::filesystem::path> roots, uint64_t seed, const std::filesystem::path& twin = {});

  void run(size_t steps);
  void close_files();
  void note(const std::string& line) { history_ += line + "\n"; }
  const std::string& history() const { return history_; }  // the calls and the notes

  // Called after each successful call. None is so large that the kernel splits it.
  std::function<void()> after_call = [] {};
  // Asked after a call with a wrong result.
  std::function<bool()> is_excused = [] { return false; };

 private:
  static constexpr size_t kOpenMax = 4;

  struct Side {
    std::string at(const std::string& path) const { return root + "/" + path; }

    std::string root{};
    std::array<unique_fd, kOpenMax> files{};
  };

  void step();
  void survey();
  void add_name();
  void change_name();
  void change_attributes();
  void change_data(size_t slot);
  bool open(size_t slot, const std::string& path, int flags);
  void close(size_t slot);
  void write(size_t slot);
  void rename(const std::string& from, const std::string& to, unsigned flags);
  void remove_tree(const std::string& path);
  // `act` returns what its system call has.
  bool call(const std::string& what, const std::function<ssize_t(Side&)>& act);

  uint32_t below(size_t limit) { return static_cast<uint32_t>(random_() % limit); }
  std::string one_of(const std::vector<std::string>& paths);
  std::string new_path();
  int descriptor(size_t slot) const { return (twin_.root.empty() ? mounted_ : twin_).files[slot].get(); }
  off_t some_offset(size_t slot);
  std::string_view some_bytes(size_t size);

  const std::vector<std::filesystem::path> roots_;
  std::mt19937_64 random_;
  std::string noise_, history_;
  Side mounted_, twin_;
  size_t mount_ = 0, steps_ = 0;
  std::vector<std::string> paths_, files_, directories_;  // at the last survey; a directory comes before its entries
};

// Makes so many random changes, and closes all files.
void churn(const std::filesystem::path& root, uint64_t seed, size_t steps);

}  // namespace voldfs::test
