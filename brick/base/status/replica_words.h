#pragma once

#include "brick/base/enum_words.h"

// The roles and states in the status of a replica. The numbers of Condition and EntryContent are stored, too.
namespace voldfs::status {

VOLDFS_ENUM(Role, kPrimary, kSecondary, kWitness);
VOLDFS_ENUM(PeerState, kInSync, kCatchingUp, kHealing, kAway, kWitness);
VOLDFS_ENUM(Slowness, kNone, kLink, kDisk);
VOLDFS_ENUM(EntryState, kSettled, kNeedsFsck, kTied, kWithheld, kDamaged);
VOLDFS_ENUM(EntryContent, kNone, kRanges, kWhole, kTree);

// How far a replica's copy can be trusted, in order from the worst candidate for primary to the best.
VOLDFS_ENUM(Condition,
            kUnusable,   // The copy is empty, partly healed or a witness's, so the replica cannot become the primary.
            kLostCache,  // Unsynced changes may have been lost through a power loss or a failed sync.
            kInexact,    // After a kill or a failed update, the copy has all acknowledged changes, and perhaps more.
            kExact);     // The copy has exactly the changes up to its position.
static_assert(Condition::kExact == Condition{3} && EntryContent::kWhole == EntryContent{2});

}  // namespace voldfs::status
