#include "mgmt/host/quota_bricks.h"

#include <future>

#include "brick/base/text/user_text.h"
#include "brick/client/secret_source.h"
#include "brick/wire/status.h"
#include "dht/map/brick_address.h"
#include "mgmt/util/secret.h"

namespace voldfs::mgmt {
namespace {

// A brick may have missed a rotation.
class SecretsOfVolume final : public client::SecretSource {
 public:
  explicit SecretsOfVolume(const Volume& volume) {
    add(volume.secret);
    if (std::time(nullptr) < volume.previous.until) add(volume.previous.secret);
  }
  std::vector<Secret> candidates(const Id& /*brick*/) const override { return secrets_; }

 private:
  void add(const std::string& digits) {
    const std::string bytes = from_hex(digits).value_or("");
    secrets_.emplace_back(bytes.begin(), bytes.end());
  }

  std::vector<Secret> secrets_;
};

bool is_well_formed(wire::QuotaQuery query, const wire::Reply& reply) {
  const bool is_report = query == wire::QuotaQuery::kUsage;
  if (is_report && !reply.body<wire::QuotaReport>()) return false;
  const bool has_rows = is_report || query == wire::QuotaQuery::kHeard;
  return !has_rows || reply.owned_data.size() % sizeof(wire::QuotaRow) == 0;
}

}  // namespace

QuotaBricks::QuotaBricks(const Volume& volume, uint32_t timeout_ms) : map_(volume.map) {
  options_.volume = map_.volume;
  options_.client = Id::random();
  options_.secret_source = std::make_shared<SecretsOfVolume>(volume);
  options_.connect_timeout_ms = timeout_ms;
  for (const dht::BrickEntry& brick : map_.bricks)
    if (!is_gone(brick)) links_.try_emplace(brick.ordinal, dht::address_of(brick), options_);
}

std::map<uint16_t, wire::Reply> QuotaBricks::ask(const wire::QuotaBody& body, std::string_view name,
                                                 std::span<const std::byte> data) {
  const wire::Request request(wire::Op::kQuota, body, name, {}, data);
  std::map<uint16_t, std::future<Result<wire::Reply>>> asked;
  for (auto& [ordinal, link] : links_)
    if (!silent_.contains(ordinal)) asked[ordinal] = std::async(&client::QueryLink::ask, &link, std::cref(request));
  std::map<uint16_t, wire::Reply> replies;
  for (auto& [ordinal, future] : asked) {
    if (auto reply = future.get(); reply && is_well_formed(body.query, *reply)) replies[ordinal] = std::move(*reply);
    else silent_.insert(ordinal);
  }
  return replies;
}

std::string QuotaBricks::silence() const {
  return "Brick " + name_of(*map_.brick(*silent_.begin())) + " is offline or does not respond.";
}

Explained<void> QuotaBricks::check_all_know_quotas() const {
  for (const BrickInstance& brick : instances_of(map_)) {
    const auto reply = client::ask_endpoint({brick.brick_id, brick.ordinal, brick.host, brick.port, brick.unix_socket},
                                            options_, {wire::Op::kQuota, wire::QuotaBody{wire::QuotaQuery::kUsage}});
    if (reply || reply.error().code == wire::kNotPrimary) continue;
    return explain(fmt::format(
        "Nothing was changed: brick {} {}", name_of(brick),
        reply.error().code == ENOSYS
            ? "runs an older voldbrick, which would ignore quotas. Update voldfs on its server, and restart the brick."
            : "is offline or does not respond, so its support for quotas cannot be checked. Bring it back online "
              "first."));
  }
  return {};
}

}  // namespace voldfs::mgmt
