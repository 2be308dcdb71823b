#pragma once

#include <memory>

#include "dht/volume.h"
#include "fuse/coherence/kernel_listing.h"

// Decides whether an open of a directory may use the listing that the kernel caches.
namespace voldfs::fuse {

struct OpenListing {
  std::shared_ptr<dht::DirStream> stream;
  ListingUse use;
};
Result<OpenListing> open_listing(dht::Volume& volume, const dht::NodePtr& dir, const dht::Caller& caller);

// Whether the directory's names are what they were when the kernel's listing was begun.
bool is_listing_current(const dht::Grants& grants, const dht::NodePtr& dir);

}  // namespace voldfs::fuse
