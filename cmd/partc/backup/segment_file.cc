#include "cmd/partc/backup/segment_file.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>

#include "cmd/partc/backup/files.h"
#include "lib/daemon/output_file.h"

namespace cantle::backup {

base::Result<SegmentReader> open_segment(const std::string& path) {
  TRY_ASSIGN(const auto fd, open_descriptor(path, O_RDONLY));
  struct stat file {};
  if (::fstat(*fd, &file) != 0) return base::fail(base::errno_error("cannot read " + path, errno));
  return SegmentReader::open(path, file_reader(fd, path), static_cast<uint64_t>(file.st_size));
}

base::Status write_segment(const std::string& path, Cut& cut) {
  TRY_ASSIGN(const auto file, daemon::OutputFile::open(path, kBackupFileMode));
  const auto write = file_writer(file->fd(), path);
  uint64_t start = 0;
  for (size_t i = 0; i < cut.changes.size(); i++) {
    DataWriter out([&](uint64_t offset, std::string_view bytes) { return write(start + offset, bytes); });
    TRY(cut.changes[i].for_each(std::bind_front(&DataWriter::add, &out)));
    TRY(out.flush());
    cut.segment.tables[i].bytes = out.written().bytes;
    cut.segment.tables[i].crc = out.written().crc;
    start += out.written().bytes;
  }
  TRY(write(start, segment_trailer(cut.segment)));
  return file->commit();
}

}  // namespace cantle::backup
