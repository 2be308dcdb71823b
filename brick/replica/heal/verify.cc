#include "brick/replica/heal/verify.h"

#include <linux/ioprio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <deque>
#include <system_error>

#include "brick/replica/heal/extents.h"
#include "brick/replica/heal/heal_channel.h"
#include "brick/replica/heal/heal_options.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/heal/probe.h"
#include "brick/replica/heal/timed_freeze.h"
#include "brick/replica/log/limits.h"

namespace voldfs::replica {
namespace {

// Gives the thread the lowest best-effort priority, where the kernel allows it. The idle class could starve while
// updates are frozen.
class LowIoPriority {
 public:
  LowIoPriority() { ::syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, (IOPRIO_CLASS_BE << IOPRIO_CLASS_SHIFT) | 7); }
  ~LowIoPriority() { ::syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, before_); }
  LowIoPriority(const LowIoPriority&) = delete;
  LowIoPriority& operator=(const LowIoPriority&) = delete;

 private:
  const long before_ = ::syscall(SYS_ioprio_get, IOPRIO_WHO_PROCESS, 0);
};

// Compares the primary's inodes with their copies, in the order of their keys. An inode that only another replica has
// shows in the entries of its directory.
class TreeVerifier {
 public:
  TreeVerifier(Tree& tree, std::span<Link* const> links, HealHost& host, VerifyProgress& progress)
      : tree_(tree), host_(host), progress_(progress) {
    for (Link* link : links) channels_.emplace_back(*link, HealOptions().silence_ms);
  }

  Explained<std::vector<Difference>> run() {
    auto done = sweep().and_then([&] { return check_batch(); });
    for (HealChannel& channel : channels_) {
      if (done) done = channel.send(HealMessage::kFinish, {});
      if (done) done = channel.receive_reply().map([](auto) {});
    }
    if (done) return named_differences();
    std::string failure = "The verification cannot go on: " + std::generic_category().message(done.error().code) + ".";
    for (const HealChannel& channel : channels_) {
      if (!channel.failure().empty()) failure = channel.failure();
    }
    for (HealChannel& channel : channels_) channel.abort(failure);
    return explain(failure);
  }

 private:
  struct Mismatch {
    Probe probe;
    std::vector<int> copies;
  };

  Result<void> sweep() {
    const InodeKey limit = tree_.next_key();
    for (InodeKey next = store::kRootKey;;) {
      const auto keys = tree_.keys_from(next, kSweepKeys);
      if (!keys) return fail(keys.error());
      if (keys->empty()) return {};
      for (const InodeKey& key : *keys) {
        if (key >= limit || found_.size() >= kDifferencesMax) return {};
        if (auto added = add_inode(key); !added) return added;
      }
      next = key_after(keys->back());
    }
  }

  Result<void> add_inode(const InodeKey& key) {
    const auto inode = open_linked(tree_, key);
    if (!inode && inode.error().code == ESTALE) return {};
    if (!inode && !is_media_error(inode.error())) return fail(inode.error());
    ++progress_.inodes;
    if (auto added = add({Item::Kind::kAttributes, key}, 0); !added || !inode) return added;
    struct stat status {};
    if (::fstat(inode->fd.get(), &status) != 0) return fail_errno();
    const auto size = static_cast<uint64_t>(status.st_size);
    if (S_ISREG(status.st_mode)) return add_data(key, inode->fd.get(), size);
    // An entry costs about as much as this many times its size in data.
    constexpr uint64_t kEntryWeight = 16;
    const uint64_t parts = S_ISDIR(status.st_mode) ? 1 + size * kEntryWeight / kProbeBatchBytes : 0;
    for (uint64_t part = 0; part < parts; ++part) {
      if (auto added = add({Item::Kind::kEntry, key, part, parts}, size * kEntryWeight); !added) return added;
    }
    return {};
  }

  Result<void> add_data(const InodeKey& key, int file, uint64_t size) {
    for (uint64_t begin = 0; begin < size && found_.size() < kDifferencesMax;) {
      // A hole of any length goes with the data after it. An error shows again in the digest.
      const uint64_t data = std::min(size, next_data(file, begin).value_or(begin));
      const uint64_t end = std::min(size, data + kProbeBytes);
      if (auto added = add({Item::Kind::kData, key, begin, end}, end - data); !added) return added;
      progress_.bytes += end - data;
      begin = end;
    }
    return {};
  }

  Result<void> add(const Probe& probe, uint64_t bytes) {
    batch_.push_back(probe);
    batch_bytes_ += bytes;
    return batch_.size() == kProbesMax || batch_bytes_ >= kProbeBatchBytes ? check_batch() : Result<void>();
  }

