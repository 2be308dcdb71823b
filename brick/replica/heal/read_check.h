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

// Reads at the primary what a heal would send, to meet an error before the target has changed. One thread.
class ReadCheck {
 public:
  ReadCheck(Tree& tree, const Journal& journal, const SourceDamage& damage, HealChannel& channel,
            HealProgress& progress);

  // Empties the list. An error that the heal could not skip aborts the channel with its path.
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
