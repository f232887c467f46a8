// respgate import. Each step is one pass over the snapshot: check it, look for conflicts, write, compare.
#include <algorithm>

#include "cmd/respgate/transfer/dataset.h"
#include "cmd/respgate/transfer/gateway_reads.h"
#include "cmd/respgate/transfer/key_comparer.h"
#include "cmd/respgate/transfer/key_writer.h"
#include "cmd/respgate/transfer/source.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/messages/error_phrases.h"
#include "lib/redis/keys.h"

namespace cantle::respgate::transfer {

namespace {

using RecordKind = rdb::Record::Kind;

constexpr uint64_t kDifferencesShown = 100;
constexpr uint64_t kRecordsPerProgress = 1024;
constexpr int64_t kClockMarginMs = 1000;  // between the gateway and the servers, which expire the keys

// Reads the current value, and returns why it cannot be stored, or "".
base::Result<std::string> find_obstacle(rdb::RecordReader& file) {
  uint64_t largest = 0, string_bytes = 0;
  TRY(file.read_value([&](const rdb::Item& item) {
    largest = std::max<uint64_t>(largest, rdb::bytes_of(item));
    if (const auto* chunk = std::get_if<rdb::Chunk>(&item)) string_bytes += chunk->bytes.size();
    return base::ok();
  }));
  const auto& record = file.record();
  if (!record.unsupported.empty()) return record.unsupported;
  if (record.kind == RecordKind::library) return record.text.size() > kItemBytesMax ? "its code exceeds 15 MiB" : "";
  if (record.db >= kDatabases) return "only databases 0 to 15 exist; MOVE the key on the source";
  if (record.text.size() > kKeyNameMax) return "its name exceeds 64 KiB";
  if (string_bytes > rdb::kStringBytesMax) return "the string exceeds 512 MiB";
  return largest > kItemBytesMax ? "an element exceeds 15 MiB" : "";
}

class Importer {
 public:
  Importer(const daemon::GlobalFlags& global, const Flags& flags)
      : global_(global), flags_(flags), reporter_(flags.progress, global.format) {}

  base::Result<int> run() {
    reporter_.set_note("nothing was written");
    auto status = run_steps();
    if (!status && status.error().code != base::Code::usage)
      status.error().text += "; " + (writing_ ? imported_text() + "; " : "") + reporter_.note();
    TRY(status);
    reporter_.hide();
    daemon::print_object(global_.format, {{"keys", keys_},
                                          {"libraries", libraries_},
                                          {"imported", imported_},
                                          {"existing", existing_},
                                          {"expired", expired_},
                                          {"skipped", skipped_},
                                          {"verified", verified_},
                                          {"different", different_}});
    return different_ == 0 ? daemon::kExitDone : daemon::kExitFindings;
  }

 private:
  base::Status run_steps() {
    if (!flags_.dry_run) TRY(connect_gateway(global_, flags_));  // fails before the slow steps
    TRY_ASSIGN(snapshot_, open_source(flags_, reporter_));
    TRY(check_snapshot());
    if (flags_.dry_run) return base::ok();
    TRY(connect());
    if (!flags_.compare_only) {
      if (flags_.existing == "refuse") TRY(find_conflicts());
      reporter_.set_note("no key is partly written; run the command again to continue");
      writing_ = true;
      TRY(write());
      writing_ = false;
      reporter_.set_note("the import is complete but not verified; run it again with --compare-only");
    }
    return compare();
  }

  base::Status connect() {
    TRY_ASSIGN(gateway_, connect_gateway(global_, flags_));
    TRY_ASSIGN(const auto time, gateway_->call({"expiryclock"}));
    if (time.number <= 0 || std::cmp_greater(time.number, model::kExpiresMaxMs))
      return unexpected_reply(*gateway_, "EXPIRYCLOCK");
    connected_at_ = base::SystemClock().now();
    server_ms_ = time.number;
    return base::ok();
  }

  int64_t server_time() const { return server_ms_ + base::to_ms(base::SystemClock().now() - connected_at_); }

  bool has_expired(const rdb::Record& key, int64_t margin_ms = 0) const {
    return key.expiry_ms && *key.expiry_ms <= server_time() + margin_ms;
  }

  KeyComparer comparer_for(KeyComparer::Done done) const {
    return {*gateway_, std::move(done), [this] { return server_time() + kClockMarginMs; }};
  }

  // Visits the records that no earlier pass has excluded.
  base::Status pass(const char* step, const Dataset::Visit& visit) {
    step_ = step;
    return snapshot_->each([&](rdb::RecordReader& file) {
      const auto index = file.record().index;
      if (index % kRecordsPerProgress == 0) show(index == 0);
      if (index == excluded_.size()) excluded_.push_back(false);
      return excluded_[index] ? base::ok() : visit(file);
    });
  }

  base::Status check_snapshot() {
    const auto check = [&](rdb::RecordReader& file) -> base::Status {
      TRY_ASSIGN(const auto obstacle, find_obstacle(file));
      if (!obstacle.empty()) skip(file.record(), obstacle);
      if (file.record().kind == RecordKind::key) ++keys_;
      if (file.record().kind == RecordKind::library) ++libraries_;
      return base::ok();
    };
    TRY(pass("checking the snapshot", check));
    return check_skipped();
  }

  void skip(const rdb::Record& record, const std::string& reason) {
    reporter_.problem(base::Code::invalid, "cannot import " + record.describe() + ": " + reason);
    excluded_[record.index] = true;
    ++skipped_;
  }

