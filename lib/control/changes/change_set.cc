#include "lib/control/changes/change_set.h"

#include "lib/control/changes/local_files.h"

namespace cantle::backup {

constexpr size_t kChangeOverhead = 192;  // bytes of a map node and its allocations
constexpr size_t kRunsPerMerge = 8;

base::Status ChangeSet::add(const Record& record) {
  const auto [entry, added] = memory_.try_emplace(std::string(record.key));
  auto& change = entry->second;
  if (!added && outranks(change.record(record.key), record)) return base::ok();
  if (added) bytes_ += kChangeOverhead + record.key.size();
  bytes_ += record.value.value_or("").size();
  if (change.value) bytes_ -= change.value->size();
  change.value.reset();
  if (record.value) change.value.emplace(*record.value);
  change.expires_ms = record.expires_ms;
  change.version = record.version;
  return bytes_ < kChangeMemory ? base::ok() : spill();
}

uint64_t ChangeSet::file_bytes() const {
  uint64_t bytes = 0;
  for (const auto& run : runs_) bytes += run.file.bytes();
  return bytes;
}

base::Status ChangeSet::spill() {
  if (memory_.empty()) return base::ok();
  TRY_ASSIGN(auto file, write_run(std::bind_front(&ChangeSet::each_in_memory, this)));
  runs_.push_back({std::move(file), 0});
  memory_.clear();
  bytes_ = 0;
  while (runs_.size() >= kRunsPerMerge && runs_[runs_.size() - kRunsPerMerge].level == runs_.back().level) {
    const auto level = runs_.back().level;
    std::vector<DataReader> newest;
    for (size_t i = 1; i <= kRunsPerMerge; i++) newest.push_back(runs_[runs_.size() - i].file);
    TRY_ASSIGN(auto chain, ChainReader::open(std::move(newest), true));
    TRY_ASSIGN(auto merged, write_run(std::bind_front(&ChainReader::for_each, &chain)));
    runs_.erase(runs_.end() - kRunsPerMerge, runs_.end());
    runs_.push_back({std::move(merged), level + 1});
  }
  return base::ok();
}

base::Status ChangeSet::each_in_memory(const RecordSink& sink) const {
  for (const auto& [key, change] : memory_) TRY(sink(change.record(key)));
  return base::ok();
}

base::Result<DataReader> ChangeSet::write_run(const Producer& records) const {
  const auto name = "a temporary file in " + directory_;
  TRY_ASSIGN(const auto fd, storage::open_scratch_file(directory_));
  DataWriter out(storage::file_writer(*fd, name));
  TRY(records(std::bind_front(&DataWriter::add, &out)));
  TRY(out.flush());
  return DataReader(name, storage::file_reader(fd, name), out.written());
}

base::Result<std::vector<DataReader>> ChangeSet::files() const {
  std::vector<DataReader> files;
  if (!memory_.empty()) {
    TRY_ASSIGN(auto newest, write_run(std::bind_front(&ChangeSet::each_in_memory, this)));
    files.push_back(std::move(newest));
  }
  for (auto run = runs_.rbegin(); run != runs_.rend(); ++run) files.push_back(run->file);
  return files;
}

base::Status ChangeSet::for_each(const RecordSink& sink) const {
  if (runs_.empty()) return each_in_memory(sink);
  TRY_ASSIGN(auto all, files());
  TRY_ASSIGN(auto chain, ChainReader::open(std::move(all), true));
  return chain.for_each(sink);
}

}  // namespace cantle::backup
