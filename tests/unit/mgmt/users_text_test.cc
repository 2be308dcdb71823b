#include <gtest/gtest.h>

#include "mgmt/host/brick_path.h"
#include "mgmt/host/distinct_series.h"
#include "mgmt/util/webhook_url.h"

namespace voldfs::mgmt {
namespace {

TEST(WebhookUrlTest, Parse_FindsEachPart) {
  const auto url = parse_webhook_url("https://me:p%2F@w@[::1]:8443?a=b+c#top");
  ASSERT_TRUE(url) << url.error();
  EXPECT_TRUE(url->is_https);
  EXPECT_EQ(url->user, "me");
  EXPECT_EQ(url->password, "p/@w");
  EXPECT_EQ(url->host, "::1");
  EXPECT_EQ(url->port, 8443);
  EXPECT_EQ(url->target, "/?a=b+c");
  EXPECT_EQ(parse_webhook_url("http://monitor.example").value().port, 80);
}

TEST(WebhookUrlTest, Parse_WhatCannotBePosted_IsRefusedWithoutItsPassword) {
  for (const char* url : {"http://", "http:///x", "http://h:0/", "http://h:65536/", "http://h:x/", "http://[::1/",
                          "http://::1/", "http://me:hidden/x@h/", "ftp://me:hidden@h/", "http://me:hidden@h/a b"}) {
    const auto parsed = parse_webhook_url(url);
    ASSERT_FALSE(parsed) << url;
    EXPECT_EQ(parsed.error().find("hidden"), std::string::npos) << parsed.error();
  }
}

TEST(WebhookUrlTest, WithoutPassword_HidesOnlyTheCredential) {
  EXPECT_EQ(without_password("http://me:pw@h:1/x"), "http://me:***@h:1/x");
  EXPECT_EQ(without_password("http://token@h/x"), "http://***@h/x");
  EXPECT_EQ(without_password("http://h/a@b"), "http://h/a@b");
  EXPECT_EQ(without_password("http://h:1/x"), "http://h:1/x");
}

TEST(DistinctSeriesTest, RepeatedSeries_GetALabel) {
  const std::string text = "# TYPE x counter\nx{d=\"/a} b\"} 1\ny 2\n", other = "x{d=\"/c\"} 1\n";
  const auto texts = with_distinct_series({text, other, text, text});
  EXPECT_EQ(texts.at(0), text);
  EXPECT_EQ(texts.at(1), other);
  EXPECT_EQ(texts.at(2), "# TYPE x counter\nx{d=\"/a} b\",duplicate=\"2\"} 1\ny{duplicate=\"2\"} 2\n");
  EXPECT_EQ(texts.at(3), "# TYPE x counter\nx{d=\"/a} b\",duplicate=\"3\"} 1\ny{duplicate=\"3\"} 2\n");
}

TEST(DistinctSeriesTest, Latin1OfAnEarlierRelease_IsEscaped) {
  EXPECT_EQ(with_distinct_series({"x{d=\"\xe9\"} 1\n"}).at(0), "x{d=\"\\\\xE9\"} 1\n");
}

TEST(NamesBrickTest, Spellings_NameTheSameBrick) {
  for (const char* text : {"server1:/b", "SERVER1:/b/", "server1://b/.", "[FD00:0::2]:/b", "fd00::2:/b"})
    EXPECT_TRUE(names_brick(text, "server1", "fd00::2", "/b")) << text;
  for (const char* text : {"server2:/b", "server1:/B", "[fd00::3]:/b", "/b"})
    EXPECT_FALSE(names_brick(text, "server1", "fd00::2", "/b")) << text;
}

}  // namespace
}  // namespace voldfs::mgmt
