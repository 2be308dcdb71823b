#include "brick/replica/tree/prefetcher.h"

#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/syscall.h>

#include "tests/lib/failing_call.h"
#include "tests/unit/brick/replica/heal/scripted_primary.h"

namespace voldfs::replica {
namespace {

class PrefetcherTest : public HealFixture {
 protected:
  static constexpr size_t kPages = 1'024, kPageBytes = 4'096;

  // More at once than the ring takes.
  void expect_only_partly_written_pages_read() {
    write("file", kPages * kPageBytes);
    const unique_fd file = open("file");
    ASSERT_EQ(::fsync(file.get()), 0);
    ASSERT_EQ(::posix_fadvise(file.get(), 0, 0, POSIX_FADV_DONTNEED), 0);
    const InodeKey key = source.tree().key_of(file.get()).value();
    std::vector<Item> items{{Item::Kind::kEntry, store::kRootKey, "absent"}, {Item::Kind::kData, {9, 9}, {}, 1, 2}};
    for (uint64_t page = 0; page < kPages; page += 4) {
      items.push_back({Item::Kind::kData, key, {}, page * kPageBytes + 512, (page + 2) * kPageBytes + 1});
      items.push_back({Item::Kind::kData, key, {}, (page + 3) * kPageBytes, (page + 4) * kPageBytes});
    }
    Prefetcher(source.tree()).read(items);

    void* const mapping = ::mmap(nullptr, kPages * kPageBytes, PROT_READ, MAP_SHARED, file.get(), 0);
    std::vector<unsigned char> cached(kPages);
    ASSERT_EQ(::mincore(mapping, kPages * kPageBytes, cached.data()), 0);
    ::munmap(mapping, kPages * kPageBytes);
    for (size_t page = 0; page < kPages; ++page) ASSERT_EQ(cached[page] & 1, page % 2 == 0) << page;
  }
};

TEST_F(PrefetcherTest, Writes_HaveTheirEdgesRead) { expect_only_partly_written_pages_read(); }

TEST_F(PrefetcherTest, KernelRefusesIoUring_TheyAreReadAllTheSame) {
  test::with_failing_call({SYS_io_uring_setup, EPERM}, [&] { expect_only_partly_written_pages_read(); });
}

}  // namespace
}  // namespace voldfs::replica
