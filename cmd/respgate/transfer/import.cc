// respgate import. Each step is one pass over the snapshot: check it, look for conflicts, write, compare.
#include <algorithm>

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <vector>
#include "cmd/respgate/data/members.h"
#include "cmd/respgate/rdb/file_reader.h"
#include "cmd/respgate/rdb/payload.h"
#include "cmd/respgate/transfer/dataset.h"
#include "cmd/respgate/transfer/gateway_reads.h"
#include "cmd/respgate/transfer/redis_client.h"
#include "cmd/respgate/transfer/source.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/messages/error_phrases.h"
#include "lib/redis/keys.h"

namespace cantle::respgate::transfer {

namespace {

using RecordKind = rdb::Record::Kind;

// KeyWriter: writes keys to a gateway, each atomically. Small ones are pipelined. A large one is built in parts under
// a staging key, which is renamed at the end.
constexpr size_t kItemBytesMax = size_t{15} << 20;  // fits a request

class KeyWriter {
 public:
  // `done` is called once per key, with false if the key existed and was left alone.
  using Done = std::function<void(const rdb::Record&, bool written)>;
  KeyWriter(RedisClient& gateway, bool replace, Done done, std::function<void()> on_progress)
      : gateway_(gateway), replace_(replace), done_(std::move(done)), on_progress_(std::move(on_progress)) {}

  base::Status write(rdb::RecordReader& file);  // its current key
  base::Status flush();

 private:
  struct Buffered {
    uint32_t order = 0, offset = 0, size = 0;
  };
  struct Upload {
    std::string items{};
    std::vector<Buffered> index{};
    std::string staging_key{};  // empty while the value is small
    int64_t staged = 0;         // the gateway's count
    bool exists = false, field_ttls = false;
  };

  base::Status add(const rdb::Record& key, const rdb::Item& item);
  base::Status stage(const rdb::Record& key);
  base::Status send_part(std::span<const Buffered> items);
  base::Status finish_large(const rdb::Record& key);
  void add_options(Args& command) const;

