#pragma once

#include "dht/route/rpc.h"
#include "dht/util/by_id.h"
#include "dht/util/dirent_view.h"
#include "dht/util/retry.h"

namespace voldfs::dht {

// Reads a whole listing of one brick, a page at a time: with Item DirentView the entries of the directory `start`, and
// with Id the ids of all directories above `start`, in ascending order. It changes no access time. One thread.
template <class Item>
class Pager {
 public:
  // `flags`: wire::kReaddir*.
  Pager(Rpc& rpc, SubvolumeId brick, const Caller& caller, const wire::DirRef& start, uint32_t flags = 0,
        uint32_t page_bytes = kPageBytes)
      : rpc_(rpc), brick_(brick), caller_(caller), next_{start, 0, page_bytes, flags | wire::kReaddirKeepAtime} {}

  // False after the last page, or an error. Then ask status().
  bool next() { return !is_last_ && status_ && (status_ = fetch()); }
  std::span<const Item> page() const { return page_; }
  bool is_last() const { return is_last_; }
  // EPROTO: the brick does not move on. A directory that the brick does not have counts as empty.
  Result<void> status() const {
    return kListsEntries && !status_ && is_gone(status_.error()) ? Result<void>() : status_;
  }

 private:
  static constexpr uint32_t kPageBytes = 128U << 10;
  static constexpr bool kListsEntries = std::is_same_v<Item, DirentView>;

  Result<void> fetch() {
    reply_ = rpc_.call(
        brick_, kListsEntries ? wire::Request(wire::Op::kReaddir, next_) : wire::Request(wire::Op::kDirList, next_.dir),
        caller_);
    if (!reply_) return fail(reply_.error());
    if constexpr (kListsEntries) {
      const auto head = reply_->template body<wire::ReaddirReply>();
      auto entries = head ? parse_dirents(reply_->data, head->count) : fail(head.error());
      if (!entries) return fail(entries.error());
      page_ = std::move(*entries);
      is_last_ = head->end != 0;
      if (!is_last_ && std::exchange(next_.position, head->position) == head->position) return fail(EPROTO);
    } else {
      auto ids = wire::parse_array<Id>(reply_->data);
      if (!ids) return fail(ids.error());
      page_ = std::move(*ids);
      is_last_ = page_.empty();
      if (!is_last_ && std::exchange(next_.dir.id, page_.back()) >= page_.back()) return fail(EPROTO);
    }
    return {};
  }

  Rpc& rpc_;
  const SubvolumeId brick_;
  const Caller caller_;
  wire::ReaddirBody next_;
  Result<wire::Reply> reply_;  // holds the names of page_
  std::vector<Item> page_;
  Result<void> status_;
  bool is_last_ = false;
};

}  // namespace voldfs::dht
