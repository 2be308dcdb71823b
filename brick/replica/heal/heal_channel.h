#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/replica/net/link.h"

namespace voldfs::replica {

// The types of the messages of a heal, in which the primary brings another replica (the target) up to date, and of a
// comparison, in which the primary checks that replicas have the same files. Comparisons run in the background as the
// sweep, which covers names and attributes, and as the verification, which also covers all data.
//
// A link feature is a capability that both ends of a connection must support. The numbers of the types are sent over
// the network, and docs/reference/replica-heal.md describes the payloads.
enum class HealMessage : uint16_t {
  kAlive = 64,    // Shows that the sender is still working. It has no reply.
  kPart = 65,     // Carries the next piece of a message that is too large for the link.
  kFailure = 66,  // Ends the exchange, with an error message that says why.
  kReply = 67,    // Answers any of the requests below.
  // The remaining types are requests of the primary.
  kHistory = 68,     // Asks for the target's past positions, and for the progress of an interrupted full heal.
  kBegin = 69,       // Starts the heal, and asks for the first part of the target's change log.
  kReadLog = 70,     // Asks for the next part of that log.
  kPatches = 71,     // Carries descriptions of the primary's inodes, which the target applies.
  kCollect = 72,     // Asks what the target still needs.
  kCheckpoint = 73,  // Makes the target sync, and store the heal's progress.
  kRetry = 74,       // Makes the target ask again for the changes that it has postponed.
  kFinish = 75,      // Ends the heal or the comparison.
  kProbes = 76,      // Asks for digests of attributes, entries or data.
  // These types require the link feature kLinkRepair.
  kFindLost = 77,  // Asks whether the target has certain inodes that have disappeared on the primary.
  kSurvey = 78,    // Asks which sweep is due, and which inodes are marked as damaged.
  // Asks for the facts about a replica's copy of an inode from which the primary decides which of several differing
  // copies is intact.
  kCollectEvidence = 79,
  // Reports inodes whose copies have matched on all replicas. The replica stores their digests, which serve as evidence
  // if the copies differ later.
  kConfirm = 80,
  kMark = 81,   // Makes the replica record in its quarantine that its copies of inodes are damaged.
  kSwept = 82,  // Reports that a range of inodes has been compared.
  // This type requires kLinkOutOfBand.
  kMarkVerified = 83,  // Reports that inodes which another program has modified match on all replicas.
  // These types require kLinkPasses. A pass is one run of the sweep or the verification over all inodes.
  kPasses = 84,       // Exchanges the progress of the daily sweep and of the verification.
  kPacedProbes = 85,  // Works like kProbes, but gives priority to clients' requests.
  kNames = 86,        // Asks for a separate digest of each entry of a directory, to find the names that differ.
  kPacedNames = 87,   // Works like kNames, but gives priority to clients' requests.
};

// Carries the requests and replies of one heal or comparison over a Link, which is a connection between two replicas.
// Each end creates a channel for the duration of the exchange. The primary calls send() and receive_reply(), and the
// other replica calls receive() and send(). Each request gets its reply before the next one is sent, so neither end
// sends much to a peer that is not reading.
//
// The channel adds three things to the link. It splits and reassembles large messages. It runs a thread that sends
// kAlive while the owner is busy, so that a slow disk is not mistaken for a dead peer. And it keeps the first failure
// of either end as an error message for the administrator, so that callers only have to pass an error code up.
//
// Only one thread at a time may call the methods.
class HealChannel {
 public:
  struct Received {
    HealMessage type;
    std::span<const std::byte> payload;  // The bytes are valid until the next receive().
  };

  // `link` must outlive the channel. receive() fails if the peer sends nothing for `silence_ms`, and kAlive is sent ten
  // times in that period.
  HealChannel(Link& link, int64_t silence_ms);
  ~HealChannel();

  // Fails with EMSGSIZE if the payload exceeds kHealMessageMax, and with ECANCELED if the link fails.
  Result<void> send(HealMessage type, std::span<const std::byte> payload);
  // Waits for the next message other than kAlive. Fails with ECANCELED if the link fails, the peer does not respond, or
  // the peer has aborted. failure() then says why.
  Result<Received> receive();
  // Works like receive(), but aborts the exchange unless the message is a kReply.
  Result<std::span<const std::byte>> receive_reply();

  // These methods end the exchange, tell the peer why, and return an error for the caller to pass on. If the exchange
  // has already failed, the first reason is kept.
  tl::unexpected<Error> abort(const std::string& sentence);
  tl::unexpected<Error> abort(const std::string& action, Error error);  // The message is "Cannot ACTION: ERROR."
  tl::unexpected<Error> reject_message();                               // The reason is a malformed message.
  // Returns an error message that says why the exchange has failed, or an empty string if it has not.
  const std::string& failure() const { return failure_; }

 private:
  void keep_alive();
  // Records the failure without telling the peer. It does not stop the thread that sends kAlive.
  tl::unexpected<Error> end(const std::string& sentence);
  tl::unexpected<Error> lose_link(Error error);

  Link& link_;
  const int64_t silence_ms_;
  std::string failure_;
  std::vector<std::byte> parts_;   // The message that is being reassembled.
  Mutex<LockLevel::kLeaf> mutex_;  // This lock is held during each call of the link.
  ConditionVariable ending_;
  // The destructor sets this flag to stop the thread keep_alive_.
  bool is_ending_ GUARDED_BY(mutex_) = false;
  std::thread keep_alive_;
};

}  // namespace voldfs::replica