  RedisClient& gateway_;
  bool replace_;
  Done done_;
  std::function<void()> on_progress_;
  Upload upload_;
  std::vector<Args> commands_;
  std::vector<rdb::Record> keys_;  // of commands_
  size_t command_bytes_ = 0;
};

constexpr size_t kUploadBytes = size_t{1} << 20;  // of a part or a pipeline
constexpr size_t kSmallValueBytes = 2 * kUploadBytes;
constexpr size_t kSortBytes = size_t{32} << 20, kSortItems = size_t{2} << 20;

// How many items to buffer. Members are sorted into the order of their tree, or each part would rewrite most of its
// pages. A sorted set arrives in the order of its second tree, so its window balances the writes to both.
bool window_is_full(const rdb::Item& last, size_t items, size_t bytes, int64_t staged) {
  if (bytes <= kSmallValueBytes) return false;
  if (rdb::member_of(last) == nullptr || bytes >= kSortBytes || items >= kSortItems) return true;
  return rdb::type_of(last) == rdb::Tag::zset && items * items >= staged * rdb::kPartItemsMax;
}

base::Status about(const rdb::Record& key, base::Status status) {
  if (!status) return base::fail(std::move(status).error().wrap(key.describe()));
  return status;
}

base::Status KeyWriter::write(rdb::RecordReader& file) {
  const auto& key = file.record();
  if (!keys_.empty() && keys_[0].db != key.db) TRY(flush());
  TRY(about(key, gateway_.select(key.db)));
  upload_ = Upload();
  TRY(file.read_value([&](const rdb::Item& item) { return about(key, add(key, item)); }));
  if (!upload_.staging_key.empty() || upload_.items.size() > kSmallValueBytes) return about(key, finish_large(key));

  rdb::Encoder encoder;
  if (upload_.field_ttls) encoder.expect_field_ttls();
  TRY(rdb::read_part(upload_.items, [&](const rdb::Item& item) { return encoder.add(item); }));
  commands_.push_back({"restore", key.text, std::to_string(key.expiry_ms.value_or(0)), dump_payload(encoder)});
  add_options(commands_.back());
  keys_.push_back(key);
  command_bytes_ += size_of(commands_.back());
  return keys_.size() < kBatchKeys && command_bytes_ < kUploadBytes ? base::ok() : flush();
}

void KeyWriter::add_options(Args& command) const {
  command.emplace_back("absttl");
  if (replace_) command.emplace_back("replace");
}

base::Status KeyWriter::flush() {
  const auto keys = std::exchange(keys_, {});
  command_bytes_ = 0;
  TRY_ASSIGN(const auto replies, gateway_.pipeline(std::exchange(commands_, {})));
  base::Status status;
  for (size_t i = 0; i < keys.size(); ++i) {
    if (!is_error(replies[i]) || is_error(replies[i], "BUSYKEY")) {
      done_(keys[i], !is_error(replies[i]));
    } else if (status) {
      status = about(keys[i], gateway_.check(replies[i]));
    }
  }
  on_progress_();
  return status;
}

base::Status KeyWriter::add(const rdb::Record& key, const rdb::Item& item) {
  if (upload_.exists) return base::ok();
  const auto offset = static_cast<uint32_t>(upload_.items.size());
  rdb::put_item(upload_.items, item);
  upload_.field_ttls = upload_.field_ttls || std::holds_alternative<rdb::ExpiringField>(item);
  const auto* member = rdb::member_of(item);
  upload_.index.push_back({member != nullptr ? member_hash(*member) : offset, offset,
                           static_cast<uint32_t>(upload_.items.size() - offset)});
  return window_is_full(item, upload_.index.size(), upload_.items.size(), upload_.staged) ? stage(key) : base::ok();
}

base::Status KeyWriter::stage(const rdb::Record& key) {
  if (upload_.staging_key.empty()) {
    // The name is fixed, so that the next import replaces what an interrupted one has left.
    upload_.staging_key = "respgate-import:" + base::to_hex(base::hash128(key.text));
    TRY_ASSIGN(const auto found, gateway_.call({"exists", key.text}));
    upload_.exists = found.number != 0 && !replace_;
  }
  if (upload_.exists) return base::ok();
  std::ranges::sort(upload_.index, {}, &Buffered::order);
  for (std::span rest(upload_.index); !rest.empty();) {
    size_t count = 1;
    for (size_t bytes = rest[0].size; count < std::min(rest.size(), rdb::kPartItemsMax); ++count) {
      bytes += rest[count].size;
      if (bytes > kUploadBytes) break;
    }
    TRY(send_part(rest.first(count)));
    rest = rest.subspan(count);
  }
  upload_.items.clear();
  upload_.index.clear();
  return base::ok();
}

// A part can exceed the time or memory limit of a command, so a refused part is sent again in halves.
base::Status KeyWriter::send_part(std::span<const Buffered> items) {
  Args command{"restorepart", upload_.staging_key, std::to_string(upload_.staged), ""};
  for (const auto& item : items) command.back().append(upload_.items, item.offset, item.size);
  gateway_.send(command);
  TRY_ASSIGN(auto reply, gateway_.receive());
  if (is_error(reply, "ERR") || is_error(reply, "TRYAGAIN")) {
    if (items.size() > 1) {
      TRY(send_part(items.first(items.size() / 2)));
      return send_part(items.subspan(items.size() / 2));
    }
    TRY_ASSIGN(reply, gateway_.call(command));
  }
  upload_.staged = reply.number;
  on_progress_();
  return gateway_.check(reply);
}

base::Status KeyWriter::finish_large(const rdb::Record& key) {
  TRY(stage(key));
  if (!upload_.exists) {
    Args command{"restorepart", upload_.staging_key, std::to_string(upload_.staged), "", key.text};
    command.push_back(std::to_string(key.expiry_ms.value_or(0)));
    add_options(command);
    TRY_ASSIGN(const auto replies, gateway_.pipeline({&command, 1}));
    upload_.exists = is_error(replies[0], "BUSYKEY");
    if (!upload_.exists) TRY(gateway_.check(replies[0]));
  }
  if (upload_.exists) TRY(gateway_.call({"del", upload_.staging_key}));
  done_(key, !upload_.exists);
  return base::ok();
}

// KeyComparer: compares the keys of an RDB file with those on a gateway, by digest and in batches.
enum class Match : uint8_t { equal, absent, other_value, other_expiry, expired };

// A digest that can leave out the hash fields that have expired by the time of the comparison.
class ExpiringDigest {
 public:
  explicit ExpiringDigest(int64_t now_ms) : now_ms_(now_ms) {}

