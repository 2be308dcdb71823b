#include "tests/lib/hosts.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sched.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <thread>
#include <utility>

#include "tests/lib/programs.h"

namespace voldfs::test {
namespace {

constexpr unsigned kSmallMtu = 1000;
constexpr unsigned kSmallMtuTable = 1;
constexpr unsigned kSmallMtuPriority = 30'000;  // after the rules that drop everything, and before the main table

unique_fd make_network_namespace() {
  unique_fd made;
  std::thread([&made] {
    if (::unshare(CLONE_NEWNET) == 0) made.reset(::open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC));
    if (made) return;
    std::perror("no network namespace");
    std::abort();
  }).join();
  return made;
}

std::string file_of_namespace(const unique_fd& fd) { return fmt::format("/proc/{}/fd/{}", ::getpid(), fd.get()); }

std::string rate_limit(const std::string& device, unsigned mbit_per_s) {
  return fmt::format("tc qdisc replace dev {} root tbf rate {}mbit burst 128k latency 20ms", device, mbit_per_s);
}

}  // namespace

// Without `gso_max_segs 1`, veth carries frames of up to 64 KiB. The route selects CUBIC, because a namespace may
// choose its default only among the algorithms that the machine allows to all users.
Hosts::Hosts(size_t count) : router_(make_network_namespace()) {
  constexpr const char* kRouter = "192.0.2.254";
  run_in_namespace(router_, "cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 | tee conf/*/rp_filter");
  for (size_t host = 0; host < count; ++host) {
    hosts_.push_back(make_network_namespace());
    run_in_namespace(router_, fmt::format("ip link add host{0} type veth peer name uplink netns {1};"
                                          "ip address add {2} peer {3} dev host{0}; ip link set host{0} up",
                                          host, namespace_file(host), kRouter, address(host)));
    run_in_namespace(hosts_.back(),
                     fmt::format("ip link set lo up; ip address add {0} peer {1} dev uplink;"
                                 "ip link set uplink gso_max_segs 1 up; ip route add default via {1} congctl cubic",
                                 address(host), kRouter));
  }
}

std::string Hosts::address(size_t host) { return fmt::format("192.0.2.{}", host + 1); }

std::string Hosts::namespace_file(size_t host) const { return file_of_namespace(hosts_.at(host)); }

void Hosts::drop(size_t from, size_t to) { add_rule(fmt::format("iif host{} to {}", from, address(to))); }

void Hosts::drop(size_t from, size_t to, uint16_t port) {
  add_rule(fmt::format("iif host{} to {} ipproto 6 dport {}", from, address(to), port));
}

// The packets take a route with a small MTU. The router drops its own ICMP messages, so the sender is not told.
void Hosts::drop_large_frames(size_t from, size_t to) {
  add_rule("iif lo ipproto 1");
  run_in_namespace(router_, fmt::format("ip route replace {0} dev host{1} mtu lock {2} table {3};"
                                        "ip rule add priority {4} iif host{5} to {0} table {3}",
                                        address(to), to, kSmallMtu, kSmallMtuTable, kSmallMtuPriority, from));
  undo_ += fmt::format("ip rule delete priority {};", kSmallMtuPriority);
}

void Hosts::isolate(size_t host) {
  add_rule(fmt::format("iif host{}", host));
  add_rule("to " + address(host));
}

void Hosts::reconnect_all() {
  run_in_namespace(router_, std::exchange(undo_, ""));
  rules_ = 0;
}

void Hosts::limit_sending(size_t host, unsigned mbit_per_s) {
  run_in_namespace(hosts_.at(host), rate_limit("uplink", mbit_per_s));
}

void Hosts::limit_receiving(size_t host, unsigned mbit_per_s) {
  run_in_namespace(router_, rate_limit(fmt::format("host{}", host), mbit_per_s));
}

uint64_t Hosts::sent_bytes(size_t host) {
  return std::stoull(run_in_namespace(hosts_.at(host), "awk '/uplink:/ { print $10 }' /proc/net/dev"));
}

void Hosts::reset_connections(size_t host, uint16_t port) {
  EXPECT_NE(run_in_namespace(hosts_.at(host), fmt::format("ss --kill --tcp --numeric --no-header sport = {}", port)),
            "");
}

std::string Hosts::run_in_namespace(const unique_fd& fd, const std::string& script) {
  Output output;
  spawner_.run([&] { output = run_program({"nsenter", "--net=" + file_of_namespace(fd), "sh", "-ec", script}); });
  EXPECT_EQ(output.code, 0) << script << "\n" << output;
  return output.out;
}

void Hosts::add_rule(const std::string& selector) {
  run_in_namespace(router_, fmt::format("ip rule add priority {} {} blackhole", ++rules_, selector));
  undo_ += fmt::format("ip rule delete priority {};", rules_);
}

}  // namespace voldfs::test
