#pragma once

#include <memory>
#include <string>

#include "brick/wire/mirror.h"
#include "dht/mirror/control.h"

namespace voldfs::dht {

// A mirror's connections to its source. Nothing that the source says may be trusted. The functions block, and their
// errors are messages for the administrator. Any thread may call them.
class Source {
 public:
  static Explained<Source> connect(const SourceAddress& address);

  Volume& volume() const { return *volume_; }
  // Returns "the source HOSTS:/VOLUME", for a message.
  const std::string& name() const { return name_; }

  // Returns the snapshots that a mirror can use, which are those that are not broken.
  Explained<SnapshotList> list() const;
  // Returns SnapshotList::next. This is a small request, with which a mirror waits for a new snapshot.
  Explained<uint32_t> next_number() const;
  // Returns the shortest period of the source's schedule, or 0 if it has none.
  int64_t period_s() const;

  // Checks that the key is one with which a mirror may follow the source.
  Explained<void> check_key() const { return follow({}); }
  // Tells the source which snapshots it must not expire, and how the mirror is doing.
  Explained<void> report(const wire::FollowReport& report, const std::string& error) const;

  // Returns the message for a brick that does not respond.
  std::string describe_outage(SubvolumeId brick) const;
  // Returns the message for a source of which newest_to_mirror() finds nothing.
  std::string describe_no_snapshot() const;

 private:
  Source(std::unique_ptr<Volume> volume, const SourceAddress& address);
  Explained<void> follow(std::span<const std::byte> data) const;

  std::unique_ptr<Volume> volume_;
  std::string name_, volume_name_;
};

// Returns the snapshot that a mirror is to copy next, or null. The undo snapshot of a restore does not count, because
// it is often deleted at once.
const Snapshot* newest_to_mirror(const SnapshotList& list);

}  // namespace voldfs::dht
