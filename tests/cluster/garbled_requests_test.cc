#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <cstring>
#include <fstream>
#include <mutex>
#include <random>

#include "brick/base/disk/listing.h"
#include "tests/lib/steps.h"

// A client that has the secret and is out of its mind. The requests of real operations are recorded, and sent again
// with a few things changed: so they have ids, handles and transactions that exist, which a fuzzer does not guess, and
// get deep into the operations that change the disk. They may ruin the volume. But the bricks go on answering, start
// again, and touch nothing outside of their directories. VOLDFS_GARBLE_SEED: other changes.
namespace voldfs::test {
namespace {

constexpr int kRequests = 1'500;

struct Recorded {
  uint16_t brick;
  wire::RequestHeader header;
  std::array<std::byte, wire::kBodyMax> body;
  std::string name, name2;
  std::vector<std::byte> data;

  wire::Request request() const {
    wire::Request made(static_cast<wire::Op>(header.op), body, name, name2, data);
    made.header().body_size = header.body_size;
    made.header().flags = header.flags;
    return made;
  }
};

class GarbledRequests : public testing::TestWithParam<size_t> {
 protected:
  GarbledRequests() {
    const char* seed = ::getenv("VOLDFS_GARBLE_SEED");
    random_.seed(seed ? std::stoul(seed) : 1);
    std::ofstream(outside_ / "file") << "text";
  }

  void record(const Steps& operation) {
    TreeMount mount(cluster_);
    mount.volume->components().rpc.before_request = [this](uint16_t brick,
                                                           const wire::Request& request) -> Result<void> {
      Recorded copy{brick, request.header(), {}, std::string(request.name()), std::string(request.name2()), {}};
      std::ranges::copy(request.body(), copy.body.begin());
      copy.data.assign(request.data().begin(), request.data().end());
      const std::lock_guard lock(recording_);
      recorded_.push_back(std::move(copy));
      return {};
    };
    const StepNames names(cluster_, mount.root);
    operation.prepare(cluster_, mount, names);
    EXPECT_EQ(operation.run(mount, names), 0);
    change_objects(*mount.volume);
  }

  // Among them symbolic links that lead out of the brick.
  void change_objects(dht::Volume& volume) {
    const auto bytes = std::as_bytes(std::span("data"));
    const auto file = volume.create(volume.root(), "data", 0644, O_RDWR, kRoot).value();
    EXPECT_EQ(code(volume.write(file.file, 0, bytes, 0, kRoot)), 0);
    volume.release(file.file, kRoot);
    for (const dht::Entry& made : {file.entry, volume.mkdir(volume.root(), "folder", 0755, kRoot).value(),
                                   volume.symlink(volume.root(), "to_dir", outside_.path(), kRoot).value(),
                                   volume.symlink(volume.root(), "to_file", outside_ / "file", kRoot).value()}) {
      EXPECT_EQ(code(volume.setattr(made.node, nullptr, {}, wire::kSetUid | wire::kSetMtime, kRoot)), 0);
      EXPECT_EQ(code(volume.setxattr(made.node, "trusted.x", bytes, 0, kRoot)), 0);
      EXPECT_EQ(code(volume.removexattr(made.node, "trusted.x", kRoot)), 0);
    }
  }

  size_t below(size_t end) { return random_() % end; }
  const Recorded& any() { return recorded_[below(recorded_.size())]; }
  std::string any_name() {
    const std::string hostile[] = {".",
                                   "..",
                                   "../x",
                                   ".voldfs",
                                   "to_dir/file",
                                   outside_ / "file",
                                   std::string("..\0x", 4),
                                   std::string(wire::kNameMax, 'n')};
    return below(2) ? any().name : hostile[below(std::size(hostile))];
  }
  void garble(std::span<std::byte> bytes) {
    if (bytes.empty()) return;
    std::byte& byte = bytes[below(bytes.size())];
    const std::byte choices[] = {std::byte{0xff}, std::byte(below(8)), byte ^ std::byte(1 << below(8))};
    byte = choices[below(std::size(choices))];
  }
  // Most bodies begin with an id, or with an id and its handle.
  void graft(std::span<std::byte> body) {
    const size_t size = below(4) ? sizeof(Id) : sizeof(wire::ObjectRef);
    if (body.size() >= size) std::memcpy(&body[below((body.size() - size) / 8 + 1) * 8], any().body.data(), size);
  }
  Recorded garbled() {
    Recorded out = any();
    const auto body = std::span(out.body).first(out.header.body_size);
    for (size_t edits = below(4); edits > 0; --edits) {
      switch (below(7)) {
        case 0: out.brick = any().brick; break;
        case 1: out.name = out.name.empty() ? "" : any_name(); break;
        case 2: out.name2 = out.name2.empty() ? "" : any_name(); break;
        case 3: garble(out.data); break;
        case 4: graft(body); break;
        default: garble(body);
      }
    }
    return out;
  }

  // Whatever is done to a file changes its ctime.
  std::vector<std::string> look_outside() const {
    auto seen = names_in(AT_FDCWD, cluster_.brick_path(1).parent_path().c_str()).value();
    for (const std::string& path : {outside_.path(), outside_ / "file"}) {
      struct stat found {};
      EXPECT_EQ(::lstat(path.c_str(), &found), 0);
      seen.push_back(path + " " + std::to_string(found.st_ctim.tv_sec) + "." + std::to_string(found.st_ctim.tv_nsec));
    }
    return seen;
  }

  const PrivateDirectory outside_;
  Cluster cluster_{{.bricks = 3}};
  std::mt19937 random_;
  std::mutex recording_;
  std::vector<Recorded> recorded_;
};

TEST_P(GarbledRequests, OfAnOperation_BricksLiveAndStayInside) {
  const auto before = look_outside();
  record(operations_of_steps()[GetParam()]);
  int carried_out = 0;
  {
    const auto volume = cluster_.mount();
    for (int i = 0; i < kRequests; ++i) {
      const Recorded next = garbled();
      carried_out += volume->components().rpc.call(next.brick, next.request(), kRoot).has_value();
    }
    for (uint16_t brick = 1; brick <= cluster_.count(); ++brick)
      EXPECT_EQ(code(volume->components().rpc.call(brick, wire::Request(wire::Op::kStatus), kRoot)), 0);
  }
  EXPECT_GT(carried_out, kRequests / 50) << "they are refused too early to test anything";
  for (uint16_t brick = 1; brick <= cluster_.count(); ++brick) {
    cluster_.kill(brick);
    cluster_.restart(brick);
  }
  EXPECT_EQ(look_outside(), before);
}

INSTANTIATE_TEST_SUITE_P(Every, GarbledRequests, testing::Range<size_t>(0, operations_of_steps().size()),
                         [](const auto& info) { return operations_of_steps()[info.param].title; });

}  // namespace
}  // namespace voldfs::test
