// Dataset: the records that Redis has after loading a snapshot or a sequence of append-only files.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "cmd/respgate/rdb/file_reader.h"
#include "cmd/respgate/transfer/reporter.h"
#include "cmd/respgate/transfer/spool.h"

namespace cantle::respgate::replay {
class Replayer;
}

namespace cantle::respgate::transfer {

class Dataset {
 public:
  using Visit = std::function<base::Status(rdb::RecordReader&)>;

  explicit Dataset(Reporter& reporter);
  ~Dataset();

  // Only the first file can start with a snapshot, and only the last can be truncated.
  void add(std::string name, std::unique_ptr<Spool> bytes) { files_.push_back({std::move(name), std::move(bytes)}); }
  base::Status load();  // checks the files and replays their commands
  bool is_bare_aof_base() const { return properties_.aof_base && !replayer_; }

  base::Status each(const Visit& visit);  // always in the same order, libraries first
  uint64_t percent_read() const;          // by each()

 private:
  struct File {
    std::string name{};
    std::unique_ptr<Spool> bytes{};
    bool has_snapshot = false;
    uint64_t complete_bytes = 0;
  };

  base::Status check(File& file);
  base::Status replay_file(const File& file);
  void show(const char* step, const File& file);

  Reporter& reporter_;
  std::vector<File> files_;
  rdb::FileProperties properties_;
  std::unique_ptr<replay::Replayer> replayer_;      // null if there are no commands
  uint64_t steps_ = 0, records_ = 0, visited_ = 0;  // for progress
};

}  // namespace cantle::respgate::transfer
