#include "cmd/respgate/transfer/dataset.h"

#include <utility>

#include "cmd/respgate/rdb/aof.h"
#include "cmd/respgate/replay/replayer.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/decompress.h"
#include "lib/common/daemon/memory_check.h"

namespace cantle::respgate::transfer {

namespace {

base::Status each_in_snapshot(rdb::FileReader& file, const Dataset::Visit& visit) {
  while (true) {
    TRY_ASSIGN(const bool more, file.next());
    if (!more) return base::ok();
    TRY(visit(file));
  }
}

struct ReplayedRecord final : rdb::RecordReader {
  const rdb::Record& record() const override { return current; }
  base::Status read_value(const rdb::ItemSink& sink) override { return (*read)(sink); }

  rdb::Record current;
  const replay::ReadValue* read = nullptr;
};

}  // namespace

Dataset::Dataset(Reporter& reporter) : reporter_(reporter) {}
Dataset::~Dataset() = default;

base::Status Dataset::load() {
  for (auto& file : files_)
    if (auto status = check(file); !status) return base::fail(std::move(status).error().wrap(file.name));
  if (!replayer_) return base::ok();
  replayer_->memory().set_check([](size_t planned) {
    return daemon::check_memory_use("run BGREWRITEAOF first, or import from the server's URL", planned);
  });
  for (const auto& file : files_)
    if (auto status = replay_file(file); !status) return base::fail(std::move(status).error().wrap(file.name));
  replayer_->memory().set_check(nullptr);  // from here on, stopping would leave a partial import
  return base::ok();
}

base::Status Dataset::check(File& file) {
  rdb::FileReader snapshot(daemon::decompressed(file.bytes->read()));
  auto& in = snapshot.input();
  const bool empty_log = in.at_end() && (files_.size() > 1 || file.name.ends_with(".aof"));
  file.has_snapshot = &file == files_.data() && !empty_log && !rdb::at_commands(in);
  if (file.has_snapshot) {
    TRY(each_in_snapshot(snapshot, [&](rdb::RecordReader&) {
      show("reading", file);
      return base::ok();
    }));
    properties_ = snapshot.properties();
    if (!snapshot.has_checksum()) reporter_.warn("the snapshot has no checksum, so damage can go unnoticed");
    if (properties_.ignored_bytes > 0)
      reporter_.warn("ignoring " + std::to_string(properties_.ignored_bytes) + " bytes after the end of the snapshot");
  }
  rdb::CommandReader log(in);
  while (true) {
    TRY_ASSIGN(const auto command, log.next());
    if (!command) break;
    if (!replayer_) replayer_ = std::make_unique<replay::Replayer>(base::SystemClock().wall_ms());
    replayer_->expect(*command);
    show("reading", file);
  }
  file.complete_bytes = log.complete_bytes();
  if (file.complete_bytes == in.offset()) return base::ok();
  const auto tail = "an incomplete command or transaction of " + std::to_string(in.offset() - file.complete_bytes) +
                    " bytes at offset " + std::to_string(file.complete_bytes);
  if (&file != &files_.back())
    return base::fail(base::Code::corrupt, "it ends with " + tail + ", but is not the last file; use another copy");
  reporter_.warn(file.name + " is truncated; ignoring " + tail);
  return base::ok();
}

base::Status Dataset::replay_file(const File& file) {
  rdb::FileReader snapshot(daemon::decompressed(file.bytes->read()));
  auto check_memory = [&snapshot, &memory = replayer_->memory(), counted = uint64_t{0}]() mutable {
    const auto offset = snapshot.input().offset();
    memory.add(offset - std::exchange(counted, offset));
    return memory.status();
  };
  if (file.has_snapshot) {
    TRY(each_in_snapshot(snapshot, [&](rdb::RecordReader& record) {
      show("loading", file);
      const auto loaded = replayer_->load(record);
      const auto fits = check_memory();
      return fits ? loaded : fits;
    }));
  }
  replayer_->begin_file(properties_.created_ms);
  for (rdb::CommandReader log(snapshot.input());;) {
    TRY_ASSIGN(const auto command, log.next());
    if (!command || log.offset() >= file.complete_bytes) return base::ok();
    const auto status = replayer_->apply(*command);
    TRY(check_memory());
    if (!status)
      return base::fail(base::Code::invalid, "cannot replay " + base::excerpt(command->front()) + " at offset " +
                                                 std::to_string(log.offset()) + ": " + status.error().text +
                                                 "; start Redis on these files and import from its URL");
    show("replaying", file);
  }
}

base::Status Dataset::each(const Visit& visit) {
  rdb::FileReader snapshot(daemon::decompressed(files_[0].bytes->read()));
  if (!replayer_) return files_[0].has_snapshot ? each_in_snapshot(snapshot, visit) : base::ok();
  ReplayedRecord out;
  visited_ = 0;
  const auto offer = [&](rdb::Record record, const replay::ReadValue& read) {
    out.current = std::move(record);
    out.current.index = visited_++;
    out.read = &read;
    return visit(out);
  };
  const replay::ReadValue read_unchanged = [&](const rdb::ItemSink& sink) {
    auto status = snapshot.read_value(sink);
    out.current.unsupported = snapshot.record().unsupported;
    return status;
  };
  const auto offer_unchanged = [&](rdb::RecordReader& reader) {
    auto record = reader.record();
    const auto db = replayer_->final_database(record);
    if (!db) return base::ok();
    record.db = *db;
    return offer(std::move(record), read_unchanged);
  };
  TRY(replayer_->each_library(offer));
  if (files_[0].has_snapshot) TRY(each_in_snapshot(snapshot, offer_unchanged));
  TRY(replayer_->each_key(offer));
  records_ = visited_;
  return base::ok();
}

uint64_t Dataset::percent_read() const {
  return records_ == 0 ? files_[0].bytes->percent_read() : visited_ * 100 / records_;
}

void Dataset::show(const char* step, const File& file) {
  constexpr uint64_t kStepsPerProgress = 1024;
  if (steps_++ % kStepsPerProgress == 0)
    reporter_.progress(step + (" " + base::printable(file.name)) + ": " + std::to_string(file.bytes->percent_read()) +
                       "%");
}

}  // namespace cantle::respgate::transfer
