#pragma once

#include <functional>
#include <string_view>

#include "brick/store/tables/directories.h"
#include "brick/store/tables/quota_ledger.h"
#include "brick/store/tables/store.h"
#include "brick/wire/ops.h"

namespace voldfs::server {

// Lets one rename or link into the quotas that it enters, and keeps its room there while this object lives.
//
// EDQUOT: a file does not fit, or a directory meets a full quota. EXDEV: a directory crosses a border of quotas that
// do not nest. What nobody can tell passes, because the usage follows what is moved in any case. One thread.
class QuotaBorder {
 public:
  explicit QuotaBorder(store::Store& store) : store_(store), ledger_(store.quotas()) {}

  // Call one of these, once. The first may ask the bricks of the old name and of the file.
  Result<void> admit_rename(const wire::TxnRecord& txn);
  Result<void> admit_rename(const store::Directory& from, std::string_view name, const store::Directory& to);
  Result<void> admit_link(const wire::LinkBody& link);

 private:
  using Quotas = std::vector<uint32_t>;  // the innermost first
  struct File {
    wire::QuotaUsage usage;
    Quotas quotas;  // that it counts for
  };

  // `file` fails with EISDIR for a directory.
  Result<void> admit_move(const wire::Place& from, const Id& to, const std::function<Result<File>()>& file);
  Result<Quotas> quotas_at(const wire::Place& place) const;
  Result<File> file_at(int fd) const;
  Result<File> file_at(const Id& brick, const wire::ObjectRef& ref) const;
  Result<wire::Reply> ask(const Id& brick, const wire::QuotaBody& body, std::span<const std::byte> data) const;

  store::Store& store_;
  store::QuotaLedger& ledger_;
  store::QuotaReservation room_;
};

}  // namespace voldfs::server
