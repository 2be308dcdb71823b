#include "tests/lib/managed_volume.h"

namespace voldfs::test {
namespace {

class RemovedBrick : public ManagedVolume {
 protected:
  // A brick's client closes its own after its threads have ended. Sockets and threads come and go for other reasons.
  static int eventfds_of_mount() {
    const Output count =
        shell("for p in /proc/[0-9]*; do grep -qx voldfs $p/comm && ls -l $p/fd; done | grep -c eventfd");
    return std::stoi(count.out);
  }
};

TEST_F(RemovedBrick, IdleMount_EndsItsClientAndKeepsItsFiles) {
  make_volume("vol");
  mnt_ = mount("vol", "transport=tcp,io-uring=off");
  const fs::path moved = mnt_ / name_on(1);
  std::ofstream open(moved);
  open << "before " << std::flush;
  const int before = eventfds_of_mount();

  const std::string leaving = spec(nodes_[1], "vol-brick");
  for (const char* step : {"start", "commit"})
    ASSERT_TRUE(eventually(
        [&] {
          return ctl(nodes_[0], {"volume", "remove-brick", "vol", leaving, step}).code == 0;
        },
        60s));
  EXPECT_TRUE(eventually([&] { return eventfds_of_mount() < before; }));
  open << "after";
  open.close();
  EXPECT_EQ(read_text(moved), "before after");

  ASSERT_TRUE(eventually([&] { return pid(1) == 0; }));
  fs::remove_all(brick(1, "vol"));  // it is not to be checked with the volume
}

}  // namespace
}  // namespace voldfs::test
