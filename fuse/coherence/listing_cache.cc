#include "fuse/coherence/listing_cache.h"

#include <utility>

#include "dht/node/refs.h"
#include "fuse/coherence/kernel_inode.h"

namespace voldfs::fuse {

namespace {

// A stream whose entries the kernel adds to its listing.
class ListingReader final : public dht::ListingObserver {
 public:
  explicit ListingReader(dht::NodePtr dir) : dir_(std::move(dir)) {}
  ~ListingReader() override {
    if (has_begun_) inode_of(*dir_).use_listing([](KernelListing& listing) { listing.end_reading(); });
  }
  ListingReader(const ListingReader&) = delete;
  ListingReader& operator=(const ListingReader&) = delete;

  void started(uint64_t changes, const dht::Grant& set) override {
    inode_of(*dir_).use_listing([&](KernelListing& listing) {
      if (!std::exchange(has_begun_, true)) listing.begin_reading(changes);
      listing.note(set);
    });
  }
  void read(const dht::Grant& grant) override {
    inode_of(*dir_).use_listing([&grant](KernelListing& listing) { listing.note(grant); });
  }

 private:
  const dht::NodePtr dir_;
  bool has_begun_ = false;
};

ListingUse choose_listing_use(dht::Volume& volume, const dht::NodePtr& dir) {
  // If the listing is dropped under a reader, that reader goes on at a cookie of the stream that has filled it.
  if (!dir->is_directory() || !volume.are_cookies_shared(*dir)) return ListingUse::kUnused;
  if (is_listing_current(volume.grants(), dir)) return ListingUse::kKept;
  bool is_renewed = false;
  inode_of(*dir).use_listing([&is_renewed](KernelListing& listing) { is_renewed = listing.renew(); });
  return is_renewed ? ListingUse::kRenewed : ListingUse::kUnused;
}

}  // namespace

Result<OpenListing> open_listing(dht::Volume& volume, const dht::NodePtr& dir, const dht::Caller& caller) {
  const ListingUse use = choose_listing_use(volume, dir);
  auto stream =
      volume.open_directory(dir, caller, use == ListingUse::kUnused ? nullptr : std::make_unique<ListingReader>(dir));
  if (!stream) return fail(stream.error());
  return OpenListing{std::move(*stream), use};
}

bool is_listing_current(const dht::Grants& grants, const dht::NodePtr& dir) {
  KernelListing listing;
  inode_of(*dir).use_listing([&listing](const KernelListing& now) { listing = now; });
  const dht::OwnChanges& changes = dir->directory().changes;
  if (listing.changes() != changes.count() || changes.is_in_flight()) return false;
  if (listing.grants().size() < dht::set_of(dir).size()) return false;  // this mount has let the set grow
  return dht::Grants::Delivery(grants).seconds(dir->id(), listing.grants()) > 0;
}

}  // namespace voldfs::fuse
