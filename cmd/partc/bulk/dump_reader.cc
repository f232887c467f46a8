#include "cmd/partc/bulk/dump_reader.h"

#include <algorithm>
#include <deque>
#include <filesystem>
#include <format>
#include <optional>
#include <utility>

#include "cmd/partc/bulk/logic/dump_plan.h"
#include "lib/client/scanned_table.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/scan_filter.h"
#include "lib/control/changes/feed.h"
#include "lib/control/changes/logic/positions.h"
#include "lib/control/changes/page_spool.h"
#include "lib/control/partc/tool.h"

namespace cantle::partc {
namespace {

constexpr size_t kDumpPageRecords = 1000, kDumpPageBytes = size_t{256} << 10;
constexpr size_t kDumpMemoryBytes = size_t{8} << 20;  // a smaller dump needs no file
constexpr base::Duration kDumpTurnEvery = std::chrono::milliseconds(200);

uint64_t third_of_free_space(const std::string& directory) {
  std::error_code unknown;
  const auto space = std::filesystem::space(directory, unknown);
  return unknown ? 0 : space.available / 3;
}

// A queue of records. The first and the newest are in memory, and the others in temporary files.
class RecordQueue {
 public:
  RecordQueue(io::Loop& loop, const std::string& directory, uint64_t file_bytes_max)
      : files_(loop, directory, {file_bytes_max / backup::SpoolLimits::kFiles, 2 * file_bytes_max}) {}

  // False: the files have no more room. The record is in the queue nevertheless.
  bool push(const model::ScanRecord& record) {
    newest_.records.push_back(record);
    newest_bytes_ += sizeof record + record.key.size() + record.value.size();
    if (newest_.records.size() < kDumpPageRecords && newest_bytes_ < kDumpPageBytes) return true;
    bytes_ += std::exchange(newest_bytes_, 0);
    auto load = bytes_ > kDumpMemoryBytes ? files_.save(newest_) : keep_in_memory(std::move(newest_));
    if (!load) return false;
    pages_.push_back(std::move(load));
    newest_ = {};
    return true;
  }

  // Null at the end. No record may be pushed after this.
  base::Result<const model::ScanRecord*> front() {
    if (position_ == oldest_.records.size() && !pages_.empty()) {
      TRY_ASSIGN(oldest_, pages_.front()());
      pages_.pop_front();
      position_ = 0;
    } else if (position_ == oldest_.records.size()) {
      oldest_ = std::exchange(newest_, {});
      position_ = 0;
    }
    const model::ScanRecord* record = oldest_.records.empty() ? nullptr : &oldest_.records[position_];
    return record;
  }
  void pop() { position_++; }

 private:
  static client::PageStore::Load keep_in_memory(model::ScanReply page) {
    return [page = std::move(page)]() mutable { return base::Result<model::ScanReply>(std::move(page)); };
  }

  backup::PageSpool files_;
  std::deque<client::PageStore::Load> pages_;
  model::ScanReply oldest_, newest_;
  size_t position_ = 0;  // in oldest_
  uint64_t newest_bytes_ = 0, bytes_ = 0;
};

class DumpReader {
 public:
  DumpReader(client::Client& client, const DumpSource& source, const client::EachRecord& print)
      : client_(client), source_(source), map_(*source.map), print_(print) {
    start_over();
  }

  base::Status run() {
    for (DumpPlan plan;;) {
      const uint64_t earlier = records_;
      auto status = source_.read(pass_, std::bind_front(&DumpReader::take, this));
      if (status && !printing_ && wanted_) status = print_queue();
      if (status) return status;
      if (printing_) return base::fail(with_space_advice(std::move(status).error()));
      const auto step = std::exchange(changes_failed_, false)
                            ? plan.changes_failed()
                            : plan.read_failed(status.error().code, {records_ != earlier, is_resumable()});
      if (step == DumpPlan::Step::fail) return status;
      // The server's text would tell the user to start again.
      const bool lost = status.error().code == base::Code::snapshot_too_old;
      warn(std::format("warning: {}; the dump {} at a later instant",
                       lost ? "a server has restarted or has ended its snapshot" : status.error().text,
                       step == DumpPlan::Step::resume ? "continues" : "starts again"));
      pass_ = {.cursor = {}, .needs_mark = source_.may_resume, .mark = nullptr};
      has_retried_ = true;
      if (step == DumpPlan::Step::resume)
        pass_.cursor = model::cursor_after(model::key_mapping(map_), {}, last_key_);
      else
        start_over();
    }
  }

 private:
  void start_over() {
    queue_.reset();  // frees its files
    file_bytes_max_ = third_of_free_space(directory_);
    queue_.emplace(client_.loop(), directory_, file_bytes_max_);
    first_mark_ = nullptr;
    records_ = 0;
  }

  bool is_resumable() const { return source_.may_resume && first_mark_; }

  base::Result<bool> take(const model::ScanRecord& record) {
    if (printing_) return print_live(record);
    if (records_++ == 0) first_mark_ = pass_.mark;
    last_key_ = record.key;
    if (records_ % kDumpPageRecords == 0 && !source_.still_wanted(records_)) return wanted_ = false;
    if (queue_->push(record)) return true;
    is_partial_ = true;
    TRY(print_queue());
    return wanted_;
  }

