#include "lib/control/changes/page_spool.h"

#include <sys/statvfs.h>

#include "lib/common/base/bytes.h"
#include "lib/common/wire/codec.h"

namespace cantle::backup {
namespace {

// A shorter wait for a page costs less than writing it and reading it back.
constexpr base::Duration kSpoolAfterWait = std::chrono::milliseconds(20);
constexpr base::Duration kSpoolWantedFor = std::chrono::seconds(2);

}  // namespace

void PageSpool::waited(base::Duration time) {
  if (time >= kSpoolAfterWait) wanted_until_ = loop_.now() + kSpoolWantedFor;
}

storage::Descriptor PageSpool::file_with_room() {
  if (auto last = files_.empty() ? nullptr : files_.back().lock(); last && written_ < limits_.file_bytes) return last;
  std::erase_if(files_, [](const auto& file) { return file.expired(); });
  written_ = limits_.file_bytes;  // the last file may now be an earlier one
  struct statvfs disk {};
  if (files_.size() >= SpoolLimits::kFiles || ::statvfs(directory_.c_str(), &disk) != 0 ||
      uint64_t{disk.f_bavail} * disk.f_frsize < limits_.leaves_free)
    return nullptr;
  auto file = storage::open_scratch_file(directory_).value_or(nullptr);
  files_.push_back(file);
  written_ = 0;
  return file;
}

PageSpool::Load PageSpool::save(const model::ScanReply& page) {
  const auto file = file_with_room();
  if (!file) return nullptr;
  const auto name = "a temporary file in " + directory_;
  const auto bytes = wire::encode(page);
  if (!storage::file_writer(*file, name)(written_, bytes)) return nullptr;
  const auto offset = std::exchange(written_, written_ + bytes.size());
  return [file, name, offset, size = bytes.size(), crc = base::crc32c(bytes)]() -> base::Result<model::ScanReply> {
    TRY_ASSIGN(const auto stored, storage::file_reader(file, name)(offset, size));
    if (base::crc32c(stored) != crc) return base::fail(base::Code::io_error, name + " is damaged; check its disk");
    return wire::decode<model::ScanReply>(stored);
  };
}

}  // namespace cantle::backup
