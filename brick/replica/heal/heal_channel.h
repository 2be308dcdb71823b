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

// The types of the messages of a heal and of a comparison of replicas. The values are sent over the network, and
// docs/reference/replica-heal.md describes the payloads.
enum class HealMessage : uint16_t {
  kAlive = 64,    // Shows that the sender is still working. It has no reply.
  kPart = 65,     // Carries the next piece of a message that is too large for the link.
  kFailure = 66,  // Ends the exchange, with a sentence that says why.
  kReply = 67,    // Answers any of the requests below.
  // The remaining types are requests of the primary.
  kHistory = 68,     // Asks for the target's History and Bookmark.
  kBegin = 69,       // Starts the heal, and asks for the first part of the target's change log.
  kReadLog = 70,     // Asks for the next part of that log.
  kPatches = 71,     // Carries descriptions of the primary's inodes, which the target applies.
  kCollect = 72,     // Asks what the target still needs.
  kCheckpoint = 73,  // Makes the target sync, and store the heal's progress.
  kRetry = 74,       // Makes the target ask again for the changes that it has postponed.
  kFinish = 75,      // Ends the heal or the comparison.
  kProbes = 76,      // Asks for digests of attributes, entries or data.
  // These types require the link feature kLinkRepair.
  kFindLost = 77,         // Asks which of the inodes that the primary has lost exist on the target.
  kSurvey = 78,           // Asks which sweep (background comparison) is due, and which inodes are marked as damaged.
  kCollectEvidence = 79,  // Asks for the evidence by which differing copies of an inode are ranked.
  kConfirm = 80,          // Makes the replica store the digests of inodes whose copies have all matched.
  kMark = 81,             // Makes the replica mark inodes as damaged.
  kSwept = 82,            // Reports that a range of inodes has been compared.
  // This type requires kLinkOutOfBand.
  kMarkVerified = 83,  // Reports that inodes which another program has modified match on all replicas.
  // These types require kLinkPasses.
  kPasses = 84,       // Exchanges the progress of the daily sweep and of the verification.
  kPacedProbes = 85,  // Works like kProbes, but gives priority to clients' requests.
  kNames = 86,        // Asks for a digest of each entry of a directory.
  kPacedNames = 87,   // Works like kNames, but gives priority to clients' requests.
};

// Carries the requests and replies of one heal or comparison over a Link, which is a connection between two replicas.
// Each end creates a channel for the duration of the exchange. The primary calls send() and receive_reply(), and the
// other replica calls receive() and send(). Each request gets its reply before the next one is sent, so neither end
// sends much to a peer that is not reading.
//
// The channel adds three things to the link. It splits and reassembles large messages. It runs a thread that sends
// kAlive while the owner is busy, so that a slow disk is not mistaken for a dead peer. And it keeps the first failure
// of either end as a sentence for the administrator, so that callers only have to pass an error code up.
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
  tl::unexpected<Error> abort(const std::string& action, Error error);  // The sentence is "Cannot ACTION: ERROR."
  tl::unexpected<Error> reject_message();                               // The reason is a malformed message.
  // Returns a sentence that says why the exchange has failed, or an empty string if it has not.
  const std::string& failure() const { return failure_; }

 private:
  void keep_alive();
  // Records the failure without telling the peer.
  tl::unexpected<Error> end(const std::string& sentence);
  tl::unexpected<Error> lose_link(Error error);

  Link& link_;
  const int64_t silence_ms_;
  std::string failure_;
  std::vector<std::byte> parts_;   // The message that is being reassembled.
  Mutex<LockLevel::kLeaf> mutex_;  // This lock is held during each call of the link.
  ConditionVariable ending_;
  bool is_ending_ GUARDED_BY(mutex_) = false;
  std::thread keep_alive_;
};

}  // namespace voldfs::replica
