#pragma once

#include <sched.h>

#include <cstdint>

namespace voldfs::server {

// Keeps a lane on the CPU of a client that runs on the same host. The client sleeps while the lane works and the lane
// while the client does, so that one warm CPU serves both; waking a sleeping one costs more than the whole request.
// The lane's thread only.
class LaneCpu {
 public:
  // Before a request is carried out. `wanted`: as RequestHeader::cpu; 0: any CPU.
  void follow(uint16_t wanted);

 private:
  void stay_on(const cpu_set_t& cpus);

  cpu_set_t all_{};  // where the thread may run at all
  bool know_all_ = false;
  uint16_t wanted_ = 0;    // by the last request
  uint16_t followed_ = 0;  // 0: none
};

}  // namespace voldfs::server
