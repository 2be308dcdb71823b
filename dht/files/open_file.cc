#include "dht/files/open_file.h"

#include <fcntl.h>

#include <utility>

#include "dht/files/lock_waits.h"

namespace voldfs::dht {
namespace {

constexpr int kOnce = O_CREAT | O_EXCL | O_TRUNC;  // flags that act when a file is opened first

}  // namespace

OpenFile::OpenFile(Volume::Impl& volume, const NodePtr& node, uint16_t brick, const wire::EntryBody& entry,
                   const Grant& grant, uint32_t flags, const Caller& opener, unique_fd descriptor)
    : volume_(volume),
      node_(node),
      brick_(brick),
      flags_(flags & ~static_cast<uint32_t>(kOnce)),
      handed_out_(descriptor.valid()),
      descriptor_(std::move(descriptor)),
      opener_([&] {
        Caller who = opener;
        who.interrupted = nullptr;  // lives no longer than the request that opens
        who.takes_descriptor = handed_out_;
        return who;
      }()),
      attr_at_open_(entry.attr),
      grant_at_open_(grant),
      number_(entry.open),
      losses_heard_(node->durability()->losses()),
      durability_(node->durability()) {}

OpenFilePtr OpenFile::make(Volume::Impl& volume, const NodePtr& node, uint16_t brick, const wire::EntryBody& entry,
                           const Grant& grant, uint32_t flags, const Caller& opener, unique_fd descriptor) {
  OpenFilePtr file(new OpenFile(volume, node, brick, entry, grant, flags, opener, std::move(descriptor)));
  volume.hold(file);
  return file;
}

OpenFile::~OpenFile() {
  close();
  node_->end_open(std::move(durability_));
}

void OpenFile::close() {
  if (!closed_.exchange(true)) volume_.drop(this);
}

Result<void> OpenFile::take_loss() {
  const uint32_t losses = durability_->losses();
  if (losses_heard_.exchange(losses) != losses) return fail(EIO);
  return {};
}

void OpenFile::renew() {
  losses_heard_.store(durability_->losses());
  sync_failed_ = false;
  lock_lost_ = false;
}

Result<void> OpenFile::reopen(const Caller& caller) {
  Caller who = opener_;
  who.pid = caller.pid;
  who.interrupted = caller.interrupted, who.only_if_killed = caller.only_if_killed;
  who.only_if_up = caller.only_if_up, who.patience_ms = caller.patience_ms;
  wire::OpenBody body{};
  body.object = volume_.object_ref(node_);
  body.flags = flags_;
  body.open = number();
  wire::Request request(wire::Op::kOpen, body);
  request.header().flags |= wire::kRequestFlagReclaim;
  const auto reply = volume_.call(brick_, std::move(request), who);
  if (!reply) return fail(reply.error());
  const auto entry = reply->body<wire::EntryBody>();
  if (!entry) return fail(entry.error());
  durability_->note(reply->header.verifier, false);
  number_.store(entry->open, std::memory_order_relaxed);
  return {};
}

// A file that does not come back (removed behind our back, or its handle changed with a copied brick) is opened
// again when it is used, and that error is the user's.
bool OpenFile::reclaim(uint16_t ordinal, bool lost) {
  if (ordinal != brick_ || closed_) return true;
  if (const auto open = reopen(opener_); !open && open.error().code == EHOSTDOWN) return false;
  return lock_waits(volume_).reclaim(*this, lost);
}

}  // namespace voldfs::dht
