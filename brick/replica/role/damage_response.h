#pragma once

#include <functional>

#include "brick/base/mutex.h"
#include "brick/replica/role/link_opener.h"
#include "brick/replica/role/membership.h"
#include "brick/replica/role/touch_response.h"
#include "brick/replica/role/verifier.h"
#include "brick/replica/tree/damage_sink.h"

namespace voldfs::replica {

// What a primary does when a request or a heal meets damage: it marks its copy, and hands over to a replica that can
// read the same thing (docs/design/damage.md). Any thread.
class DamageResponse final : public DamageSink {
 public:
  // `hand_over` ends the term as a kill would. `adopt`: as in Repairer::Hooks.
  DamageResponse(Term& term, Membership& membership, Verifier& verifier, std::function<void(const Id&)> hand_over,
                 std::function<Result<void>(const InodeKey&)> adopt);

  bool admits(const InodeKey& key) override;
  void met_unreadable(const Item& item) override;
  bool met_lost(const InodeKey& key) override;
  Result<bool> vouch(int fd, const InodeKey& key, Doubt tolerated) override {
    return touches_.vouch(fd, key, tolerated, {});
  }
  Result<void> check_copies(const Item& item) override { return judge_copies(item, /*skips_busy=*/true); }
  void doubt_others(const InodeKey& key) override { verifier_.suspect(key); }
  Result<void> doubt_own(const Item& item) override;

  // The kernel has found damaged metadata, and the inode is not known. `name`: the request's, if any.
  void met_corruption(std::string_view name);
  // See HealHost for these two.
  bool give_way(const Item& damaged);
  Result<bool> vouch_for_heal(int fd, const InodeKey& key, const Id& target) {
    return touches_.vouch(fd, key, Doubt::kUnconfirmed, target);
  }
  // Ends all waits for other replicas.
  void cancel() { opener_.cancel(); }

 private:
  Result<void> judge_copies(const Item& item, bool skips_busy);
  // One inode, with the secondaries that are in sync and answer. EBUSY: try again.
  Result<TouchResponse::Compared> compare(const VerifyScope& scope);
  Result<std::unique_ptr<Panel>> take_panel();
  // Has the verifier judge and mark the copies, and gives it a moment for that.
  void suspect(const InodeKey& key);
  void mark(const Item& item);
  // A secondary in sync that can read the item, or none.
  Id find_reader(const Item& item);
  // The same, after a wait for the secondaries that a new term has yet to connect, and with `also_healed` to heal.
  Id await_reader(const Item& item, bool also_healed);
  void hand_over_for(const InodeKey& key, const Id& reader);
  // Until `holds` is false, the time has come, or the term is over.
  void wait_while(const std::function<bool()>& holds, int64_t until_ms) const;

  Term& term_;
  Membership& membership_;
  Verifier& verifier_;
  const std::function<void(const Id&)> hand_over_;
  LinkOpener opener_;
  TouchResponse touches_;
  const int64_t began_ms_ = boottime_ms();
  Mutex<LockLevel::kLeaf> mutex_;
  std::unique_ptr<Panel> spare_panel_ GUARDED_BY(mutex_);  // saves the connections for each inode
};

}  // namespace voldfs::replica
