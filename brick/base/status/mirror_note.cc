#include "brick/base/status/mirror_note.h"

namespace voldfs {

status::Mirroring mirroring_of(const SnapshotList& list) {
  status::Mirroring records;
  status::read_value(status::Json::parse(list.mirroring.text, nullptr, /*allow_exceptions=*/false), records);
  return records;
}

MirrorNote next_note(const MirrorNote& note, const status::Mirroring& records, const Id& writer) {
  const bool is_read_only = records.mirror.has_value() && records.mirror->state != status::MirrorState::kPromoted;
  return {note.version + 1, is_read_only, writer,
          status::written(records).dump(-1, ' ', false, status::Json::error_handler_t::replace)};
}

}  // namespace voldfs