  // The replicas are at different positions, so a mismatch counts only if it stays while updates are frozen. A second
  // look beforehand spares most freezes.
  Result<void> check_batch() {
    batch_bytes_ = 0;
    for (int look = 0; look < 2 && !batch_.empty(); ++look) {
      const auto mismatches = compare();
      if (!mismatches) return fail(mismatches.error());
      batch_.clear();
      for (const Mismatch& mismatch : *mismatches) batch_.push_back(mismatch.probe);
    }
    for (int tries = 0; !batch_.empty(); ++tries) {
      if (tries == kRecheckTriesMax) return fail(ETIMEDOUT);
      const TimedFreeze freeze(host_, kRecheckFreezeMs);
      if (!freeze.position() || !host_.await_applied()) return fail(ECANCELED);
      const auto mismatches = compare();
      if (!mismatches) return fail(mismatches.error());
      if (!freeze.holds() && !mismatches->empty()) continue;
      found_.insert(found_.end(), mismatches->begin(), mismatches->end());
      batch_.clear();
    }
    return {};
  }

  // The batch's digests, of the primary and then of each link.
  Result<std::vector<std::vector<uint64_t>>> gather_digests() {
    const VarintWriter request = encode_probes(batch_);
    for (HealChannel& channel : channels_) {
      if (const auto sent = channel.send(HealMessage::kProbes, request.bytes()); !sent) return fail(sent.error());
    }
    const auto ours = digest_probes(tree_, batch_);
    if (!ours) return fail(ours.error());
    std::vector<std::vector<uint64_t>> digests{*ours};
    for (HealChannel& channel : channels_) {
      const auto reply = channel.receive_reply();
      if (!reply) return fail(reply.error());
      VarintReader reader(*reply);
      for (uint64_t& digest : digests.emplace_back(batch_.size())) digest = reader.number();
      if (!reader.is_complete()) return channel.reject_message();
    }
    return digests;
  }

  Result<std::vector<Mismatch>> compare() {
    const auto digests = gather_digests();
    if (!digests) return fail(digests.error());
    std::vector<Mismatch> mismatches;
    for (size_t i = 0; i < batch_.size(); ++i) {
      std::vector<int> copies;
      for (const std::vector<uint64_t>& replica : *digests) {
        // Copies that cannot be read must not outvote one that can.
        const auto first_equal = std::ranges::find_if(*digests, [&](const std::vector<uint64_t>& other) {
          return &other == &replica || (other[i] == replica[i] && other[i] != kDigestOfUnreadable);
        });
        copies.push_back(static_cast<int>(first_equal - digests->begin()));
      }
      if (std::ranges::max(copies) > 0) mismatches.push_back({batch_[i], std::move(copies)});
    }
    if (mismatches.empty()) return mismatches;
    // Their mtimes and the sessions' leases are each replica's own.
    const auto mapped = mapped_files(tree_);
    if (!mapped) return fail(mapped.error());
    std::erase_if(mismatches, [&](const Mismatch& mismatch) { return mapped->contains(mismatch.probe.inode); });
    return mismatches;
  }

  std::vector<Difference> named_differences() const {
    std::vector<Difference> differences;
    std::vector<InodeKey> keys;
    for (const auto& [probe, copies] : found_) {
      if (keys.empty() || keys.back() != probe.inode || differences.back().copies != copies) {
        keys.push_back(probe.inode);
        differences.push_back({{}, "attributes", {}, copies});
      }
      Difference& difference = differences.back();
      Item& item = difference.items.emplace_back(Item{probe.kind, probe.inode});
      if (probe.kind == Item::Kind::kEntry) difference.what = "entries";
      if (probe.kind != Item::Kind::kData) continue;
      difference.what = "data";
      item.begin = probe.begin;
      item.end = probe.end;
    }
    std::vector<std::string> paths = paths_of(tree_, keys);
    for (size_t i = 0; i < paths.size(); ++i) differences[i].path = std::move(paths[i]);
    return differences;
  }

  Tree& tree_;
  HealHost& host_;
  VerifyProgress& progress_;
  std::deque<HealChannel> channels_;
  std::vector<Probe> batch_;
  uint64_t batch_bytes_ = 0;
  std::vector<Mismatch> found_;
};

Result<void> answer_probes(Tree& tree, HealChannel& channel) {
  for (;;) {
    const auto request = channel.receive();
    if (!request) return fail(request.error());
    if (request->type == HealMessage::kFinish) return channel.send(HealMessage::kReply, {});
    const auto probes = decode_probes(request->payload);
    if (request->type != HealMessage::kProbes || !probes) return channel.reject_message();
    const auto digests = digest_probes(tree, *probes);
    if (!digests) return channel.abort("read the brick", digests.error());
    VarintWriter reply;
    for (const uint64_t digest : *digests) reply.number(digest);
    if (auto sent = channel.send(HealMessage::kReply, reply.bytes()); !sent) return sent;
  }
}

}  // namespace

Explained<std::vector<Difference>> verify(Tree& tree, std::span<Link* const> links, HealHost& host,
                                          VerifyProgress& progress) {
  const LowIoPriority priority;
  return TreeVerifier(tree, links, host, progress).run();
}

Explained<void> be_verified(Tree& tree, Link& link) {
  const LowIoPriority priority;
  HealChannel channel(link, HealOptions().silence_ms);
  return answer_probes(tree, channel) ? Explained<void>() : explain(channel.failure());
}

}  // namespace voldfs::replica
