#pragma once

#include <optional>
#include <string>

#include "dht/mirror/data_copy.h"
#include "dht/mirror/link_table.h"
#include "dht/restore/snapshot_walk.h"

namespace voldfs::dht {

// Fails with kSourceFailed if the source has sent an object that no file system could have.
Result<void> check_object(const SnapshotObject& object);

// Creates an object of the same type as `object` under `name`. It has no data yet, and only root may access it.
Result<Entry> create_empty(const Transfer& transfer, const SnapshotObject& object, const NodePtr& dir,
                           const std::string& name);

// Gives `live` the attributes of `object`. `is_stale` is as for write_attributes().
Result<void> copy_attributes(const Transfer& transfer, const SnapshotObject& object, const Entry& live, bool is_stale);

// The hard links of a walk. A round that knows its changes has made all links before it copies any object.
struct WalkLinks {
  LinkTable table;
  // The mirror's own snapshot of the base, or null if the walk has no base.
  const SnapshotReader* own_base = nullptr;
};

// Makes one name of a mirror refer to an object that equals one of the goal, and that is not a directory.
class ObjectCopy final : public CopyTask {
 public:
  struct Subject {
    SnapshotObject source{};
    // The live directory in which the object has the name `source.name`.
    NodePtr dir{};
    // The same file in the base, if the live file is known to have equaled it.
    MaybeObject base{};
    // False if the name is known not to exist.
    bool may_exist = true;
    // The task's key, and how much of the file is complete.
    Cursor start{};
    // It is null unless the task is a part of a walk.
    WalkLinks* links = nullptr;
  };

  ObjectCopy(Transfer& transfer, std::string path, Subject subject)
      : CopyTask(std::move(path)), transfer_(transfer), subject_(std::move(subject)) {}

  Kind kind() const override { return Kind::kObject; }
  uint64_t bytes_left() const override;
  uint64_t next_bytes() const override;
  std::optional<Cursor> cursor() const override {
    return Cursor{subject_.start.key, data_ ? data_->offset() : subject_.start.offset};
  }
  Result<void> run(CopyTasks& added) override;

 private:
  // Returns the live object that has the name, after removing one that cannot be made equal to the source.
  Result<MaybeEntry> find_usable();
  Result<bool> is_usable(const Entry& live) const;
  Result<Entry> create();
  // Sets live_, and prepares data_ for a regular file. It marks the task as done if another name copies the object.
  Result<void> begin();
  Result<std::vector<wire::Range>> ranges_to_compare() const;
  Result<void> copy_data(uint64_t bytes);

  Transfer& transfer_;
  Subject subject_;
  MaybeEntry live_;
  // The open file that create() leaves for the first portion of the data.
  OpenFilePtr created_;
  std::optional<DataCopy> data_;
};

}  // namespace voldfs::dht
