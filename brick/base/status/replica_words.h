#pragma once

#include "brick/base/enum_words.h"

// The roles and states in the status of a replica. The numbers of Condition and EntryContent are stored, too.
namespace voldfs::status {

VOLDFS_ENUM(Role, kPrimary, kSecondary, kWitness);
VOLDFS_ENUM(PeerState, kInSync, kCatchingUp, kHealing, kAway, kWitness);
VOLDFS_ENUM(Slowness, kNone, kLink, kDisk);
VOLDFS_ENUM(EntryState, kSettled, kNeedsFsck, kTied, kWithheld, kDamaged);
VOLDFS_ENUM(EntryContent, kNone, kRanges, kWhole, kTree);

// What a replica knows of its own tree, from the worst candidate for primary to the best.
VOLDFS_ENUM(Condition,
            kUnusable,   // blank, partly healed, or a witness: never a primary
            kLostCache,  // a power loss or a failed sync may have taken what was not synced
            kInexact,    // it has all that it has acknowledged, and perhaps more: after a kill or a failed update
            kExact);     // exactly at its position
static_assert(Condition::kExact == Condition{3} && EntryContent::kWhole == EntryContent{2});

}  // namespace voldfs::status
