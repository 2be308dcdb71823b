#include "brick/server/ops/hand_out.h"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <sys/stat.h>

#include <nlohmann/json.hpp>

#include "brick/base/config/quota_table.h"
#include "tests/lib/eventually.h"
#include "tests/unit/brick/server/running_brick.h"

namespace voldfs::server {
namespace {

using client::Caller;
using wire::Op;

Caller taker() {
  Caller caller;
  caller.takes_descriptor = true;
  return caller;
}

class HandOut : public testing::TestWithParam<Backend> {
 protected:
  Result<wire::Reply> create(client::BrickClient& client, const std::string& name, uint32_t mode = 0644,
                             const Caller& caller = taker()) {
    wire::CreateBody body{};
    body.dir.id = kRootId;
    body.dir.epoch = 1;
    body.id = Id::random();
    body.mode = S_IFREG | mode;
    body.flags = O_RDWR;
    return client.call({Op::kCreate, body, name}, caller);
  }
  Result<wire::Reply> open(client::BrickClient& client, const wire::ObjectRef& object, uint32_t flags,
                           uint32_t reclaim = 0) {
    wire::Request request(Op::kOpen, wire::OpenBody{object, flags, reclaim});
    if (reclaim != 0) request.header().flags |= wire::kRequestFlagReclaim;
    return client.call(std::move(request), taker());
  }
  Result<wire::Reply> getattr(client::BrickClient& client, const wire::ObjectRef& object) {
    return client.call({Op::kGetattr, wire::ObjectBody{object, 0, 0}}, {});
  }
  void release(client::BrickClient& client, uint32_t open) {
    EXPECT_TRUE(client.call({Op::kRelease, wire::OpenRef{open, 0, 0}}, {}).has_value());
  }
  uint64_t count(const char* what) const {
    return nlohmann::json::parse(brick_.server->status())["descriptors"][what].get<uint64_t>();
  }
  std::unique_ptr<client::BrickClient> local() { return brick_.connect({}, {}, true); }
  std::unique_ptr<client::BrickClient> remote() { return brick_.connect({}, {}, false); }

