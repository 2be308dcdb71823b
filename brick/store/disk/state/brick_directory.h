#pragma once

#include <atomic>
#include <cstdint>
#include <ctime>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/clock.h"
#include "brick/base/disk/pacer.h"
#include "brick/base/disk/write_protection.h"
#include "brick/base/mutex.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/state/identity.h"
#include "brick/store/disk/state/map_document.h"
#include "brick/store/disk/state/store_options.h"

namespace voldfs::store {

// A brick's directory, locked by this process, with the files that each replica has for itself: identity, secrets and
// map. A replica keeps it in every role, while only a primary has a Store. Any thread.
class BrickDirectory {
 public:
  // Refuses what is no brick (Store::init() makes one), a brick that another process has, and a copy of a replica.
  static Explained<std::shared_ptr<BrickDirectory>> open(const StoreOptions& options);

  const std::string& path() const { return options_.path; }
  int64_t opened_at() const { return opened_at_; }  // seconds since 1970
  uint64_t uptime_s() const { return static_cast<uint64_t>(boottime_ms() - opened_ms_) / 1000; }
  int root() const { return root_.get(); }  // O_RDONLY
  int dot() const { return dot_.get(); }    // of .voldfs
  const Identity& identity() const { return identity_; }
  Pacer& pacer() { return pacer_; }
  bool is_replica() const { return !identity_.replica.is_none(); }
  // Writes brick.json. REQUIRES: no other thread uses the directory yet
  Result<void> set_identity(const Identity& identity);
  const std::vector<uint8_t>& secret() const { return secret_; }  // as it was at the start
  const std::vector<uint8_t>& handle_key() const { return handle_key_; }

  std::string map() const;  // the newest map document
  MapDocument map_document() const;
  uint64_t map_version() const;
  bool is_volume_started() const;
  // From 1, and grows with each map that is taken. The version need not: a restored volume counts anew.
  uint64_t maps_taken() const { return maps_taken_.load(); }
  std::map<std::string, std::string> map_options() const;
  MapDocument::Moves moves() const;
  uint16_t ordinal_of(const Id& brick) const;  // 0: not in the map
  std::vector<ReplicaEntry> replicas() const;  // of this brick; empty: the map does not replicate it
  // Takes a map document if it is newer and of this volume (docs/design/placement.md). EINVAL, ESTALE. EOPNOTSUPP: it
  // gives replicas to this brick, which is none; that takes a restart.
  Result<void> put_map(std::string_view document);
  // What follows from the map, without a lock.
  bool has_moves() const { return has_moves_.load(); }
  bool has_snapshots() const { return has_snapshots_.load(); }  // they have been turned on, which is for good
  bool is_leaving() const { return is_leaving_.load(); }
  bool is_only_brick() const { return is_only_brick_.load(); }
  uint32_t min_free_percent() const { return min_free_percent_.load(); }
  bool clones_copies() const { return clones_copies_.load(); }  // The option brick.reflink-copies.
  WriteProtection::State write_protection() const {
    return protection_ ? protection_->state() : WriteProtection::State{};
  }

  // "The brick PATH ", followed by `sentence`.
  std::string complaint(const std::string& sentence) const;
  // The same for a failure, which ends with the error's text.
  std::string complaint(const std::string& failure, Error error) const;

 private:
  explicit BrickDirectory(StoreOptions options) : options_(std::move(options)) {}

  Explained<void> take_lock();
  Explained<void> load_identity();
  Explained<void> load_secrets();
  Explained<void> load_map();
  Result<void> lock_out_older_programs(const MapDocument& next);
  void heed_options();
  void apply_write_protection(const MapDocument& map);

  const StoreOptions options_;
  const int64_t opened_at_ = ::time(nullptr), opened_ms_ = boottime_ms();
  unique_fd root_, dot_, lock_;
  std::optional<WriteProtection> protection_;  // after lock_, so that a brick without a lock has no protection either
  Identity identity_;
  Pacer pacer_;
  std::vector<uint8_t> secret_, handle_key_;

  // A new map is on the disk before anybody hears of it, which may take seconds: put_map() alone waits for that.
  // put_mutex_ is taken before map_mutex_ and the locks of the disk and of WriteProtection.
  Mutex<LockLevel::kUnordered> put_mutex_;
  // No other lock is taken while it is held.
  mutable Mutex<LockLevel::kUnordered> map_mutex_;
  // Reading requires put_mutex_ or map_mutex_, and writing requires both. GUARDED_BY cannot express that.
  MapDocument map_;
  std::atomic<uint64_t> maps_taken_{1};
  std::atomic<uint32_t> min_free_percent_{1};
  std::atomic<bool> clones_copies_{false};
  std::atomic<bool> has_moves_{false}, has_snapshots_{false}, is_leaving_{false}, is_only_brick_{false};
};

}  // namespace voldfs::store
