#pragma once

#include <vector>

#include "brick/base/result.h"
#include "brick/wire/message.h"
#include "brick/wire/quota.h"

namespace voldfs::wire {

// How a brick's server learns of the other bricks' quotas, although it cannot ask them itself. Any thread.
class QuotaPeers {
 public:
  struct Figure {
    QuotaUsage usage{};  // of all other bricks; a silent one counts as it last reported
    uint64_t round = 0;  // grows with each refresh(); 0: there was none under this map
    size_t bricks = 1;   // with this one
  };

  virtual ~QuotaPeers() = default;

  // These two never block.
  virtual Figure figure(uint32_t number) const = 0;
  virtual std::vector<QuotaRow> last_rows(uint16_t ordinal) const = 0;
  // Asks all others now. Waits a short time, and not at all for those that were silent before.
  virtual void refresh() = 0;
  virtual Result<Reply> ask(uint16_t ordinal, const QuotaBody& body, std::span<const std::byte> data) = 0;
};

}  // namespace voldfs::wire