  base::Error with_space_advice(base::Error error) const {
    if (is_partial_ && error.code == base::Code::snapshot_too_old)
      error.text += "; the dump could not continue, because it did not fit in " + directory_ + " (see TMPDIR)";
    return error;
  }

  // Prints the records so far, as they are at the instant of the current pass.
  base::Status print_queue() {
    TRY(client::check_scanned_table(client_, map_.name, map_.table, map_.keyspace, !has_retried_));
    backup::ChangeSet changes(directory_);
    if (!pass_.cursor.empty()) {
      auto read = read_changes();
      changes_failed_ = !read;
      if (!read) {
        is_partial_ = false;
        return base::fail(std::move(read).error().wrap("cannot read the changes of table " + map_.name));
      }
      changes = std::move(*read);
      expired_by_ = pass_.mark->time_ms;
    }
    if (is_partial_)
      warn(std::format(
          "warning: the dump does not fit in {} (the disk is full or not writable, or the limit of {} MiB was "
          "reached), "
          "so it is printed while it is read and would not survive a server restart; set TMPDIR to a directory with "
          "more free space",
          directory_, file_bytes_max_ >> 20));
    printing_ = true;
    const auto end = model::key_mapping(map_).routing_key(last_key_);
    TRY(changes.for_each([&](const backup::Record& change) {
      // The current pass has yet to read the keys after the last one.
      return !wanted_ || (is_partial_ && change.key > end) ? base::ok() : merge_change(change);
    }));
    return print_queue_up_to(std::nullopt);
  }

  // The last change of each key between the first instant and the current one.
  base::Result<backup::ChangeSet> read_changes() {
    if (!pass_.mark) return base::fail(base::Code::conflict, "it is no longer a quorum table");
    const auto from = proto::watch::format_cursor(proto::marks::cursor_at(*first_mark_, map_.table));
    backup::Feed feed(client_, source_.map, from, directory_, [] {});
    feed.end_at(*pass_.mark);
    auto& loop = client_.loop();
    while (!feed.complete()) {
      const auto received = feed.received_bytes();
      loop.refresh_now();
      const auto has_news = [&] { return feed.complete() || !feed.status() || feed.received_bytes() != received; };
      if (!loop.run_for(source_.timeout, has_news)) return base::fail(base::Code::unavailable, "timed out");
      TRY(feed.status());
      if (feed.file_bytes() > file_bytes_max_ / 2)  // merging their files can need as much again
        return base::fail(base::Code::no_space, std::format("they exceed {} MiB in {}; set TMPDIR to a larger disk",
                                                            file_bytes_max_ >> 21, directory_));
    }
    TRY(feed.status());
    return feed.take().changes;
  }

  base::Status merge_change(const backup::Record& change) {
    TRY(print_queue_up_to(change.key));
    if (!change.value || !wanted_) return base::ok();
    TRY(print_live({.key = std::string(model::key_mapping(map_).user_key(change.key)),
                    .value = std::string(*change.value),
                    .version = {},
                    .expires_ms = model::expiry_field(change.expires_ms)}));
    return base::ok();
  }

  // Prints the records before the routing key `replaced`, and drops the one that has it.
  base::Status print_queue_up_to(std::optional<std::string_view> replaced) {
    for (; wanted_; queue_->pop()) {
      TRY_ASSIGN(const auto* record, queue_->front());
      if (record == nullptr) break;
      const int order = replaced ? model::key_mapping(map_).routing_key(record->key).compare(*replaced) : -1;
      if (order > 0) break;
      if (order < 0) TRY(print_live(*record));
    }
    return base::ok();
  }

  base::Result<bool> print_live(const model::ScanRecord& record) {
    if (is_partial_) keep_snapshots();
    if (model::has_expired(record.expires_ms.value_or(0), expired_by_)) return true;
    TRY_ASSIGN(wanted_, std::invoke(print_, record));
    return wanted_;
  }

  // Their keep-alives are sent by the loop, which does not run by itself while output to a file never blocks.
  void keep_snapshots() {
    auto& loop = client_.loop();
    if (loop.refresh_now() < turn_at_) return;
    loop.run_for(std::chrono::milliseconds(2), [] { return false; });
    turn_at_ = loop.now() + kDumpTurnEvery;
  }

  client::Client& client_;
  const DumpSource& source_;
  const model::Metadata& map_;
  const client::EachRecord& print_;
  const std::string directory_ = storage::temporary_directory();
  uint64_t file_bytes_max_ = 0;
  std::optional<RecordQueue> queue_;
  DumpPass pass_;
  std::shared_ptr<const model::Mark> first_mark_;  // of the first record in the queue
  std::string last_key_;                           // in the queue
  uint64_t records_ = 0;                           // that the queue has got
  base::WallMs expired_by_ = 0;                    // after a resume: records from earlier instants may have expired
  base::Instant turn_at_;
  bool printing_ = false, wanted_ = true, changes_failed_ = false, has_retried_ = false;
  bool is_partial_ = false;  // the queue became full before the read had ended
};

}  // namespace

base::Status read_then_print(client::Client& client, const DumpSource& source, const client::EachRecord& print) {
  return DumpReader(client, source, print).run();
}

}  // namespace cantle::partc
