#include "dht/cache/known_listings.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <cstring>
#include <filesystem>
#include <set>
#include <string>
#include <vector>

#include "dht/route/backup_copies.h"
#include "dht/components.h"
#include "fuse/coherence/listing_cache.h"
#include "tests/lib/meanwhile.h"
#include "tests/lib/mount.h"

// A small directory is listed once more from memory, and never without a name that is there.
namespace voldfs::test {
namespace {

using NameSet = std::set<std::string>;
constexpr uint32_t kAttrRoom = 32u << 10;

class Listings : public testing::Test {
 protected:
  Listings() {
    other_.volume->components().backups.tell_all();  // which takes back what is told before
    dir_ = mount_.volume->lookup(mount_.root, "dir", kRoot)->node;
  }

  uint16_t home() const { return dir_->record().home; }
  uint16_t away() const { return home() == 1 ? 2 : 1; }
  std::string make(TreeMount& mount, uint16_t brick) {
    const dht::NodePtr& dir = &mount == &mount_ ? dir_ : others_;
    const std::string name = cluster_.name_at(brick, dir, std::to_string(made_++) + "-");
    mount.file(dir, name);
    mount.volume->tell_releases();
    mount.volume->components().backups.tell_all();
    names_.insert(name);
    return name;
  }
  // Holds what is listed with attributes, as the kernel does. `at_most`: entries beside "." and "..".
  NameSet list(size_t at_most = SIZE_MAX) {
    const auto stream = fuse::open_listing(*mount_.volume, dir_, kRoot).value().stream;
    NameSet names;
    uint64_t cookie = 0, before = 0;
    const auto take = [&](const dht::ListedEntry& entry) {
      if (entry.has_attr) held_.push_back(entry.entry.node);
      if (entry.name[0] != '.') names.insert(entry.name);
      cookie = entry.cookie;
      return true;
    };
    do {
      before = cookie;
      EXPECT_EQ(code(mount_.volume->read_directory(*stream, cookie, kAttrRoom, kRoot, take)), 0);
    } while (cookie != before && names.size() < at_most);
    return names;
  }
  int requests_of_listing() {
    const RequestCount requests(*mount_.volume);
    EXPECT_EQ(list(), names_);
    return requests.count();
  }
  wire::Attr stat() { return mount_.volume->getattr(dir_, nullptr, kRoot).value().attr; }

  Cluster cluster_{Cluster::Options{}};
  TreeMount mount_{cluster_}, other_{cluster_};
  const dht::NodePtr others_ = other_.directory(other_.root, "dir");
  dht::NodePtr dir_;
  NameSet names_;
  int made_ = 0;
  std::vector<dht::NodePtr> held_;
};

// The answer to the change tells the directory's attributes under a new grant, but not its set.
TEST_F(Listings, OtherLetsTheSetGrow_ThenOwnChangeAtHome_AllNamesAreListed) {
  make(other_, away());
  make(mount_, home());
  EXPECT_EQ(list(), names_);
}

TEST_F(Listings, OtherLetsTheSetGrow_RightBeforeThePage_TheListingIsNotKept) {
  {
    const Meanwhile meanwhile(mount_, {{wire::Op::kReaddir, home(), [this] { make(other_, away()); }}});
    EXPECT_EQ(list(), NameSet{});
    EXPECT_TRUE(meanwhile.all_done());
  }
  EXPECT_FALSE(fuse::is_listing_current(mount_.volume->grants(), dir_));
  EXPECT_EQ(list(), names_);
  EXPECT_TRUE(fuse::is_listing_current(mount_.volume->grants(), dir_));
}

TEST_F(Listings, OwnCreateLetsTheSetGrowAndFails_TheListingIsNotKept) {
  list();
  ASSERT_TRUE(fuse::is_listing_current(mount_.volume->grants(), dir_));
  mount_.volume->components().rpc.before_request = [](uint16_t, const wire::Request& request) {
    return request.header().op == static_cast<uint16_t>(wire::Op::kMknod) ? fail(EIO) : Result<void>();
  };
  EXPECT_EQ(code(mount_.volume->mknod(dir_, cluster_.name_at(away(), dir_), S_IFREG | 0644, 0, kRoot)), EIO);
  mount_.volume->components().rpc.before_request = nullptr;
  EXPECT_FALSE(
      fuse::is_listing_current(mount_.volume->grants(), dir_));  // nobody would recall it for a name on the new brick
}

class FilledListings : public Listings {
 protected:
  static constexpr int kFilesOfBrick = 6;

