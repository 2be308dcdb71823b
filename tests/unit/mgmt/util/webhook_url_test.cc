#include "mgmt/util/webhook_url.h"

#include <gtest/gtest.h>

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

}  // namespace
}  // namespace voldfs::mgmt
