#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "brick/replica/heal/verify.h"
#include "brick/replica/role/membership.h"

namespace voldfs::replica {

struct VerificationState {
  struct Finding {
    std::string path, what;
    Id odd;  // the voter whose copy is wrong; none: nobody can tell
    bool is_repaired = false;
  };

  bool is_running = false;
  int64_t finished_at = 0;                           // seconds since 1970; 0: none has in this term
  std::shared_ptr<const VerifyProgress> progress{};  // null: none has begun
  std::string error{};
  std::vector<Finding> findings{};
};

// Runs a primary's verifications, monthly and on demand, and has a copy healed that the others outvote. Any thread.
class Verifier {
 public:
  // `hand_over` is called if the primary's own copy is wrong, with a voter whose copy is right.
  Verifier(Term& term, Membership& membership, std::function<void(const Id&, std::span<const Item>)> hand_over);
  ~Verifier() { stop(); }
  Verifier(const Verifier&) = delete;
  Verifier& operator=(const Verifier&) = delete;

  // Notes in `.voldfs/replica` that the next one is due in a month.
  static Result<void> note_verified(int folder);

  // `source`: the replica whose copy wins where there is no majority; may be none. False: one is running.
  bool request(const Id& source);
  VerificationState state() const;
  void stop();  // one thread

 private:
  void run();
  bool is_due() const;
  Explained<std::vector<VerificationState::Finding>> verify_set(const Id& source, VerifyProgress& progress);
  std::vector<VerificationState::Finding> repair(const std::vector<Difference>& differences,
                                                 const std::vector<Id>& voters, const Id& source);
  bool invalidate_secondary(const Id& voter, std::span<const Item> suspects);

  Term& term_;
  Membership& membership_;
  const std::function<void(const Id&, std::span<const Item>)> hand_over_;
  LinkOpener opener_;
  Wakeup wakeup_;

  mutable std::mutex mutex_;  // a leaf
  VerificationState state_;   // guarded by mutex_
  Id source_;                 // guarded by mutex_
  std::thread thread_;
};

}  // namespace voldfs::replica
