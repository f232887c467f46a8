// PageSpool: keeps the pages that a backup or dump has read ahead in unnamed temporary files.
// It is wanted only while the backup waits for the servers. A full disk only limits reading ahead.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "lib/client/scan/logic/page_store.h"
#include "lib/common/io/loop.h"
#include "lib/control/changes/local_files.h"

namespace cantle::backup {

struct SpoolLimits {
  static constexpr size_t kFiles = 64;
  uint64_t file_bytes = uint64_t{32} << 20;  // a file takes no further page once it has this size
  uint64_t leaves_free = uint64_t{4} << 30;  // no file is started on a disk with less free space
};

class PageSpool final : public client::PageStore {
 public:
  PageSpool(io::Loop& loop, std::string directory, SpoolLimits limits = {})
      : loop_(loop), directory_(std::move(directory)), limits_(limits) {}

  bool wanted() const override { return !disabled_ && loop_.now() < wanted_until_; }
  Load save(const model::ScanReply& page) override;
  // The backup was blocked for this long before it got a page.
  void waited(base::Duration time);
  void set_disabled(bool disabled) { disabled_ = disabled; }

 private:
  storage::Descriptor file_with_room();

  io::Loop& loop_;
  std::string directory_;
  SpoolLimits limits_;
  std::vector<std::weak_ptr<const int>> files_;  // owned by their pages; the last is being written
  uint64_t written_ = 0;
  base::Instant wanted_until_;
  bool disabled_ = false;
};

}  // namespace cantle::backup
