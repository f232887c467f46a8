// The data file of a backup: records in key order, in checksummed zstd blocks. See lib/design/backup.md.
//
// A reader or writer holds one block in memory. A copy of a reader continues from the same position.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"
#include "lib/common/model/record.h"
#include "lib/control/copy/record_stream.h"

namespace cantle::backup {

constexpr size_t kBlockTarget = size_t{256} << 10;
constexpr size_t kBlockBytesMax = kBlockTarget + model::kValueMax + (size_t{64} << 10);

struct DataSummary {
  uint64_t bytes = 0;
  uint32_t crc = 0;
  friend bool operator==(const DataSummary&, const DataSummary&) = default;
};

// An incremental backup stores each record that compares unequal to its previous state. Only archives of push tables
// store versions, because their changes arrive in any order.
using Record = client::RecordView;
// True if both have a version, and `a` replaces `b` even if it was stored earlier.
bool outranks(const Record& a, const Record& b);
using RecordSink = client::RecordSink;

// Compresses encoded records into the block that follows `file`, and advances `file`.
std::string pack_block(std::string_view records, DataSummary& file);

class DataWriter {
 public:
  using WriteAt = std::function<base::Status(uint64_t offset, std::string_view bytes)>;
  explicit DataWriter(WriteAt write) : write_(std::move(write)) {}

  base::Status add(const Record& record);
  base::Status flush();
  const DataSummary& written() const { return written_; }

 private:
  WriteAt write_;
  std::string block_;
  DataSummary written_;
};

class DataReader {
 public:
  // Returns fewer bytes only at the end of the file.
  using ReadAt = std::function<base::Result<std::string>(uint64_t offset, size_t size)>;
  DataReader(std::string name, ReadAt read, DataSummary expected)
      : name_(std::move(name)), read_(std::move(read)), expected_(expected) {}

  // Moves to the first or next record. The file is known to match the manifest only once the end is reached.
  base::Status next();
  const Record* record() const { return record_.key.empty() ? nullptr : &record_; }
  uint64_t bytes() const { return expected_.bytes; }

 private:
  base::Status next_block();
  base::Status decode();
  base::Status damaged(const std::string& what) const;

  std::string name_;
  ReadAt read_;
  DataSummary expected_, consumed_;
  std::shared_ptr<const std::string> block_;
  std::string_view rest_;
  Record record_;
};

}  // namespace cantle::backup
