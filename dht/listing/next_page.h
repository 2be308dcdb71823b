#pragma once

#include <atomic>
#include <future>
#include <memory>
#include <optional>
#include <span>

#include "dht/names/namespace.h"
#include "dht/util/dirent_view.h"

namespace voldfs::dht {

// A page of a listing with attributes that is fetched in the background, while the kernel and the application are busy
// with the page before it.
//
// The kernel takes what a read brings for newer than all that happened before the read. So the page is used only if the
// brick would say the same now, by the rules of look_ahead.h. One thread at a time; may outlive the volume.
class NextPage {
 public:
  NextPage(const Namespace& ns, NodePtr dir, uint16_t ordinal, const wire::ReaddirBody& ask);

  // Once. Empty: another page is wanted, or this one is late, or may be out of date; the brick has to be asked.
  std::optional<wire::Reply> take(uint16_t ordinal, uint64_t position);
  uint32_t size_max() const { return ask_.size_max; }  // bytes

  // Whether nothing can have changed the files of a page unnoticed: its grant holds, and this mount knows none of them.
  static bool are_untouched(const Namespace& ns, std::span<const DirentView> entries, const Grant& grant);

 private:
  // Shared with the thread that fetches.
  struct Fetch {
    std::atomic<bool> is_claimed = false;  // by that thread, or by take(), which has come first
    std::promise<Result<wire::Reply>> reply;
  };
  // As long as the brick is waited for. This wait heeds no signal; that for the reader's own request does.
  static constexpr std::chrono::milliseconds kPatience{200};

  bool is_current(const wire::Reply& reply) const;

  const Namespace& ns_;
  const NodePtr dir_;
  const uint16_t ordinal_;
  const wire::ReaddirBody ask_;
  const OwnChangeWatch own_changes_{ns_.nodes, *dir_};
  const std::shared_ptr<Fetch> fetch_ = std::make_shared<Fetch>();
  std::future<Result<wire::Reply>> reply_ = fetch_->reply.get_future();
};

}  // namespace voldfs::dht
