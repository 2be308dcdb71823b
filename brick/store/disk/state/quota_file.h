#pragma once

#include <map>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/wire/quota.h"

namespace voldfs::store {

inline constexpr const char* kQuotaFileName = "quotas";

// `.voldfs/quotas`, which carries the brick's figures into its next life (disk-format.md). One thread.
class QuotaFile {
 public:
  struct Content {
    uint64_t generation = 0;
    int64_t counted_at_s = 0;  // the end of the last recount
    bool is_exact = false;     // it was written at an orderly stop, and is whole
    std::vector<wire::QuotaRow> rows{};
    std::map<uint32_t, uint32_t> outers{};  // the quota that each nested one lies in
  };

  explicit QuotaFile(int dot) : dot_(dot) {}

  Result<Content> read();
  // Overwrites only the pages that have changed, and does not sync. After a failure the file is not exact.
  Result<void> write(const Content& content);

 private:
  Result<void> write_changes(const std::string& image);

  const int dot_;
  std::string image_;  // what the file is known to hold
};

}  // namespace voldfs::store
