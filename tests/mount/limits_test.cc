#include <dirent.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <openssl/crypto.h>
#include <sched.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/descriptors.h"
#include "brick/base/unique_fd.h"
#include "brick/client/connection.h"
#include "brick/client/limits.h"
#include "dht/map/volume_map.h"
#include "fuse/protocol/limits.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"

// How many, how much memory; and clients and bricks that do not answer.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

constexpr uint64_t kMib = 1024;  // in KiB, as memory is counted here
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
constexpr bool kSanitized = true;  // with memory of its own
#else
constexpr bool kSanitized = false;
#endif

dht::VolumeMap map_of(const MountedVolume& volume) {
  std::ifstream text(volume.map_file());
  auto map = dht::VolumeMap::parse(std::string(std::istreambuf_iterator<char>(text), {}));
  EXPECT_TRUE(map);
  return map ? *map : dht::VolumeMap{};
}

// Of a directory of the volume, from whichever brick has it.
Id directory_id(const MountedVolume& volume, const std::string& path) {
  Id id;
  for (size_t brick = 0; brick < map_of(volume).bricks.size(); ++brick)
    if (::getxattr((volume.brick_path(brick) / path).c_str(), "trusted.voldfs.id", &id, sizeof id) == sizeof id)
      return id;
  ADD_FAILURE() << "no brick has " << path;
  return id;
}

client::ClientOptions options_of(const MountedVolume& volume) {
  client::ClientOptions options;
  options.volume = map_of(volume).volume;
  options.client = Id::random();
  options.secret = *dht::read_secret(volume.map_file().string() + ".secret");
  options.use_unix_sockets = false;
  return options;
}

class Limits : public testing::Test {};
class LimitsFault : public testing::Test {
 protected:
  // Whether one more reader is answered while these wait. He is joined with them.
  static bool reads_meanwhile(std::vector<std::thread>& readers, const std::function<bool()>& reads) {
    const auto is_read = std::make_shared<std::atomic<bool>>(false);
    readers.emplace_back([is_read, reads] { *is_read = reads(); });
    return wait_until(20'000, [&] { return is_read->load(); });
  }
  // So many files of brick 0, and one at least of brick 1, by their names.
  static std::array<std::vector<std::string>, 2> make_files(const MountedVolume& volume, const fs::path& mount,
                                                            size_t count) {
    std::array<std::vector<std::string>, 2> of_brick;
    for (int i = 0; of_brick[0].size() < count || of_brick[1].empty(); ++i) {
      const std::string name = "f" + std::to_string(i);
      EXPECT_EQ(write_file(mount / name, 10), 0);
      fs::resize_file(mount / name, 1u << 20);  // of a smaller one nothing is read ahead when much is on its way
      of_brick[fs::exists(volume.brick_path(0) / name) ? 0 : 1].push_back(name);
    }
    return of_brick;
  }
  // By a mapping: for pread(2) the kernel asks for the attributes first, and those requests have no bound.
  static bool reads_by_mapping(const unique_fd& fd) {
    void* const memory = ::mmap(nullptr, 10, PROT_READ, MAP_SHARED, fd.get(), 0);
    const bool is_read = memory != MAP_FAILED && *static_cast<volatile char*>(memory) == 'x';
    ::munmap(memory, 10);
    return is_read;
  }
};

TEST_F(LimitsFault, FrozenClient_ChangeOfAnotherWaitsForItsLeaseAndNoLonger) {
  constexpr int kFiles = 8;
  MountedVolume volume(MountedVolume::Options{2, {"--lease_ms=2000"}, {}});
  const fs::path frozen = volume.mount("transport=tcp"), other = volume.mount();
  const auto name = [](const char* kind, int i) { return kind + std::to_string(i); };
  struct stat stat {};
  std::vector<unique_fd> open;  // by way of the daemon, with pages
  for (int i = 0; i < kFiles; ++i) {
    ASSERT_EQ(write_file(other / name("f", i), 10), 0);
    ASSERT_EQ(fails(::stat((frozen / name("f", i)).c_str(), &stat)), 0);
    open.emplace_back(::open((frozen / name("f", i)).c_str(), O_RDONLY | O_CLOEXEC));
    char byte = 0;
    ASSERT_EQ(::pread(open.back().get(), &byte, 1, 0), 1);
  }
  ASSERT_EQ(::kill(volume.client(0).pid(), SIGSTOP), 0);
  for (int i = 0; i < kFiles; ++i) {
    EXPECT_EQ(write_file(other / name("f", i), 20), 0) << i;
    EXPECT_EQ(fails(::rename((other / name("f", i)).c_str(), (other / name("g", i)).c_str())), 0);
  }
  // The first change at each brick waits; then its lease is over, and nobody waits for it any more.
  int waits = 0;
  for (size_t brick = 0; brick < 2; ++brick) waits += volume.brick_status(brick)["leases"]["expiries"].get<int>();
  EXPECT_GT(waits, 0);
  EXPECT_LT(waits, kFiles);
  // While it is still frozen its kernel answers nothing from memory either: it asks, and waits.
  std::atomic<pid_t> asker = 0;
  std::atomic<bool> is_answered = false;
  const std::jthread asking([&] {
    struct stat old {};
    const fs::path path = frozen / name("f", 0);
    asker = ::gettid();
    EXPECT_EQ(fails(::stat(path.c_str(), &old)), ENOENT);
    is_answered = true;
  });
  EXPECT_TRUE(wait_until(20'000, [&] {
    return is_answered ||
           read_text("/proc/self/task/" + std::to_string(asker) + "/stat").find(") S ") != std::string::npos;
  }));
  EXPECT_FALSE(is_answered);
  ASSERT_EQ(::kill(volume.client(0).pid(), SIGCONT), 0);
  // From the first call on: what the kernel was told has ended with the lease.
  for (int i = 0; i < kFiles; ++i) {
    EXPECT_EQ(fails(::stat((frozen / name("f", i)).c_str(), &stat)), ENOENT) << i;
    ASSERT_EQ(fails(::stat((frozen / name("g", i)).c_str(), &stat)), 0) << i;
    EXPECT_EQ(stat.st_size, 20);
    char content[32];
    EXPECT_EQ(::pread(open[static_cast<size_t>(i)].get(), content, sizeof content, 0), 20) << i;
  }
}

