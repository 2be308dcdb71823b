#include "brick/store/entry/txn_log.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <memory>

#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/listing.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/tables/store.h"
#include "brick/wire/status.h"

namespace voldfs::store {
namespace {

constexpr std::string_view kStubSuffix = ".stub";

// T.stub is a link of T until the commit puts it in place; an exchange leaves there what it replaced.
Result<bool> has_prepared_stub(int dir, const Id& txn) {
  struct stat record, stub;
  if (fstatat(dir, txn.hex().c_str(), &record, AT_SYMLINK_NOFOLLOW) != 0 ||
      fstatat(dir, stub_name(txn).c_str(), &stub, AT_SYMLINK_NOFOLLOW) != 0)
    return errno == ENOENT ? Result<bool>(false) : fail_errno();
  return record.st_ino == stub.st_ino;
}

// A stub that is not of a record, whole or not. What an exchange has left there has an id.
bool is_unprepared(int dir, const std::string& stub) {
  struct stat stat;
  if (fstatat(dir, stub.c_str(), &stat, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(stat.st_mode)) return false;
  const auto id = get_id_at(dir, stub.c_str());
  return !id && id.error().code == ENODATA;
}

Result<TxnValue> read_value(int dir, const std::string& name) {
  std::array<std::byte, kRecordMax> value;
  auto size = get_xattr_at(dir, name.c_str(), kXattrTxn, value);
  if (!size && size.error().code == ENOENT) return fail(wire::kTxnUnknown);
  if (!size) return fail(size.error().code == ENODATA ? Error(EIO) : size.error());
  return decode_txn(std::span(value).first(*size));
}

Result<TxnValue> with_state(int dir, TxnValue txn) {
  if (txn.record.state == wire::TxnState::kAborted) return txn;
  const auto prepared = has_prepared_stub(dir, txn.record.txn);
  if (!prepared) return fail(prepared.error());
  txn.record.state = *prepared ? wire::TxnState::kPrepared : wire::TxnState::kCommitted;
  return txn;
}

}  // namespace

std::string stub_name(const Id& txn) { return txn.hex() + std::string(kStubSuffix); }

Result<TxnValue> read_txn(const Store& store, const Id& txn) {
  auto value = read_value(store.txn(), txn.hex());
  if (!value) return value;
  return with_state(store.txn(), std::move(*value));
}

bool is_unsettled(const Store& store, const wire::EntryBody& entry) {
  if (entry.link.state != wire::LinkState::kPending) return false;
  const auto txn = read_txn(store, entry.link.txn);
  return txn || txn.error().code != wire::kTxnUnknown;  // a record that cannot be read is still there
}

Result<void> record_prepared(const Store& store, const TxnValue& txn, const wire::Link& link) {
  RootScope scope;
  const std::string record = txn.record.txn.hex(), stub = stub_name(txn.record.txn);
  const auto make = [&] {
    constexpr int kFlags = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW;
    return disk().openat(store.txn(), stub.c_str(), kFlags, mode_t{kStubMode});
  };
  unique_fd fd(make());
  if (!fd && errno == EEXIST) {
    const auto is_recorded = exists_at(store.txn(), record.c_str());
    if (!is_recorded) return fail(is_recorded.error());
    if (*is_recorded || !is_unprepared(store.txn(), stub)) return fail(EEXIST);
    remove_leftover(store.txn(), stub.c_str());  // of an attempt that failed
    fd.reset(make());
  }
  if (!fd) return fail_errno();
  const auto prepare = [&]() -> Result<void> {
    TxnValue stored = txn;
    stored.record.state = wire::TxnState::kPrepared;
    if (auto set = set_xattr(fd.get(), kXattrLink, encode_link(link)); !set) return set;
    if (auto set = set_xattr(fd.get(), kXattrTxn, encode_txn(stored)); !set) return set;
    // The record last: one without a stub would say "committed".
    if (disk().linkat(store.txn(), stub.c_str(), store.txn(), record.c_str(), 0) != 0) return fail_errno();
    return {};
  };
  auto prepared = prepare();
  if (!prepared) remove_leftover(store.txn(), stub.c_str());
  return prepared;
}

Result<void> record_aborted(const Store& store, const Id& txn) {
  auto value = read_value(store.txn(), txn.hex());
  if (!value) return fail(value.error());
  value->record.state = wire::TxnState::kAborted;
  auto set = set_xattr_at(store.txn(), txn.hex().c_str(), kXattrTxn, encode_txn(*value));
  if (!set) return set;
  if (disk().unlinkat(store.txn(), stub_name(txn).c_str(), 0) != 0 && errno != ENOENT) return fail_errno();
  return {};
}

Result<void> remove_record(const Store& store, const Id& txn) {
  const std::string name = txn.hex();
  unique_fd fd(openat(store.txn(), name.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW));
  if (!fd && errno == ENOENT) return {};
  if (!fd) return fail_errno();
  auto value = read_xattr(fd.get(), kXattrLink);
  if (!value) return fail(value.error());
  auto link = decode_link(*value);
  if (!link) return fail(link.error());
  link->state = wire::LinkState::kCommitted;
  if (auto set = set_xattr(fd.get(), kXattrLink, encode_link(*link)); !set) return set;
  if (disk().unlinkat(store.txn(), name.c_str(), 0) != 0 && errno != ENOENT) return fail_errno();
  // Last, for without it the record would be damaged. What stays of a kill here is of no consequence.
  auto removed = remove_xattr(fd.get(), kXattrTxn);
  if (!removed && removed.error().code != ENODATA) return removed;
  return {};
}

Result<void> each_txn(const Store& store, const Id& after, const std::function<bool(const TxnValue&)>& visit) {
  auto names = names_in(store.txn());
  if (!names) return fail(names.error());
  for (const std::string& name : *names) {
    auto id = Id::parse(name);
    if (!id || *id <= after) continue;
    auto txn = read_txn(store, *id);
    if (!txn && txn.error().code == wire::kTxnUnknown) continue;  // finished meanwhile
    if (!txn) return fail(txn.error());
    if (!visit(*txn)) return {};
  }
  return {};
}

bool has_older_txn(const Store& store, uint32_t age_ms) {
  auto names = names_in(store.txn());
  if (!names) return false;
  const time_t oldest = time(nullptr) - age_ms / 1000 - 1;
  return std::any_of(names->begin(), names->end(), [&](const std::string& name) {
    struct stat stat;
    return Id::parse(name) && fstatat(store.txn(), name.c_str(), &stat, AT_SYMLINK_NOFOLLOW) == 0 &&
           stat.st_mtime <= oldest;
  });
}

Result<void> sweep_unprepared(int txn) {
  auto names = names_in(txn);
  if (!names) return fail(names.error());
  for (const std::string& name : *names) {
    if (!name.ends_with(kStubSuffix)) continue;
    const std::string record = name.substr(0, name.size() - kStubSuffix.size());
    auto value = read_value(txn, record);
    const bool unknown = !value && value.error().code == wire::kTxnUnknown;
    const bool aborted = value && value->record.state == wire::TxnState::kAborted;
    if (!(unknown || aborted) || !is_unprepared(txn, name)) continue;
    spdlog::info("txn_unprepared txn={}", record);
    if (disk().unlinkat(txn, name.c_str(), 0) != 0) return fail_errno();
  }
  return {};
}

}  // namespace voldfs::store
