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

// The messages of heal and verification. Their payloads are described in docs/reference/replica-heal.md.
enum class HealMessage : uint16_t {
  kAlive = 64,
  kPart = 65,
  kFailure = 66,
  kReply = 67,
  // The primary's requests.
  kHistory = 68,
  kBegin = 69,
  kReadLog = 70,
  kPatches = 71,
  kCollect = 72,
  kCheckpoint = 73,
  kRetry = 74,
  kFinish = 75,
  kProbes = 76,
  // With kLinkRepair.
  kFindLost = 77,
  kSurvey = 78,
  kCollectEvidence = 79,
  kConfirm = 80,
  kMark = 81,
  kSwept = 82,
  // With kLinkOutOfBand.
  kMarkVerified = 83,
  // With kLinkPasses.
  kPasses = 84,
  kPacedProbes = 85,
  kNames = 86,
  kPacedNames = 87,
};

// Carries requests and replies over a link. Each request gets its reply before the next is sent, so neither end sends
// much to one that does not read. While the owner works, a thread tells the peer that it is alive. One thread.
class HealChannel {
 public:
  struct Received {
    HealMessage type;
    std::span<const std::byte> payload;  // valid until the next receive()
  };

  HealChannel(Link& link, int64_t silence_ms);
  ~HealChannel();

  Result<void> send(HealMessage type, std::span<const std::byte> payload);
  Result<Received> receive();
  Result<std::span<const std::byte>> receive_reply();

  // These end the exchange, and tell the peer why. The first failure is kept.
  tl::unexpected<Error> abort(const std::string& sentence);
  tl::unexpected<Error> abort(const std::string& action, Error error);  // "Cannot ACTION: ERROR."
  tl::unexpected<Error> reject_message();
  // Why the exchange has ended, as a sentence. Empty: it has not.
  const std::string& failure() const { return failure_; }

 private:
  void keep_alive();
  tl::unexpected<Error> end(const std::string& sentence);
  tl::unexpected<Error> lose_link(Error error);

  Link& link_;
  const int64_t silence_ms_;
  std::string failure_;
  std::vector<std::byte> parts_;
  Mutex<LockLevel::kLeaf> mutex_;  // held during each call of the link
  ConditionVariable ending_;
  bool is_ending_ GUARDED_BY(mutex_) = false;
  std::thread keep_alive_;
};

}  // namespace voldfs::replica