  RunningBrick brick_{GetParam()};
};
INSTANTIATE_TEST_SUITE_P(Streams, HandOut, both_backends(), testing::PrintToStringParamName());

TEST_P(HandOut, UnixSocket_TheFileItself_PinnedUntilItsRelease) {
  const auto client = local(), other = remote();
  auto created = create(*client, "f");
  ASSERT_TRUE(created.has_value());
  ASSERT_TRUE(created->descriptor.valid());
  EXPECT_EQ(::write(created->descriptor.get(), "text", 4), 4);
  const auto entry = *created->body<wire::EntryBody>();
  EXPECT_EQ(count("pinned"), 1u);

  auto seen = getattr(*other, entry.object);
  ASSERT_TRUE(seen.has_value());
  EXPECT_EQ(seen->body<wire::EntryBody>()->attr.size, 4u);
  EXPECT_TRUE(seen->body<wire::EntryBody>()->attr.flags & wire::kAttrPinned);
  EXPECT_GT(seen->header.grant_ms, 0u);  // of its owner, nothing else

  created->descriptor.reset();
  release(*client, entry.open);
  EXPECT_EQ(count("pinned"), 0u);
  EXPECT_EQ(count("held"), 0u);
  seen = getattr(*other, entry.object);
  ASSERT_TRUE(seen.has_value());
  EXPECT_FALSE(seen->body<wire::EntryBody>()->attr.flags & wire::kAttrPinned);
  EXPECT_GT(seen->header.grant_ms, 0u);
}

// Its kernel knows of all that happens to a file that nobody else has opened, until it has something to map.
TEST_P(HandOut, NewFile_ItsMakerKeepsItsAttributes_UntilSomebodyElseChangesOrOpensIt) {
  const auto client = local(), other = local();
  const auto recalls = [&] {
    return nlohmann::json::parse(brick_.server->status())["leases"]["recalls"].get<uint64_t>();
  };
  for (const bool opens : {false, true}) {
    const auto created = create(*client, opens ? "opened" : "changed");
    ASSERT_TRUE(created.has_value());
    const auto entry = *created->body<wire::EntryBody>();
    EXPECT_FALSE(entry.attr.flags & wire::kAttrPinned);
    EXPECT_GT(created->header.grant_ms, 0u);
    const uint64_t before = recalls();
    if (opens) {
      ASSERT_TRUE(open(*other, entry.object, O_WRONLY).has_value());
    } else {
      wire::SetattrBody body{};
      body.object = entry.object, body.valid = wire::kSetSize, body.attr.size = 5;
      ASSERT_TRUE(other->call({Op::kSetattr, body}, {}).has_value());
    }
    EXPECT_EQ(recalls(), before + 1);
    const auto seen = getattr(*client, entry.object);
    ASSERT_TRUE(seen.has_value());
    EXPECT_TRUE(seen->body<wire::EntryBody>()->attr.flags & wire::kAttrPinned);
  }
}

TEST_P(HandOut, UnderQuotas_Nothing_NotEvenForReading) {
  const auto client = local();
  const auto file = create(*client, "f", 0644, {}).value().body<wire::EntryBody>().value().object;
  const auto is_handed_out = [&](uint32_t flags) {
    const wire::Reply opened = open(*client, file, flags).value();
    release(*client, opened.body<wire::EntryBody>().value().open);
    return opened.descriptor.valid();
  };
  ASSERT_TRUE(is_handed_out(O_RDONLY));
  auto map = nlohmann::json::parse(brick_.server->map());
  map["version"] = brick_.server->map_version() + 1;
  map["quotas"] = QuotaTable{.enabled = true, .generation = 1}.to_json();
  const std::string text = map.dump();
  ASSERT_TRUE(client->call(wire::Request(Op::kMapPut, std::as_bytes(std::span(text))), {}).has_value());
  ASSERT_TRUE(test::eventually([&] { return !is_handed_out(O_WRONLY); }));
  EXPECT_FALSE(is_handed_out(O_RDONLY));
}

TEST_P(HandOut, NotAskedFor_OrOverTcp_Nothing) {
  const auto near = local(), far = remote();
  const auto without = create(*near, "f", 0644, {});
  ASSERT_TRUE(without.has_value());
  EXPECT_FALSE(without->descriptor.valid());
  const auto over_tcp = create(*far, "g");
  ASSERT_TRUE(over_tcp.has_value());
  EXPECT_FALSE(over_tcp->descriptor.valid());
  EXPECT_EQ(count("held"), 0u);
}

TEST_P(HandOut, FilesThatAWriteTakesPrivilegesFrom_AreKept) {
  const auto client = local();
  for (const uint32_t mode : {04755u, 02755u}) {
    const auto created = create(*client, "f" + std::to_string(mode), mode);
    ASSERT_TRUE(created.has_value());
    EXPECT_FALSE(created->descriptor.valid()) << std::oct << mode;
  }
  EXPECT_EQ(count("held"), 0u);
}

TEST_P(HandOut, OpenForReading_PinsNothing) {
  const auto client = local();
  const auto entry = *create(*client, "f", 0644, {})->body<wire::EntryBody>();
  const auto opened = open(*client, entry.object, O_RDONLY);
  ASSERT_TRUE(opened.has_value());
  EXPECT_TRUE(opened->descriptor.valid());
  EXPECT_EQ(count("held"), 1u);
  EXPECT_EQ(count("pinned"), 0u);
}

TEST_P(HandOut, WhatOthersKeep_IsTakenBackBeforeTheReply) {
  std::atomic<int> recalls = 0;
  client::Notifications notifications;
  notifications.recall = [&recalls](const wire::RecallBody& recall, std::string_view, const auto& acknowledge) {
    EXPECT_EQ(recall.what, wire::kRecallAttr);
    recalls++;
    acknowledge({});
  };
  const auto client = local(), reader = brick_.connect(std::move(notifications));
  const auto entry = *create(*client, "f", 0644, {})->body<wire::EntryBody>();
  ASSERT_GT(getattr(*reader, entry.object)->header.grant_ms, 0u);
  ASSERT_TRUE(open(*client, entry.object, O_WRONLY).has_value());
  EXPECT_EQ(recalls, 1);
}

// The kernel would write without any brick.
TEST_P(HandOut, BrickStopsBeforeOthersHaveHeard_NoDescriptor) {
  std::atomic<bool> is_told = false;
  client::Notifications notifications;
  notifications.recall = [&is_told](const wire::RecallBody&, std::string_view, const auto& acknowledge) {
    is_told = true;
    acknowledge({});
  };
  const auto at_once = [](client::ClientOptions& options) { options.on_brick_down = client::OnBrickDown::kError; };
  const auto client = brick_.connect({}, at_once, true), reader = brick_.connect(std::move(notifications));
  const auto entry = *create(*client, "f", 0644, {})->body<wire::EntryBody>();
  ASSERT_GT(getattr(*reader, entry.object)->header.grant_ms, 0u);
  brick_.server->faults().dial(Op::kAck).error = EIO;
  client::PendingCall call(*client, {Op::kOpen, wire::OpenBody{entry.object, O_WRONLY, 0}}, taker());
  call.send();
  ASSERT_TRUE(eventually([&] { return is_told.load(); }));
  brick_.server->stop();
  EXPECT_FALSE(call.wait());
}

TEST_P(HandOut, Reclaimed_IsPinnedAgain_WithoutADescriptor) {
  const auto client = local();
  const auto entry = *create(*client, "f", 0644, {})->body<wire::EntryBody>();
  const auto again = open(*client, entry.object, O_RDWR, entry.open);
  ASSERT_TRUE(again.has_value());
  EXPECT_FALSE(again->descriptor.valid());
  EXPECT_EQ(count("pinned"), 1u);
  ASSERT_TRUE(open(*client, entry.object, O_RDWR, entry.open).has_value());  // asked twice
  release(*client, entry.open);
  EXPECT_EQ(count("pinned"), 0u);
  EXPECT_EQ(count("held"), 0u);
}

TEST_P(HandOut, ClientGone_ApplicationStillWrites_StaysPinned) {
  auto client = local();
  auto created = create(*client, "f");
  ASSERT_TRUE(created.has_value());
  unique_fd application = std::move(created->descriptor);
  client.reset();  // says goodbye: the session and its opens end
  EXPECT_TRUE(eventually([&] { return count("held") == 0; }));
  EXPECT_EQ(count("pinned"), 1u);
  application.reset();
  EXPECT_TRUE(eventually([&] { return count("pinned") == 0; }));
}

}  // namespace
}  // namespace voldfs::server
