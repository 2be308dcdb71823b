#pragma once

#include <string>
#include <vector>

// What a brick's file system lacks, though the brick serves. Any thread; the disk must not hang.
namespace voldfs::mgmt {

struct FileSystemAdvice {
  std::string lack;    // continues "Its file system", without a full stop
  std::string remedy;  // a sentence
};

// `directory` need not exist yet. False also if it cannot be told.
bool lacks_acls(const std::string& directory);
FileSystemAdvice advice_on_acls();

// What would be refused in a new brick, and this one has from an earlier release or a later `zfs set`.
std::vector<FileSystemAdvice> advise_on_dataset(const std::string& brick);

}  // namespace voldfs::mgmt
