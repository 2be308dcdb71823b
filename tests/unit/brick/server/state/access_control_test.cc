#include <gtest/gtest.h>

#include <filesystem>

#include "brick/base/config/secret_text.h"
#include "brick/server/state/access_policy.h"
#include "tests/unit/brick/server/access_fixture.h"

namespace voldfs::server {
namespace {

TEST(AccessPolicy, Admit_ByAddressAndRole_FollowsTheLists) {
  store::MapDocument map;
  map.options = {{"auth.allow", "192.0.2.*"}, {"auth.reject", "192.0.2.9,198.51.100.2"}};
  map.bricks = {{{}, 1, "", 0, "198.51.100.1"}, {{}, 2, "", 0, "198.51.100.2"}, {{}, 3, "", 0, "198.51.100.3", true}};
  AccessPolicy policy;
  policy.keyring.current = Secret(32, 1);
  policy.apply(map);
  const struct {
    const char* address;
    bool mount, internal;
  } cases[] = {{"192.0.2.1", true, true},
               {"192.0.2.9", false, false},
               {"203.0.113.1", false, false},
               {"198.51.100.1", true, true},
               {"198.51.100.2", false, true},
               {"198.51.100.3", false, false},
               {"", true, true}};
  for (const auto& each : cases) {
    SCOPED_TRACE(each.address);
    const auto as = [&](ConnectionInfo::Role role) {
      return ConnectionInfo{role, each.address, false, policy.keyring.current};
    };
    EXPECT_EQ(each.mount, policy.keeps(as(ConnectionInfo::Role::kMount)));
    EXPECT_EQ(each.internal, policy.keeps(as(ConnectionInfo::Role::kInternal)));
    EXPECT_TRUE(policy.keeps(as(ConnectionInfo::Role::kMonitor)));
    EXPECT_EQ(each.internal, policy.may_put_map(as(ConnectionInfo::Role::kMonitor), "{}"));
  }
}

using AddressLists = AccessFixture;

TEST_F(AddressLists, RunningClient_IsRefusedAtOnceAndComesBack) {
  const auto client = brick_.connect();
  const uint32_t open = must_create(*client, "file");
  set_option("auth.reject", "127.0.0.0/8");
  EXPECT_EQ(EACCES, error_of(client->call(read_request(open, 0, 1), kRoot)));
  EXPECT_EQ(EACCES, error_of(client->call(create_request("refused"), kRoot)));
  EXPECT_EQ(wire::kAddressRefused, error_of(client->connect(0)));
  EXPECT_EQ(EACCES, greet_as_older_mount(raw_socket()));
  set_option("auth.reject", "");
  EXPECT_TRUE(eventually([&] { return client->call(read_request(open, 0, 1), kRoot).has_value(); }));
}

TEST_F(AddressLists, AfterARestart_RefuseMountsAndSpareTheServers) {
  set_option("auth.allow", "192.0.2.1");
  brick_.kill();
  brick_.start();
  auto options = brick_.client_options();
  EXPECT_EQ(wire::kAddressRefused, try_open(options));
  EXPECT_EQ(0, try_open(options, Kind::kAsk));
  EXPECT_EQ(0, try_open(options, Kind::kControl, true));
  options.client = wire::client_without_cache();
  EXPECT_EQ(0, try_open(options));
}

TEST_F(AddressLists, ServerWithTwoAddresses_FallsBackToThatOfTheMap) {
  set_option("auth.allow", "192.0.2.1");
  set_in_map("/bricks/0/host", "127.0.0.2");
  auto options = brick_.client_options();
  options.source_address = "127.0.0.2";
  EXPECT_EQ(0, try_open(options));
  EXPECT_EQ("127.0.0.2", status()["clients"][0]["address"]);
}

TEST_F(AddressLists, DamagedList_AdmitsNoMount) {
  set_option("auth.reject", "somebody");
  EXPECT_EQ(wire::kAddressRefused, try_open(brick_.client_options()));
}

using ReadOnlyBrick = AccessFixture;

TEST_F(ReadOnlyBrick, Change_IsRefusedUnlessItIsInternal) {
  set_option("features.read-only", "on");
  EXPECT_EQ(EROFS, error_of(brick_.connect()->call(create_request("file"), kRoot)));
  const auto mover = brick_.connect({}, [](auto& options) { options.client = wire::client_without_cache(); });
  EXPECT_TRUE(mover->call(create_request("file"), kRoot));
}

class SecretRotation : public AccessFixture {
 protected:
  void give(const std::string& text, mode_t mode = 0600, uid_t owner = 0) const {
    const std::string fresh = path_ + ".new";
    std::ofstream(fresh) << text;
    ASSERT_EQ(0, ::chmod(fresh.c_str(), mode));
    ASSERT_EQ(0, ::chown(fresh.c_str(), owner, 0));
    std::filesystem::rename(fresh, path_);
  }
  client::ClientOptions with(const Secret& secret) const {
    auto options = brick_.client_options();
    options.secret = secret;
    return options;
  }
  // As voldmgmt does it.
  void rotate(int64_t period_s) const {
    give(Keyring{new_, old_, ::time(nullptr) + period_s}.text());
    ASSERT_EQ(0, try_open(with(new_), Kind::kAsk, true));
  }

