#include "dht/listing/dir_stream.h"

// Opening and reading directories.
namespace voldfs::dht {

bool Volume::is_listing_current(const NodePtr& dir) const {
  KernelListing listing;
  dir->use_kernel_listing([&listing](const KernelListing& now) { listing = now; });
  if (listing.changes() != dir->changes.load() || dir->changing.load() != 0) return false;
  if (listing.grants().size() < impl_->set_of(dir).size()) return false;  // this mount has let the set grow
  return Grants::Delivery(impl_->grants).seconds(dir->id(), listing.grants()) > 0;
}

ListingUse Volume::listing_use(const DirStream& stream) const { return stream.listing_use(); }

Result<std::shared_ptr<DirStream>> Volume::open_directory(const NodePtr& dir, const Caller&) {
  if (!dir->is_directory()) return fail(ENOTDIR);
  ListingUse use = ListingUse::kUnused;
  // If the listing is dropped under a reader, that one goes on at a cookie of the stream that has filled it. That is
  // not possible while two bricks may tell of one name: then each stream remembers what it has listed.
  if (are_names_at_authorities(*impl_, *dir)) {
    if (is_listing_current(dir)) use = ListingUse::kKept;
    else
      dir->use_kernel_listing([&use](KernelListing& listing) {
        if (listing.renew()) use = ListingUse::kRenewed;
      });
  }
  return std::make_shared<DirStream>(*impl_, dir, use);
}

Result<void> Volume::read_directory(DirStream& stream, uint64_t cookie, uint32_t attr_room, const Caller& caller,
                                    const std::function<bool(const ListedEntry&)>& take) {
  return stream.read(cookie, attr_room, caller, take);
}

}  // namespace voldfs::dht
