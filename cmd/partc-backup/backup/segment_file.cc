#include "cmd/partc-backup/backup/segment_file.h"

#include <fcntl.h>

#include <filesystem>

#include "cmd/partc-backup/backup/files.h"

namespace cantle::backup {

base::Status write_segment(const std::string& path, Cut& cut) {
  const std::filesystem::path file(path);
  return write_segment(*storage::open_local(file.has_parent_path() ? file.parent_path() : "."), file.filename(), cut);
}

base::Status write_segment(storage::Storage& folder, const std::string& name, Cut& cut) {
  TRY_ASSIGN(const auto upload, folder.put(name));
  const auto write = upload->writer();
  uint64_t start = 0;
  for (size_t i = 0; i < cut.changes.size(); i++) {
    DataWriter out([&](uint64_t offset, std::string_view bytes) { return write(start + offset, bytes); });
    TRY(cut.changes[i].for_each(std::bind_front(&DataWriter::add, &out)));
    TRY(out.flush());
    cut.segment.tables[i].bytes = out.written().bytes;
    cut.segment.tables[i].crc = out.written().crc;
    start += out.written().bytes;
  }
  const auto trailer = segment_trailer(cut.segment);
  TRY(write(start, trailer));
  return upload->commit(start + trailer.size());
}

}  // namespace cantle::backup