  const Secret old_ = Secret(32, 0xaa), new_ = Secret(32, 0xbb);
  const std::string path_ = keyring_path(brick_.options.store.map_file, brick_.volume);
};

TEST_F(SecretRotation, Period_AdmitsBothAndItsEndCutsThePrevious) {
  rotate(3600);
  const auto stays = client::Connection::open(brick_.address(), with(new_), Kind::kAsk, 0).value();
  const auto goes = client::Connection::open(brick_.address(), with(old_), Kind::kAsk, 0).value();
  EXPECT_TRUE(stays->is_encrypted() && !stays->has_previous_secret());
  EXPECT_TRUE(goes->is_encrypted() && goes->has_previous_secret());
  EXPECT_EQ(0, greet_as_older_mount(raw_socket(), old_));
  EXPECT_EQ(true, status()["clients"][0]["previous_secret"]);
  EXPECT_EQ(status()["secret_id"], secret_id(new_));
  const std::string map = brick_.server->map();
  const wire::Request put(wire::Op::kMapPut, std::as_bytes(std::span(map)));
  EXPECT_EQ(0, error_of(stays->ask_within(put, kSoonMs)));
  EXPECT_EQ(EPERM, error_of(goes->ask_within(put, kSoonMs)));

  give(Keyring{new_}.text());
  ASSERT_TRUE(eventually([&] { return !status().contains("previous_secret_until"); }));
  EXPECT_TRUE(stays->ask_within(wire::Request(wire::Op::kMapGet), kSoonMs));
  EXPECT_EQ(ECONNRESET, error_of(goes->ask_within(wire::Request(wire::Op::kMapGet), kSoonMs)));
  EXPECT_EQ(EACCES, try_open(with(old_)));
  EXPECT_EQ(EACCES, try_open(with({})));
  EXPECT_EQ(0, greet_as_older_mount(raw_socket(), new_));
}

TEST_F(SecretRotation, Period_WithoutTheGivenFile_SurvivesAKillAndEndsByItself) {
  const auto restart_alone = [&] {
    brick_.kill();
    std::filesystem::remove(path_);
    brick_.start();
  };
  rotate(3600);
  restart_alone();
  EXPECT_EQ(0, try_open(with(old_), Kind::kAsk));
  EXPECT_EQ(0, try_open(with(new_), Kind::kAsk));
  const int64_t end_s = ::time(nullptr) + 2;
  give(Keyring{new_, old_, end_s}.text());
  ASSERT_TRUE(eventually([&] { return brick_.server->keyring().previous_until_s <= end_s; }));
  restart_alone();
  EXPECT_TRUE(eventually([&] { return try_open(with(old_), Kind::kAsk) == EACCES; }));
  EXPECT_GE(::time(nullptr), end_s);
  EXPECT_EQ(new_, read_secret_text(brick_.options.store.path + "/.voldfs/secret").value());
  EXPECT_FALSE(std::filesystem::exists(brick_.options.store.path + "/.voldfs/keyring"));
}

TEST_F(SecretRotation, BrickThatWasDown_NeverAdmitsTheExpiredSecret) {
  brick_.kill();
  give(Keyring{new_, old_, ::time(nullptr) - 1}.text());
  brick_.start();
  EXPECT_EQ(EACCES, try_open(with(old_)));
  EXPECT_EQ(0, try_open(with(new_)));
}

TEST_F(SecretRotation, FileThatIsDamagedOrNotRoots_IsIgnored) {
  const std::string text = Keyring{new_}.text();
  using File = std::tuple<std::string, mode_t, uid_t>;
  for (const auto& [content, mode, owner] : {File{text + "x", 0600, 0}, File{text, 0644, 0}, File{text, 0600, 1000}}) {
    give(content, mode, owner);
    EXPECT_EQ(EACCES, try_open(with(new_), Kind::kAsk, true));
    EXPECT_EQ(0, try_open(with(old_)));
  }
}

}  // namespace
}  // namespace voldfs::server