  base::Status check_skipped() const {
    if (skipped_ == 0 || flags_.skip_unsupported) return base::ok();
    return base::fail(base::Code::invalid,
                      std::to_string(skipped_) +
                          " of the snapshot's records cannot be imported; use --skip-unsupported to import the rest");
  }

  base::Status find_conflicts() {
    auto comparer = comparer_for([&](const rdb::Record& key, Match match) {
      if ((match == Match::other_value || match == Match::other_expiry) && !has_expired(key))
        report_difference(key, match);
    });
    TRY(pass("checking existing keys", [&](rdb::RecordReader& file) {
      return file.record().kind == RecordKind::key ? comparer.compare(file) : base::ok();
    }));
    TRY(comparer.flush());
    return different_ == 0 ? base::ok()
                           : conflict(std::to_string(different_) + " of the keys already exist and differ");
  }

  static base::Status conflict(const std::string& text) {
    return base::fail(base::Code::exists, text + "; use --existing keep or --existing replace");
  }

  base::Status write() {
    const auto done = [this](const rdb::Record& key, bool written) { count_write(key, written); };
    KeyWriter writer(*gateway_, flags_.existing == "replace", done, [this] { show(); });
    TRY_ASSIGN(const auto loaded, read_libraries(*gateway_));
    TRY(pass("writing", [&](rdb::RecordReader& file) {
      const auto& record = file.record();
      if (record.kind == RecordKind::library) return write_library(record, loaded);
      if (!has_expired(record)) return writer.write(file);
      excluded_[record.index] = true;
      ++expired_;
      return base::ok();
    }));
    return writer.flush();
  }

  base::Status write_library(const rdb::Record& library, const std::vector<std::string>& loaded) {
    const bool replace = flags_.existing == "replace";
    if (!replace && std::ranges::count(loaded, library.text) != 0) {
      count_write(library, false);
      return base::ok();
    }
    Args command{"function", "load", library.text};
    if (replace) command.insert(command.end() - 1, "replace");
    TRY_ASSIGN(const auto replies, gateway_->pipeline({&command, 1}));
    const auto& reply = replies[0];
    const bool exists = is_error(reply, "ERR Library") && reply.text.ends_with(model::phrase::kLibraryExists);
    if (exists && flags_.existing != "keep") return conflict(library.describe() + " already exists and differs");
    if (!exists && is_error(reply, "ERR")) {
      skip(library, reply.text);
      return check_skipped();
    }
    if (!exists) TRY(gateway_->check(reply));
    count_write(library, !exists);
    return base::ok();
  }

  void count_write(const rdb::Record& record, bool written) {
    ++(written ? imported_ : existing_);
    excluded_[record.index] = !written && flags_.existing == "keep";
  }

  base::Status compare() {
    const auto done = [&](const rdb::Record& record, Match match) {
      if (match == Match::equal) {
        ++verified_;
      } else if (match == Match::expired || has_expired(record, match == Match::absent ? kClockMarginMs : 0)) {
        ++expired_;
      } else {
        report_difference(record, match);
      }
    };
    auto comparer = comparer_for(done);
    TRY_ASSIGN(const auto loaded, read_libraries(*gateway_));
    if (flags_.compare_only) TRY(take_snapshot(*gateway_));
    TRY(pass("comparing", [&](rdb::RecordReader& file) {
      const auto& record = file.record();
      if (record.kind == RecordKind::key) return comparer.compare(file);
      done(record, std::ranges::count(loaded, record.text) != 0 ? Match::equal : Match::absent);
      return base::ok();
    }));
    return comparer.flush();
  }

  void report_difference(const rdb::Record& record, Match match) {
    if (++different_ > kDifferencesShown) return;
    const char* how = match == Match::other_value ? " has a different value" : " has a different expiry time";
    reporter_.problem(base::Code::conflict,
                      record.describe() + (match == Match::absent ? " is missing" : how) + " in the table");
  }

  std::string imported_text() const {
    return "imported at least " + std::to_string(imported_) + " of " + std::to_string(keys_ + libraries_) + " records";
  }

  void show(bool new_step = false) {
    reporter_.progress(
        step_ + ": " + std::to_string(snapshot_->percent_read()) + "%" + (writing_ ? ", " + imported_text() : ""),
        new_step);
  }

  const daemon::GlobalFlags& global_;
  const Flags& flags_;
  Reporter reporter_;
  std::unique_ptr<Dataset> snapshot_;
  std::unique_ptr<RedisClient> gateway_;
  base::Instant connected_at_;
  int64_t server_ms_ = 0;       // the servers' time at connected_at_; this host's clock does not decide what expires
  std::vector<bool> excluded_;  // by record index
  std::string step_;
  bool writing_ = false;
  uint64_t keys_ = 0, libraries_ = 0, imported_ = 0, existing_ = 0, expired_ = 0, skipped_ = 0, verified_ = 0,
           different_ = 0;
};

}  // namespace

base::Result<int> run_import(const daemon::GlobalFlags& global, const Flags& flags) {
  if (!flags.path.starts_with("rediss:") && !(flags.source_tls.ca + flags.source_tls.cert).empty())
    return base::fail(base::Code::usage, "--source-tls-ca and --source-tls-cert need a rediss:// source");
  if (!is_url(flags.path) && !flags.source_password_file.empty())
    return base::fail(base::Code::usage, "--source-password-file needs a source URL, such as redis://HOST:PORT");
  return Importer(global, flags).run();
}

}  // namespace cantle::respgate::transfer