  void add(const rdb::Item& item);
  void forget_until(int64_t at_ms);
  bool empty() const { return by_second_.empty() && !has_lasting_; }
  bool operator==(const ExpiringDigest&) const = default;

 private:
  int64_t now_ms_;
  bool has_lasting_ = false;
  rdb::Digest lasting_;
  std::map<int64_t, rdb::Digest> by_second_;
};

class KeyComparer {
 public:
  using Done = std::function<void(const rdb::Record&, Match)>;
  // `clock` returns a time that the servers' clock has not passed.
  KeyComparer(
      RedisClient& gateway, Done done, std::function<int64_t()> clock = [] { return int64_t{0}; })
      : gateway_(gateway), done_(std::move(done)), clock_(std::move(clock)) {}

  base::Status compare(rdb::RecordReader& file);  // its current key
  base::Status flush();

 private:
  struct Expected {
    rdb::Record key;
    ExpiringDigest digest;
  };

  RedisClient& gateway_;
  Done done_;
  std::function<int64_t()> clock_;
  const int64_t started_ms_ = clock_();
  std::vector<Expected> batch_;
};

// No comparison takes this long, and it bounds the memory of a digest.
constexpr int64_t kExpiryHorizonMs = int64_t{7} * 24 * 3600 * 1000;

rdb::ItemSink into_digest(ExpiringDigest& digest) {
  return [&digest](const rdb::Item& item) {
    digest.add(item);
    return base::ok();
  };
}

void ExpiringDigest::add(const rdb::Item& item) {
  const auto* field = std::get_if<rdb::ExpiringField>(&item);
  if (field == nullptr || field->at_ms == 0 || field->at_ms > now_ms_ + kExpiryHorizonMs) {
    has_lasting_ = true;
    lasting_.add(item);
  } else if (field->at_ms > now_ms_) {
    by_second_[field->at_ms / 1000].add(item);
  }
}

void ExpiringDigest::forget_until(int64_t at_ms) {
  by_second_.erase(by_second_.begin(), by_second_.upper_bound(at_ms / 1000));
}

base::Status KeyComparer::compare(rdb::RecordReader& file) {
  if (!batch_.empty() && (batch_.size() == kBatchKeys || batch_[0].key.db != file.record().db)) TRY(flush());
  batch_.push_back({file.record(), ExpiringDigest(started_ms_)});
  return file.read_value(into_digest(batch_.back().digest));
}

base::Status KeyComparer::flush() {
  if (batch_.empty()) return base::ok();
  auto batch = std::exchange(batch_, {});
  if (auto selected = gateway_.select(batch[0].key.db); !selected)
    return base::fail(std::move(selected).error().wrap(batch[0].key.describe()));
  std::vector<std::string> names;
  names.reserve(batch.size());
  for (const auto& expected : batch) names.push_back(expected.key.text);
  ExpiringDigest found(started_ms_);
  const auto match = [&](Expected& expected, std::optional<int64_t> expiry_ms) {
    const auto now_ms = clock_();
    expected.digest.forget_until(now_ms);
    found.forget_until(now_ms);
    if (!expiry_ms) return expected.digest.empty() ? Match::expired : Match::absent;
    if (found != expected.digest) return Match::other_value;
    return *expiry_ms == expected.key.expiry_ms.value_or(0) ? Match::equal : Match::other_expiry;
  };
  const auto end = [&](size_t i, std::optional<int64_t> expiry_ms) {
    done_(batch[i].key, match(batch[i], expiry_ms));
    return base::ok();
  };
  const auto damaged = [&](size_t i) { done_(batch[i].key, Match::other_value); };
  return read_values(gateway_, names, {[&] { found = ExpiringDigest(started_ms_); }, into_digest(found), end, damaged});
}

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
