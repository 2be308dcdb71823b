#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>

#include "brick/base/mutex.h"
#include "brick/wire/read_grant.h"
#include "dht/files/open_file.h"

namespace voldfs::client {
class CopyClient;
}

namespace voldfs::dht {

// Reads files from the secondary on this host, under a read grant of the primary (docs/design/local-reads.md). Any
// thread; mutex_ comes before that of OwnWrites.
class LocalReads {
 public:
  LocalReads(Topology& topology, Rpc& rpc, const Grants& grants);

  // Empty: the primary has to be asked. An error is the primary's. REQUIRES: the file's gathered writes are flushed.
  std::optional<Result<size_t>> read(const OpenFilePtr& file, uint64_t offset, std::span<std::byte> into,
                                     const Caller& caller);
  // The open has ended.
  void drop(const OpenFile& file);

  // Tests, whose replicas all share a host, replace it before the first read.
  std::function<bool(const ReplicaEntry&)> is_on_this_host;

 private:
  using Copy = std::shared_ptr<client::CopyClient>;
  using Copies = std::map<std::string, Copy>;  // of one brick on this host, by endpoint
  struct Permit {
    Grant grant;
    wire::CopyVersion version{};
    Copy copy;           // null: there is no permit
    uint64_t since = 0;  // OwnWrites::now()

    // Whether none of this mount's writes can have changed what the read returns.
    bool covers(const OpenFile& file, const OwnWrites::Range& read) const;
  };
  struct Reader {
    Permit permit;
    uint32_t remote_reads = 0;  // since its last permit
    int64_t rests_until_ms = 0;
  };

  Copy secondary_here(SubvolumeId brick);
  // The open's permit for this read. One without a copy: it is time to ask for one. Empty: it is not.
  std::optional<Permit> find_permit(const OpenFile& file, const OwnWrites::Range& read);
  Result<Permit> ask_for_permit(const OpenFilePtr& file, uint64_t offset, const Caller& caller);
  bool holds(const Permit& permit) const;
  void update(const OpenFile& file, Permit permit);

  Topology& topology_;
  Rpc& rpc_;
  const Grants& grants_;

  Mutex<LockLevel::kUnordered> mutex_;
  std::unordered_map<uint64_t, Reader> readers_ GUARDED_BY(mutex_);  // by OpenFile::id()
  std::map<SubvolumeId, Copies> copies_ GUARDED_BY(mutex_);          // by the map of this version:
  uint64_t map_version_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::dht
