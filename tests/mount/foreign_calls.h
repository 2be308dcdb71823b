#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <random>
#include <string>
#include <vector>

namespace voldfs::test {

// An administrator who works in a brick's directory by mistake, at random. The new names begin with "foreign", and new
// inodes get them only outside of the directory `busy`. One thread.
class ForeignCalls {
 public:
  ForeignCalls(std::filesystem::path brick, uint64_t seed) : brick_(std::move(brick)), random_(seed) {}

  // One call, on one path or on all below it. It is printed.
  void make();
  // As `cp -al` to a place beside the brick's files, the removal of that backup, and restorecon(8).
  void make_harmless();

  bool has_hit_own_files() const { return has_hit_own_files_; }  // those of .voldfs

 private:
  enum class Call : uint8_t;

  std::filesystem::path pick(const std::filesystem::path& top, bool is_directory);
  std::filesystem::path new_name(const std::filesystem::path& dir);
  void change(Call call, const std::filesystem::path& path);
  void replace(const std::filesystem::path& path);

  const std::filesystem::path brick_;
  std::mt19937_64 random_;
  bool has_hit_own_files_ = false;
};

// What users can tell of each inode below `root`, by its path. Without voldfs's own files and attributes, and without
// the new names of ForeignCalls.
using TreeFacts = std::map<std::string, std::string>;
TreeFacts facts_of(const std::filesystem::path& root);

// `top` and all below it, sorted.
std::vector<std::filesystem::path> paths_below(const std::filesystem::path& top);

}  // namespace voldfs::test
