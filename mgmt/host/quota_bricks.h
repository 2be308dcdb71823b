#pragma once

#include <map>

#include "brick/client/query_link.h"
#include "brick/wire/quota.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// Asks the bricks of one volume about quotas, and so needs no voldmgmt. A brick that has failed once is not asked
// again. One thread.
class QuotaBricks {
 public:
  // Only the map and the secrets of `volume` count. It outlives this object.
  QuotaBricks(const Volume& volume, uint32_t timeout_ms);

  const dht::VolumeMap& map() const { return map_; }
  // The replies, by ordinal.
  std::map<uint16_t, wire::Reply> ask(const wire::QuotaBody& body, std::string_view name = {},
                                      std::span<const std::byte> data = {});
  const std::set<uint16_t>& silent() const { return silent_; }
  std::string silence() const;  // a sentence. REQUIRES: a brick is silent
  // Fails unless every brick and replica answers, and knows quotas.
  Explained<void> check_all_know_quotas() const;

 private:
  const dht::VolumeMap& map_;
  client::ClientOptions options_;
  std::map<uint16_t, client::QueryLink> links_;
  std::set<uint16_t> silent_;
};

}  // namespace voldfs::mgmt
