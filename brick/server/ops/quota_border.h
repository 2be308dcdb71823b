#pragma once

#include <functional>
#include <string_view>

#include "brick/store/tables/directories.h"
#include "brick/store/tables/quota_ledger.h"
#include "brick/store/tables/store.h"
#include "brick/wire/ops.h"

namespace voldfs::server {

// Checks whether a rename or link may bring a file or directory into other quotas, and reserves its usage in those
// quotas until this object is destroyed.
//
// The check fails with EDQUOT if a file does not fit, or if a directory would enter a quota that is full. It fails with
// EXDEV if a directory would move between quotas on a volume without nested quotas. If the quotas or the usage cannot
// be determined, the operation is allowed, because the usage is transferred correctly in any case.
//
// Not thread-safe.
class QuotaBorder {
 public:
  explicit QuotaBorder(store::Store& store) : store_(store), ledger_(store.quotas()) {}

  // Call only one of these methods, and only once. The first may send requests to the bricks that store the old name
  // and the file.
  Result<void> admit_rename(const wire::TxnRecord& txn);
  Result<void> admit_rename(const store::Directory& from, std::string_view name, const store::Directory& to);
  Result<void> admit_link(const wire::LinkBody& link);

 private:
  using Quotas = std::vector<uint32_t>;  // Quota numbers, starting with the innermost.
  struct File {
    wire::QuotaUsage usage;
    Quotas quotas;  // The quotas that the file counts toward.
  };

  // The callback `file` describes the object that is moved. It must fail with EISDIR if that object is a directory.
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
