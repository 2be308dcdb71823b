#include "brick/base/host.h"

#include <gtest/gtest.h>

namespace voldfs {
namespace {

TEST(Host_ParseEndpoint, WellFormed_Taken) {
  struct Case {
    const char* text;
    const char* host;
    uint16_t port;
  };
  for (const Case& c : {Case{"192.0.2.1:24200", "192.0.2.1", 24200}, Case{"server1:0", "server1", 0},
                        Case{"[2001:db8::1]:65535", "2001:db8::1", 65535}, Case{"::1:24200", "::1", 24200}}) {
    const auto found = parse_endpoint(c.text);
    ASSERT_TRUE(found) << c.text;
    EXPECT_EQ(found->host, c.host);
    EXPECT_EQ(found->port, c.port);
  }
}

TEST(Host_ParseEndpoint, Malformed_Refused) {
  for (const char* text :
       {"", "a", ":1", "[]:1", "a:", "a:x", "a:1x", "a: 1", "a:1 ", "a:-1", "a:+1", "a:65536", "[::1]"})
    EXPECT_FALSE(parse_endpoint(text)) << text;
}

TEST(Host_EndpointText, Ipv6_IsInBrackets) {
  EXPECT_EQ(endpoint_text("2001:db8::1", 24200), "[2001:db8::1]:24200");
  EXPECT_EQ(endpoint_text("192.0.2.1", 1), "192.0.2.1:1");
}

TEST(Host_CanonicalHost, SpellingsOfOneAddress_AreEqual) {
  for (const char* text : {"2001:db8::a", "[2001:db8::a]", "2001:DB8::A", "[2001:0db8:0:0:0:0:0:000a]"})
    EXPECT_EQ(canonical_host(text), "2001:db8::a") << text;
  EXPECT_EQ(canonical_host("[FE80:0::1%eth0]"), "fe80::1%eth0");
  for (const char* text : {"Server1", "192.0.2.1", "", "[", "a:b"}) EXPECT_EQ(canonical_host(text), text);
}

TEST(Host_IsIpv6Address, OneWholeAddress_Counts) {
  for (const char* text : {"::1", "2001:db8::", "1:2:3:4:5:6:7:8", "fe80::1%eth0"})
    EXPECT_TRUE(is_ipv6_address(text)) << text;
  for (const char* text : {"", "a:b", "[::1]", "192.0.2.1", "::1:::2", "fe80::1%eth0:server2"})
    EXPECT_FALSE(is_ipv6_address(text)) << text;
}

}  // namespace
}  // namespace voldfs
