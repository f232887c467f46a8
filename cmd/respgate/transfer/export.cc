// respgate export: writes all databases and function libraries as an RDB file.
#include <unistd.h>

#include <algorithm>

#include "cmd/respgate/rdb/encoder.h"
#include "cmd/respgate/transfer/gateway_reads.h"
#include "cmd/respgate/transfer/reporter.h"
#include "cmd/respgate/transfer/spool.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/descriptor.h"
#include "lib/common/daemon/output_file.h"
#include "lib/redis/keys.h"

namespace cantle::respgate::transfer {

namespace {

constexpr size_t kExportBufferBytes = size_t{1} << 20;
constexpr int64_t kRedisFieldExpiryMaxMs = (int64_t{1} << 48) - 1;

class Exporter {
 public:
  Exporter(RedisClient& gateway, int fd, Reporter& reporter, const std::string& target)
      : gateway_(gateway), fd_(fd), reporter_(reporter), target_(target) {}

  base::Status run() {
    // Any other file keeps the version that all servers read.
    field_ttls_ = !target_.empty() && target_ != "redis-7";
    out_ = field_ttls_ && is_valkey()
               ? "VALKEY0" + std::to_string(rdb::kValkeyVersion)
               : "REDIS00" + std::to_string(field_ttls_ ? rdb::kFieldTtlVersion : rdb::kWrittenVersion);
    TRY_ASSIGN(const auto codes, read_libraries(gateway_));
    libraries = codes.size();
    for (const auto& code : codes) {
      rdb::put_tag(out_, rdb::Tag::function);
      rdb::put_text(out_, code);
    }
    TRY(take_snapshot(gateway_));
    for (unsigned db = 0; db < kDatabases; ++db) {
      auto status = gateway_.select(db);
      if (status) status = write_database(db);
      if (!status) return base::fail(std::move(status).error().wrap("database " + std::to_string(db)));
    }
    rdb::put_tag(out_, rdb::Tag::end);
    rdb::put_little(out_, rdb::crc64(out_, checksum_), 8);
    return flush();
  }

  uint64_t keys = 0, libraries = 0, bytes = 0, damaged = 0;

 private:
  base::Status write_database(unsigned db) {
    std::vector<std::string> names;
    const ValueReceiver receiver{
        .begin = [this] { begin_value(); },
        .add = [this](const rdb::Item& item) { return add(item); },
        .end = [&](size_t i,
                   std::optional<int64_t> expiry) { return expiry ? write_key(db, names[i], *expiry) : base::ok(); },
        .damaged = [&](size_t i) { skip_damaged(db, names[i]); },
    };
    std::string cursor = "0";
    do {
      TRY_ASSIGN(const auto page, gateway_.call({"scan", cursor, "count", std::to_string(2 * kBatchKeys)}));
      if (page.items.size() != 2) return unexpected_reply(gateway_, "SCAN");
      cursor = page.items[0].text;
      names.clear();
      for (const auto& name : page.items[1].items) names.push_back(name.text);
      TRY(read_values(gateway_, names, receiver));
      show();
    } while (cursor != "0");
    return base::ok();
  }

  void skip_damaged(unsigned db, const std::string& name) {
    ++damaged;
    reporter_.problem(base::Code::corrupt,
                      "key '" + base::escape(name) + "' in database " + std::to_string(db) +
                          " is damaged and was not exported; restore it from a backup, or delete it");
  }

  bool is_valkey() const { return target_.starts_with("valkey"); }

  base::Status check_field_ttl(const rdb::ExpiringField& field) const {
    if (!field_ttls_)
      return base::fail(base::Code::usage,
                        "Redis and Valkey encode the TTLs of hash fields differently; use --target redis-7.4, "
                        "valkey-9.0 or valkey-9.1");
    if (is_valkey() || field.at_ms <= kRedisFieldExpiryMaxMs) return base::ok();
    return base::fail(base::Code::invalid, "field " + base::excerpt(field.member) +
                                               " expires later than Redis allows; remove its TTL with HPERSIST");
  }

