#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/spawner.h"

namespace voldfs::test {

// Network namespaces that stand for hosts. One more routes between them, and can drop packets silently. None has a way
// to the machine's own network. The hosts send Ethernet frames of 1500 bytes, and use TCP CUBIC. Failures are gtest's.
// One thread.
class Hosts {
 public:
  explicit Hosts(size_t count);

  size_t size() const { return hosts_.size(); }
  static std::string address(size_t host);
  std::string namespace_file(size_t host) const;  // for setns(2), in any process

  void drop(size_t from, size_t to);  // every packet in that direction
  // Only those to this port. Connections that `to` makes go on working.
  void drop(size_t from, size_t to, uint16_t port);
  // Only those of more than 1000 bytes, as a switch port with too small an MTU does.
  void drop_large_frames(size_t from, size_t to);
  void isolate(size_t host);
  void reconnect_all();
  void limit_sending(size_t host, unsigned mbit_per_s);
  void limit_receiving(size_t host, unsigned mbit_per_s);
  uint64_t sent_bytes(size_t host);
  void reset_connections(size_t host, uint16_t port);  // those that it has accepted there

 private:
  void add_rule(const std::string& selector);
  std::string run_in_namespace(const unique_fd& fd, const std::string& script);

  Spawner spawner_;
  unique_fd router_;
  std::vector<unique_fd> hosts_;
  size_t rules_ = 0;
  std::string undo_;  // the script that deletes the router's rules
};

}  // namespace voldfs::test
