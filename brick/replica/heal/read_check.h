#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "brick/replica/heal/heal_channel.h"
#include "brick/replica/heal/heal_source.h"
#include "brick/replica/heal/source_damage.h"
#include "brick/replica/heal/tree_reading.h"
#include "brick/replica/heal/work_list.h"

namespace voldfs::replica {

// A trial run of a heal's reads on the primary. It reads the inodes, entries and data that the heal would compare, and
// discards the results.
//
// A heal makes another replica, the target, equal to the primary, and a partly healed target cannot become primary. If
// the target has the only other usable copy, a read error on the primary halfway through would leave the replica set
// without any complete copy. So with HealOptions::reads_first, heal() runs this check before it changes the target.
// Only the heal's thread uses the object.
class ReadCheck {
 public:
  ReadCheck(Tree& tree, const Journal& journal, const SourceDamage& damage, HealChannel& channel,
            HealProgress& progress);

  // Reads everything in `list`, and empties the list. File data is read only if `with_data` is set. Damage is ignored
  // if the heal can continue by leaving the target's copy of that inode in place. Any other read error aborts the
  // channel with an error message that names the file.
  Result<void> read_all(WorkList& list, bool with_data);

 private:
  Result<void> read_inode(const InodeWork& work);
  Result<void> read_entries(int dir, const InodeWork& work);
  Result<void> read_data(const LinkedInode& file, const InodeWork& work);
  Result<void> check_link();

  Tree& tree_;
  const Journal& journal_;
  const SourceDamage& damage_;
  HealChannel& channel_;
  HealProgress& progress_;
  std::vector<std::byte> buffer_;
  int64_t link_checked_ms_ = 0;
};

}  // namespace voldfs::replica