  void begin_value() {
    value_ = rdb::Encoder(target_ == "valkey-9.1" ? rdb::Dialect::valkey_9_1 : rdb::Dialect::redis_7,
                          is_valkey() ? rdb::Tag::valkey_hash_ttls : rdb::Tag::redis_hash_ttls);
    overflow_.clear();
  }

  base::Status add(const rdb::Item& item) {
    const auto* entry = std::get_if<rdb::StreamEntry>(&item);
    if (target_.empty() && entry != nullptr && std::ranges::any_of(entry->fields, rdb::depends_on_dialect))
      return base::fail(base::Code::usage,
                        "entry " + entry->id.text() +
                            " has no encoding that all servers can read; use --target redis-7 or --target valkey-9.1");
    if (const auto* field = std::get_if<rdb::ExpiringField>(&item)) TRY(check_field_ttl(*field));
    TRY(value_.add(item));
    if (value_.body.size() < kExportBufferBytes) return base::ok();
    show();
    return overflow_.append(std::exchange(value_.body, {}));
  }

  base::Status write_key(unsigned db, const std::string& name, int64_t expiry_ms) {
    if (std::exchange(written_db_, db) != db) {
      rdb::put_tag(out_, rdb::Tag::database);
      rdb::put_length(out_, db);
    }
    if (expiry_ms != 0) {
      rdb::put_tag(out_, rdb::Tag::expiry_ms);
      rdb::put_little(out_, expiry_ms, 8);
    }
    value_.finish();
    rdb::put_tag(out_, value_.type());
    rdb::put_text(out_, name);
    out_ += value_.head();
    rdb::Input earlier(overflow_.read());
    while (!earlier.at_end()) TRY(append(earlier.some(kExportBufferBytes)));
    TRY(earlier.status());
    overflow_.clear();
    ++keys;
    return append(value_.body);
  }

  base::Status append(std::string_view more) {
    out_ += more;
    return out_.size() < kExportBufferBytes ? base::ok() : flush();
  }

  base::Status flush() {
    checksum_ = rdb::crc64(out_, checksum_);
    bytes += out_.size();
    if (const int error = daemon::write_fully(fd_, std::exchange(out_, {})); error != 0)
      return base::fail(base::errno_error("cannot write the output", error));
    return base::ok();
  }

  void show() {
    reporter_.progress("exported " + std::to_string(keys) + " keys, " +
                       std::to_string((bytes + overflow_.size()) >> 20) + " MiB");
  }

  RedisClient& gateway_;
  int fd_;
  Reporter& reporter_;
  const std::string& target_;
  bool field_ttls_ = false;  // the file can hold them
  std::string out_;
  uint64_t checksum_ = 0;
  unsigned written_db_ = kDatabases;
  rdb::Encoder value_;
  Spool overflow_;  // the start of a large value, whose size must precede it in the file
};

}  // namespace

base::Result<int> run_export(const daemon::GlobalFlags& global, const Flags& flags) {
  const bool to_stdout = flags.path == "-" || flags.path == "/dev/stdout";
  if (is_url(flags.path) || (to_stdout && ::isatty(STDOUT_FILENO) != 0))
    return base::fail(base::Code::usage, "export writes an RDB file; give a file name, or - with a pipe");
  Reporter reporter(flags.progress, global.format);
  reporter.set_note(to_stdout ? "the output is incomplete" : flags.path + " was not written");
  TRY_ASSIGN(const auto gateway, connect_gateway(global, flags));
  TRY_ASSIGN(const auto file, daemon::OutputFile::open(to_stdout ? "/dev/stdout" : flags.path));
  Exporter exporter(*gateway, file->fd(), reporter, flags.target);
  if (const auto status = exporter.run(); !status)
    return base::fail(status.error().code, status.error().text + "; " + reporter.note());
  reporter.set_note("");
  reporter.hide();
  TRY(file->commit());
  if (!to_stdout)
    daemon::print_object(global.format, {{"keys", exporter.keys},
                                         {"libraries", exporter.libraries},
                                         {"bytes", exporter.bytes},
                                         {"damaged", exporter.damaged}});
  return exporter.damaged != 0 ? daemon::kExitFindings : daemon::kExitDone;
}

}  // namespace cantle::respgate::transfer
