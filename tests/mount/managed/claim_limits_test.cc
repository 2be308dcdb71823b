// What a volume's secret allows on voldmgmt's map port: the limit of a claim, and nothing else.
#include <gtest/gtest.h>

#include "brick/base/config/ports.h"
#include "brick/base/config/secret_text.h"
#include "brick/client/connection.h"
#include "brick/wire/quota.h"
#include "dht/map/volume_map.h"
#include "tests/lib/managed_volume.h"

namespace voldfs::test {
namespace {

class ClaimLimits : public ManagedVolume {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(ManagedVolume::SetUp());
    make_and_mount();
    fs::create_directories(mnt_ / "claims/a/inner");
    fs::create_directories(mnt_ / "other");
    fs::create_directory_symlink("../other", mnt_ / "claims/link");
    run(nodes_[0], {"volume", "quota", "vol", "enable"});
  }

  Result<wire::Reply> ask(const wire::Request& request, const std::string& volume = "vol") const {
    client::ClientOptions options;
    options.client = Id::random();
    options.secret = dht::read_secret(nodes_[0].state() + "/maps/" + volume + ".json.secret").value();
    if (!key_.empty()) options.secret = key_;
    options.connect_timeout_ms = kDeadlineMs;
    return client::ask_endpoint({{}, 0, nodes_[0].address, daemon_map_port(kMapPort), {}}, options, request);
  }

  // The refusal; empty: the limit is set.
  std::string limit(const std::string& name, uint64_t bytes, const std::string& volume = "vol") const {
    const wire::QuotaBody body{wire::QuotaQuery::kLimitClaim};
    const auto reply = ask({wire::Op::kQuota, body, name, {}, std::as_bytes(std::span(&bytes, 1))}, volume);
    if (!reply) return "error " + std::to_string(reply.error().code);
    EXPECT_EQ(reply->header.map_version == 0, !reply->owned_data.empty());
    return {reinterpret_cast<const char*>(reply->owned_data.data()), reply->owned_data.size()};
  }

  std::map<std::string, uint64_t> limits() const {
    const Json listed = Json::parse(run(nodes_[0], {"--json", "volume", "quota", "vol", "list"}));
    std::map<std::string, uint64_t> found;
    for (const Json& quota : listed.at("quotas")) found[quota.at("path")] = quota.at("bytes").at("hard_limit");
    return found;
  }

  Secret key_;  // If it is set, requests use it in place of the volume's secret.
};

TEST_F(ClaimLimits, Secret_SetsOnlyThoseOfChildrenOfTheClaimsDirectory) {
  EXPECT_NE(limit("a", 1 << 20).find("csi.claims-directory"), std::string::npos) << "it is off by default";
  run(nodes_[0], {"volume", "set", "vol", "csi.claims-directory", "/claims"});
  for (const char* name : {"", ".", "..", "a/inner", "../other", "link", "missing", "\xff"})
    EXPECT_NE(limit(name, 1 << 20), "") << name;
  for (const uint64_t bytes : {uint64_t{0}, UINT64_MAX}) EXPECT_NE(limit("a", bytes), "") << bytes;
  const wire::QuotaBody usage{wire::QuotaQuery::kUsage}, without_size{wire::QuotaQuery::kLimitClaim};
  EXPECT_EQ(ask({wire::Op::kQuota, usage}).error().code, EPERM);
  EXPECT_EQ(ask({wire::Op::kQuota, without_size, "a"}).error().code, EPROTO);
  make_volume("second");
  EXPECT_NE(limit("a", 1 << 20, "second"), "") << "another volume's secret";
  EXPECT_TRUE(limits().empty());

  EXPECT_EQ(limit("a", 1 << 20), "");
  EXPECT_EQ(limit("a", 2 << 20), "");
  EXPECT_EQ(limit("a", 1 << 20), "") << "a request that comes late lowers nothing";
  run(nodes_[0], {"volume", "set", "vol", "auth.reject", "127.0.0.1"});
  EXPECT_NE(limit("a", 3 << 20).find("auth.reject"), std::string::npos);
  run(nodes_[0], {"volume", "reset", "vol", "auth.reject"});
  run(nodes_[0], {"volume", "set", "vol", "auth.allow", "192.0.2.1"});
  EXPECT_NE(limit("a", 3 << 20).find("auth.allow"), std::string::npos);
  EXPECT_EQ(limits(), (std::map<std::string, uint64_t>{{"/claims/a", 2 << 20}}));
}

TEST_F(ClaimLimits, NamedKey_SetsThemOnlyWithFullRights) {
  run(nodes_[0], {"volume", "set", "vol", "csi.claims-directory", "/claims"});
  key_ = parse_secret_text(run(nodes_[0], {"volume", "key", "vol", "add", "backup", "snapshots"}), "").value();
  EXPECT_TRUE(ask(wire::Request(wire::Op::kMapGet)));
  EXPECT_EQ(limit("a", 1 << 20), "error " + std::to_string(EPERM));
  key_ = parse_secret_text(run(nodes_[0], {"volume", "key", "vol", "add", "driver"}), "").value();
  EXPECT_EQ(limit("a", 1 << 20), "");
  run(nodes_[0], {"volume", "key", "vol", "revoke", "driver"});
  EXPECT_EQ(limit("a", 2 << 20), "error " + std::to_string(EACCES));
}

}  // namespace
}  // namespace voldfs::test