  FilledListings() {
    for (int i = 0; i < kFilesOfBrick; ++i) make(other_, home()), make(other_, away());
    // So that one reading is all that the time of access wants: two stamps of a brick's clock may be equal.
    EXPECT_TRUE(wait_until(10'000, [this] { return is_behind_last_change(); }));
    stat();
  }

  bool is_behind_last_change() const {
    struct stat on_brick;
    timespec now;
    EXPECT_EQ(::stat((cluster_.brick_path(home()) / "dir").c_str(), &on_brick), 0);
    ::clock_gettime(CLOCK_REALTIME_COARSE, &now);
    return std::pair(on_brick.st_ctim.tv_sec, on_brick.st_ctim.tv_nsec) < std::pair(now.tv_sec, now.tv_nsec);
  }
  // 1 where bricks note no time of access (noatime), so that it is never known to be up to date.
  int requests_for_atime() {
    const wire::Attr attr = dir_->directory().attrs.of(home()).value().attr;
    return std::pair(attr.atime, attr.atime_ns) <= std::pair(attr.ctime, attr.ctime_ns) ? 1 : 0;
  }
};

TEST_F(FilledListings, BegunAndBegunAgain_BricksListOnce) {
  const RequestCount requests(*mount_.volume);
  EXPECT_EQ(list(1).size(), names_.size());  // the first read has room for all
  stat();
  EXPECT_EQ(requests.count(), 2);
  EXPECT_EQ(list(), names_);
  EXPECT_EQ(requests.count(), 2 + requests_for_atime());
}

TEST_F(FilledListings, FetchedForLookups_HomeIsAskedForTheTimeOfAccessAlone) {
  for (const std::string& name : names_) held_.push_back(mount_.volume->lookup(dir_, name, kRoot).value().node);
  // The first lookups do not tell a walk from a few names.
  for (const uint16_t brick : {home(), away()})
    EXPECT_EQ(code(mount_.volume->lookup(dir_, cluster_.name_at(brick, dir_, "missing"), kRoot)), ENOENT);
  EXPECT_EQ(requests_of_listing(), 1);

  const RequestCount requests(*mount_.volume);
  const wire::Attr attr = stat();
  EXPECT_EQ(requests.count(), 0);
  struct stat on_brick;
  ASSERT_EQ(::stat((cluster_.brick_path(home()) / "dir").c_str(), &on_brick), 0);
  EXPECT_EQ(dir_->directory().attrs.of(home())->attr.atime_ns, on_brick.st_atim.tv_nsec);
  EXPECT_GE(attr.atime, on_brick.st_atim.tv_sec);
}

TEST_F(FilledListings, FilesAreForgotten_TheirAttributesComeWithTheListingAgain) {
  list();
  held_.clear();
  EXPECT_EQ(requests_of_listing(), 2);
  EXPECT_EQ(held_.size(), names_.size());
}

TEST_F(FilledListings, NamesChange_ByEitherMountAtEitherBrick_AreListed) {
  for (TreeMount* mount : {&mount_, &other_}) {
    for (const uint16_t brick : {home(), away()}) {
      const dht::NodePtr& dir = mount == &mount_ ? dir_ : others_;
      list();
      const std::string name = cluster_.name_at(brick, dir, "directory");  // of which no attributes are wanted
      mount->directory(dir, name);
      names_.insert(name);
      EXPECT_EQ(list(), names_);
      ASSERT_EQ(code(mount->volume->rmdir(dir, name, kRoot)), 0);
      names_.erase(name);
      EXPECT_EQ(list(), names_);
    }
  }
}

class FilledListingsFault : public FilledListings {};

// The file has come into the directory on its brick without a recall, for the name was another brick's.
TEST_F(FilledListingsFault, AuthorityLosesAStub_ItsFileIsListed) {
  const std::string old_name = cluster_.name_at(home(), other_.root, "old"), name = cluster_.name_at(away(), dir_);
  other_.file(other_.root, old_name);
  list();
  ASSERT_EQ(code(other_.volume->rename(other_.root, old_name, others_, name, 0, kRoot)), 0);
  other_.volume->components().finished_txns.tell_all();
  cluster_.stop(away());
  ASSERT_TRUE(std::filesystem::remove(cluster_.brick_path(away()) / "dir" / name));
  cluster_.restart(away());
  cluster_.reboot_host(away());
  ASSERT_EQ(code(mount_.volume->lookup(dir_, cluster_.name_at(away(), dir_, "missing"), kRoot)), ENOENT);
  names_.insert(name);
  EXPECT_EQ(list(), names_);
}

TEST_F(FilledListings, OlderBrick_TimeOfAccessIsAskedFor) {
  mount_.volume->components().rpc.before_request = [](uint16_t, const wire::Request& request) {
    if (request.header().op == static_cast<uint16_t>(wire::Op::kReaddir)) {
      wire::ReaddirBody body;
      std::memcpy(&body, request.body().data(), sizeof body);
      body.flags &= ~wire::kReaddirTellAfter;
      const_cast<wire::Request&>(request) = wire::Request(wire::Op::kReaddir, body);
    }
    return Result<void>();
  };
  EXPECT_EQ(list(), names_);
  const RequestCount requests(*mount_.volume);
  stat();
  EXPECT_EQ(requests.count(), 1);
}

TEST(KnownListings, BeyondTheBound_TheOldestGo) {
  using dht::KnownListings;
  dht::Grants grants;
  grants.lease_renewed(1, boottime_ms() + 3'600'000);
  KnownListings listings(grants);
  const std::string name(224, 'n');
  const auto directory_of = [&](size_t bytes) {
    const auto dir = std::make_shared<dht::Node>(Id::random(), wire::ObjectType::kDirectory);
    wire::DirRecord record{};
    record.epoch = 1;
    dir->update_record(record);
    const std::vector<dht::DirentView> entries(bytes / 256, {.name = name});
    const wire::ReaddirReply told{0, static_cast<uint32_t>(entries.size()), 1, {}};
    listings.note(*dir, dir->directory().changes.count(), told, entries, {1, grants.ask(1).generation, 1, true});
    return dir;
  };
  EXPECT_FALSE(listings.find(*directory_of(KnownListings::kPartBytesMax + 256), 1));
  std::vector<dht::NodePtr> all;
  for (size_t bytes = 0; bytes < KnownListings::kBytesMax; bytes += KnownListings::kPartBytesMax)
    all.push_back(directory_of(KnownListings::kPartBytesMax));
  EXPECT_FALSE(listings.find(*all.front(), 1));
  EXPECT_TRUE(listings.find(*all[2], 1));
  EXPECT_TRUE(listings.find(*all.back(), 1));
}

}  // namespace
}  // namespace voldfs::test