// What the kernel reads ahead has a bound over all bricks (fuse/protocol/limits.h, kBackgroundMax).
TEST_F(LimitsFault, ManyPagesWaitForABrick_AnothersAreRead) {
  constexpr size_t kReaders = fuse::kBackgroundMax + 50;
  MountedVolume volume(2);
  const auto of_brick = make_files(volume, volume.mount("transport=tcp"), kReaders);
  const fs::path cold = volume.mount("transport=tcp");  // its kernel has read nothing yet
  const auto open = [&](const std::string& name) {
    return unique_fd(::open((cold / name).c_str(), O_RDONLY | O_CLOEXEC));
  };
  std::vector<unique_fd> files;
  for (size_t i = 0; i < kReaders; ++i) files.push_back(open(of_brick[0][i]));
  const unique_fd other = open(of_brick[1][0]);
  const unique_fd direct(::open((cold / of_brick[0][0]).c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC));
  volume.take_down(0);
  std::atomic<size_t> done = 0;
  std::vector<std::thread> readers;
  ssize_t read_directly = 0;
  readers.emplace_back([&] {  // several pages too, but somebody waits for them
    alignas(4096) static char pages[4 * 4096];
    read_directly = ::pread(direct.get(), pages, sizeof pages, 0);
  });
  for (const unique_fd& file : files) readers.emplace_back([&] { done += reads_by_mapping(file); });
  EXPECT_TRUE(wait_until(20'000, [&] { return volume.requests(1, "read") > kReaders; })) << volume.requests(1, "read");
  EXPECT_TRUE(reads_meanwhile(readers, [&] { return reads_by_mapping(other); }));
  EXPECT_EQ(done, 0u);
  volume.start_brick(0);
  for (std::thread& reader : readers) reader.join();
  EXPECT_EQ(done, kReaders);
  EXPECT_EQ(read_directly, 4 * 4096);
}

// A close is told of in the background, too, and the locks that go with it have to be given back.
TEST_F(LimitsFault, ManyLockedFilesOfABrickAreClosed_AnothersAreRead) {
  constexpr size_t kFiles = fuse::kBackgroundMax + 50;
  MountedVolume volume(2);
  const auto of_brick = make_files(volume, volume.mount("transport=tcp"), kFiles);
  const fs::path cold = volume.mount("transport=tcp");
  std::vector<unique_fd> files;
  for (size_t i = 0; i < kFiles; ++i) {
    files.emplace_back(::open((cold / of_brick[0][i]).c_str(), O_RDONLY | O_CLOEXEC));
    ASSERT_EQ(fails(::flock(files.back().get(), LOCK_EX)), 0) << i;
  }
  const unique_fd other(::open((cold / of_brick[1][0]).c_str(), O_RDONLY | O_CLOEXEC));
  volume.take_down(0);
  const uint64_t before = volume.requests(1, "release");
  files.clear();
  EXPECT_TRUE(wait_until(20'000, [&] { return volume.requests(1, "release") >= before + fuse::kBackgroundMax; }));
  std::vector<std::thread> readers;
  EXPECT_TRUE(reads_meanwhile(readers, [&] { return reads_by_mapping(other); }));
  volume.start_brick(0);
  for (std::thread& reader : readers) reader.join();
  EXPECT_TRUE(wait_until(20'000, [&] { return volume.brick_status(0)["locks"] == 0; }));
}

// Over io_uring each CPU has a queue of its own.
TEST_F(LimitsFault, RequestsOfOneCpuAtOnce_OneWaitsForABrick_AnothersIsAnswered) {
  MountedVolume volume(2);
  const fs::path mount = volume.mount("transport=tcp");
  const auto of_brick = make_files(volume, mount, 1);
  const fs::path cold = volume.mount("transport=tcp");
  struct stat stat {};
  ASSERT_EQ(fails(::stat((cold / of_brick[1][0]).c_str(), &stat)), 0);
  ASSERT_EQ(write_file(cold / "opened", 1), 0);  // the last file that was, and it is no more
  ASSERT_EQ(fails(::unlink((cold / "opened").c_str())), 0);
  const dht::VolumeMap map = map_of(volume);
  std::array<std::vector<std::string>, 2> missing;  // names that would be on either brick
  constexpr size_t kRounds = 50;
  for (int i = 0; missing[0].size() < kRounds || missing[1].size() < kRounds; ++i) {
    const std::string name = "missing" + std::to_string(i);
    missing[map.layouts[0].place(kRootId, name) == map.bricks[0].ordinal ? 0 : 1].push_back(name);
  }
  volume.take_down(0);
  const auto looks = [&cold](const std::string& name) {
    cpu_set_t first;
    CPU_ZERO(&first);
    CPU_SET(0, &first);
    ::sched_setaffinity(0, sizeof first, &first);
    struct stat stat {};
    return fails(::stat((cold / name).c_str(), &stat)) == ENOENT;
  };
  std::vector<std::thread> threads;
  bool is_answered = true;
  for (size_t i = 0; i < kRounds && is_answered; ++i) {
    threads.emplace_back([&looks, name = missing[0][i]] { EXPECT_TRUE(looks(name)); });
    is_answered = reads_meanwhile(threads, [&looks, name = missing[1][i]] { return looks(name); });
  }
  EXPECT_TRUE(is_answered);
  volume.start_brick(0);
  for (std::thread& thread : threads) thread.join();
}

TEST_F(LimitsFault, MoreWaitForABrickThanMay_AnothersAreServed) {
  MountedVolume volume(2);
  const fs::path mount = volume.mount("transport=tcp");
  fs::path of_brick[2];
  for (int i = 0; of_brick[0].empty() || of_brick[1].empty(); ++i) {
    const std::string name = "f" + std::to_string(i);
    ASSERT_EQ(write_file(mount / name, 10), 0);
    of_brick[fs::exists(volume.brick_path(0) / name) ? 0 : 1] = mount / name;
  }
  const unique_fd file(::open(of_brick[0].c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC));  // each read is a request
  const unique_fd other(::open(of_brick[1].c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC));
  const auto reads = [](const unique_fd& fd) {
    alignas(4096) std::array<char, 4096> buffer;
    return ::pread(fd.get(), buffer.data(), buffer.size(), 0) == 10;
  };
  ASSERT_TRUE(reads(file) && reads(other));
  volume.take_down(0);
  std::atomic<unsigned> done = 0, refused = 0;
  std::vector<std::thread> readers;
  for (unsigned i = 0; i < fuse::kWorkersMax; ++i) readers.emplace_back([&] { ++(reads(file) ? done : refused); });
  EXPECT_TRUE(wait_until(20'000, [&] { return refused == fuse::kWorkersMax - client::kDownWaitsMax; })) << refused;
  EXPECT_TRUE(reads_meanwhile(readers, [&] { return reads(other); }));
  EXPECT_EQ(done, 0u);
  volume.start_brick(0);
  for (std::thread& reader : readers) reader.join();
  EXPECT_EQ(done, client::kDownWaitsMax);
}

TEST_F(Limits, LockWaits_AsManyAsMayBe_AllGetItAtOnce_AndOneMoreIsRefused) {
  MountedVolume volume(1);
  const std::string path = volume.mount("transport=tcp") / "file";
  const auto open = [&path] { return unique_fd(::open(path.c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0644)); };
  ASSERT_TRUE(make_room_for_descriptors());
  const unique_fd holder = open(), late = open();
  ASSERT_EQ(fails(::flock(holder.get(), LOCK_EX)), 0);
  std::atomic<unsigned> locked = 0;
  std::vector<std::thread> threads;
  for (unsigned i = 0; i < fuse::kLockWaitsMax; ++i)
    threads.emplace_back([&] { locked += ::flock(open().get(), LOCK_SH) == 0; });
  const auto locks = [&] { return volume.brick_status(0)["locks"]; };
  auto seen = locks();
  while (seen <= fuse::kLockWaitsMax && wait_until(30'000, [&] { return locks() > seen; })) seen = locks();
  // Below the limit, one more would wait for the lock that this thread holds.
  if (seen == fuse::kLockWaitsMax + 1) EXPECT_EQ(fails(::flock(late.get(), LOCK_SH)), ENOLCK);
  else ADD_FAILURE() << "the brick's count of locks stays at " << seen << "\n" << volume.logs();
  EXPECT_EQ(fails(::flock(holder.get(), LOCK_UN)), 0);
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(locked, fuse::kLockWaitsMax);
  EXPECT_EQ(fails(::flock(late.get(), LOCK_SH)), 0);
}

// The files that find(1) comes to: what a directory does not list any more is passed over.
void find_files(const fs::path& top, const fs::path& below, std::multiset<fs::path>& files) {
  const std::unique_ptr<DIR, int (*)(DIR*)> stream(::opendir((top / below).c_str()), ::closedir);
  while (const dirent* entry = stream ? ::readdir(stream.get()) : nullptr) {
    const std::string name = entry->d_name;
    if (entry->d_type != DT_DIR) files.insert(below / name);
    else if (name != "." && name != "..") find_files(top, below / name, files);
  }
}

TEST_F(LimitsFault, BrickStaysDown_CostsItsOwnFilesAlone) {
  MountedVolume volume(2);
  const fs::path mount = volume.mount("on-brick-down=error");
  constexpr int kDirs = 8, kFiles = 8;
  const auto dir = [&](int d) { return "d" + std::to_string(d); };
  const dht::VolumeMap map = map_of(volume);
  const auto is_on = [&](size_t brick, int d, const std::string& name) {
    return map.layouts[0].place(directory_id(volume, dir(d)), name) == map.bricks[brick].ordinal;
  };
  for (int d = 0; d < kDirs; ++d) {
    ASSERT_EQ(fails(::mkdir((mount / dir(d)).c_str(), 0755)), 0);
    for (int i = 0; i < kFiles; ++i) ASSERT_EQ(write_file(mount / dir(d) / ("f" + std::to_string(i)), 10), 0);
    // The first name of a directory on a brick takes the directory's home, which may be the one that goes down.
    std::string first = "first";
    while (!is_on(1, d, first)) first += 't';
    ASSERT_EQ(write_file(mount / dir(d) / first, 10), 0);
  }
  // A directory that was renamed has its home on one brick and its name perhaps on the other.
  const auto renamed = [&](const std::string& in, int d) { return mount / in / ("renamed" + std::to_string(d)); };
  for (int d = 0; d < kDirs; ++d) {
    const fs::path before = mount / ("before" + std::to_string(d));
    ASSERT_EQ(fails(::mkdir(before.c_str(), 0755)), 0);
    ASSERT_EQ(fails(::mkdir((before / "below").c_str(), 0755)), 0);
    ASSERT_EQ(fails(::rename(before.c_str(), renamed(d % 2 ? dir(0) : "", d).c_str())), 0);
  }
  const fs::path other = volume.mount("on-brick-down=error");  // it knows nothing yet
  volume.take_down(0);
  for (int d = 0; d < kDirs; ++d) {
    struct stat stat {};
    const fs::path path = other / fs::relative(renamed(d % 2 ? dir(0) : "", d), mount);
    EXPECT_EQ(fails(::stat(path.c_str(), &stat)), 0) << path;
    EXPECT_EQ(fails(::stat((path / "below").c_str(), &stat)), 0) << path;
  }
  std::multiset<fs::path> found;
  find_files(other, "", found);
  int lost = 0, there = 0, made = 0, refused = 0;
  struct stat stat {};
  for (int d = 0; d < kDirs; ++d) {
    EXPECT_EQ(fails(::stat((mount / dir(d)).c_str(), &stat)), 0) << dir(d);  // also those whose home is down
    for (int i = 0; i < kFiles; ++i) {
      const fs::path name = fs::path(dir(d)) / ("f" + std::to_string(i));
      const bool on_other = fs::exists(volume.brick_path(1) / name);
      EXPECT_EQ(fails(::stat((mount / name).c_str(), &stat)), on_other ? 0 : EIO) << name;
      EXPECT_EQ(found.count(name), on_other ? 1u : 0u) << name;
      ++(on_other ? there : lost);
      const int missing = fails(::stat((mount / dir(d) / ("none" + std::to_string(i))).c_str(), &stat));
      EXPECT_TRUE(missing == ENOENT || missing == EIO) << std::strerror(missing);
      const std::string fresh = "new" + std::to_string(i);
      const int created = write_file(mount / dir(d) / fresh, 10);
      EXPECT_EQ(created, is_on(1, d, fresh) ? 0 : EIO) << dir(d) << "/" << fresh;
      ++(created == 0 ? made : refused);
    }
  }
  EXPECT_TRUE(lost > 0 && there > 0 && made > 0 && refused > 0)
      << lost << " " << there << " " << made << " " << refused;
  volume.start_brick(0);
  for (int d = 0; d < kDirs; ++d)
    for (int i = 0; i < kFiles; ++i) {
      const fs::path name = mount / dir(d) / ("f" + std::to_string(i));
      EXPECT_TRUE(wait_until(20'000, [&] { return ::stat(name.c_str(), &stat) == 0; })) << name;
    }
}

TEST_F(LimitsFault, Brick_IdleAndWithAThousandConnections_StaysSmall) {
  MountedVolume volume({.bricks = 1, .brick_flags = {"--lease_ms=600000"}});  // these sessions send no heartbeats
  const pid_t brick = volume.brick(0).pid();
  // OpenSSL 3.5 takes 1 MiB more than 3.0, and 10 KiB more for each connection.
  const bool has_larger_tls = ::OpenSSL_version_num() >= 0x30100000;
  // Its own memory. How much of the program and its libraries is mapped depends on the page cache, by 2 MiB.
  const std::string status = read_text("/proc/" + std::to_string(brick) + "/status");
  const uint64_t idle = std::stoull(status.substr(status.find("RssAnon:") + sizeof "RssAnon"));
  RecordProperty("idle_kib", std::to_string(idle));
  ASSERT_GT(idle, 0u);
  if (!kSanitized) {
    EXPECT_LT(idle, (has_larger_tls ? 5 : 3) * kMib);
  }
  constexpr size_t kConnections = 1000, kOfASession = 60;
  const auto map = map_of(volume);
  auto options = options_of(volume);
  client::BrickAddress address;
  address.brick = map.bricks[0].id, address.ordinal = 1, address.host = "127.0.0.1", address.port = map.bricks[0].port;
  std::vector<std::unique_ptr<client::Connection>> connections;
  uint64_t session = 0;
  for (size_t i = 0; i < kConnections; ++i) {
    if (i % kOfASession == 0) options.client = Id::random(), session = 0;
    auto connection = client::Connection::open(address, options, client::ConnectionKind::kRequests, session);
    ASSERT_TRUE(connection) << i << ": " << connection.error().code;
    session = (*connection)->welcome().session;
    connections.push_back(std::move(*connection));
  }
  // All of them are served, and a mount beside them.
  for (size_t i = 0; i < kConnections; ++i) {
    wire::Request request(wire::Op::kStatfs);
    request.header().session = connections[i]->welcome().session;
    request.header().slot = static_cast<uint16_t>(i % kOfASession);
    request.header().sequence = 1;
    ASSERT_TRUE(connections[i]->send(request)) << i;
    wire::Reply reply;
    ASSERT_TRUE(connections[i]->receive(reply, {})) << i;
    EXPECT_EQ(reply.header.status, 0) << i;
  }
  const fs::path mount = volume.mount();
  EXPECT_EQ(write_file(mount / "file", 1000), 0);
  const uint64_t connected = resident_kib(brick);
  RecordProperty("connected_kib", std::to_string(connected));
  if (!kSanitized) {
    EXPECT_LT(connected, (has_larger_tls ? 99 : 88) * kMib);  // OpenSSL 3.0 takes about 24 KiB of each connection
  }
}

TEST_F(LimitsFault, Brick_UnderLoad_StaysSmall) {
  MountedVolume volume(1);
  const fs::path mount = volume.mount("transport=tcp");
  constexpr size_t kSize = 4u << 20;
  std::atomic<bool> stop = false;
  std::atomic<int> errors = 0;
  std::vector<std::thread> threads;
  for (int t = 0; t < 8; ++t)
    threads.emplace_back([&, t] {
      for (int i = 0; !stop; ++i) {
        const fs::path file = mount / ("t" + std::to_string(t) + "-" + std::to_string(i % 4));
        errors += write_file(file, kSize) != 0;
        std::ifstream in(file, std::ios::binary);
        std::vector<char> content(kSize);
        errors += !in.read(content.data(), static_cast<std::streamsize>(content.size()));
      }
    });
  uint64_t most = 0;
  wait_until(3'000, [&] { return most = std::max(most, resident_kib(volume.brick(0).pid())), false; });
  stop = true;
  for (auto& thread : threads) thread.join();
  EXPECT_EQ(errors, 0);
  RecordProperty("loaded_kib", std::to_string(most));
  if (!kSanitized) {
    EXPECT_LT(most, 64 * kMib);
  }
}

TEST_F(LimitsFault, MapPort_TellsTheMapToWhoHasTheSecret_AndNothingElse) {
  // Derived from the process, so that tests at once do not share it.
  const uint16_t port = static_cast<uint16_t>(20'000 + ::getpid() % 4'000);
  MountedVolume volume(MountedVolume::Options{2, {"--map_port=" + std::to_string(port)}, {}});
  client::BrickAddress address;
  address.host = "127.0.0.1", address.port = port;
  const auto told = client::ask(address, options_of(volume), wire::Op::kMapGet);
  ASSERT_TRUE(told) << told.error().code;
  auto heard = dht::VolumeMap::parse({reinterpret_cast<const char*>(told->data()), told->size()});
  ASSERT_TRUE(heard);
  EXPECT_EQ(heard->volume, map_of(volume).volume);
  auto stranger = options_of(volume);
  stranger.secret.assign(stranger.secret.size(), 0);
  EXPECT_FALSE(client::ask(address, stranger, wire::Op::kMapGet));
  auto refused = client::Connection::open(address, options_of(volume), client::ConnectionKind::kRequests, 0);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, EPERM);
}

}  // namespace
}  // namespace voldfs::test
