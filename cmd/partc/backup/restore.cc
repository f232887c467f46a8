#include <array>
#include <bit>
#include <utility>

#include "cmd/partc/backup/commands.h"
#include "cmd/partc/backup/directory.h"
#include "cmd/partc/backup/meter.h"
#include "cmd/partc/backup/target.h"
#include "cmd/partc/bulk/pages.h"
#include "lib/daemon/duration.h"
#include "lib/io/loop.h"
#include "lib/model/expiry.h"
#include "lib/model/key_mapping.h"

namespace cantle::backup {
namespace {

// Writes records with distinct keys in large batches, several at a time.
class BatchWriter {
 public:
  BatchWriter(client::Client& client, std::string table, base::Duration timeout)
      : client_(client), table_(std::move(table)), timeout_(timeout) {}

  base::Status add(std::string_view key, std::string_view value, base::WallMs expires_ms) {
    batch_.push_back({model::Op::put, std::string(key), std::string(value), model::expiry_field(expires_ms)});
    bytes_ += key.size() + value.size();
    return bytes_ < kBytes && batch_.size() < kRecords ? base::ok() : send(kInFlight - 1);
  }
  base::Status finish() { return send(0); }

 private:
  static constexpr size_t kBytes = size_t{256} << 10, kRecords = 2048, kInFlight = 8;
  struct Replies {
    size_t pending = 0;
    base::Status status = base::ok();
  };

  base::Status send(size_t pending_max) {
    if (!batch_.empty()) {
      bytes_ = 0;
      replies_->pending++;
      client_.loop().refresh_now();
      client_.batch(table_, std::exchange(batch_, {}),
                    {.level = model::Level::majority, .timeout = timeout_, .may_divide = true, .ttl_ms = 0},
                    [replies = replies_](const base::Result<model::WriteReply>& reply) {
                      replies->pending--;
                      if (!reply && replies->status) replies->status = base::fail(reply.error());
                    });
    }
    if (!client_.loop().run_for(timeout_ + partc::kSlack, [&] { return replies_->pending <= pending_max; }))
      return base::fail(base::Code::unavailable, "timed out writing to table " + table_);
    return replies_->status;
  }

  client::Client& client_;
  std::string table_;
  base::Duration timeout_;
  std::vector<model::BatchOp> batch_;
  size_t bytes_ = 0;
  std::shared_ptr<Replies> replies_ = std::make_shared<Replies>();
};

// A sum over records, which does not depend on their order: that differs between keyspaces.
// Records are grouped by their remaining lifetime, so that those that may expire during the restore can be left out.
class Digest {
 public:
  explicit Digest(base::WallMs start) : start_(start) {}
  void add(std::string_view key, std::string_view value, base::WallMs expires_ms) {
    auto bytes = std::to_string(key.size()).append(":").append(key).append(value);
    base::put_u64_be(bytes, expires_ms);
    sums_[group_of(expires_ms != 0 ? expires_ms : UINT64_MAX)] += base::hash128(bytes);
  }
  bool matches(const Digest& other, base::WallMs now) const {
    for (size_t group = group_of(now + kClockMarginMs) + 1; group < sums_.size(); group++)
      if (sums_[group] != other.sums_[group]) return false;
    return true;
  }

 private:
  static constexpr uint64_t kClockMarginMs = 10000;
  size_t group_of(base::WallMs time) const {
    return static_cast<size_t>(std::bit_width(time - std::min(time, start_)));
  }

  base::WallMs start_;
  std::array<base::Hash128, 65> sums_{};
};

// Returns the digest of the records if --verify needs it.
base::Result<Digest> check_backup(const Directory& directory, const Manifest& manifest, const RestoreFlags& flags,
                                  Digest digest) {
  const auto& mapping = model::key_mapping(manifest.table);
  Meter meter(flags.progress, "checked", manifest.records);
  const auto status = directory.verify(manifest, [&](const Record& record) {
    meter.count();
    if (flags.verify) digest.add(mapping.user_key(record.key), record.value.value_or(""), record.expires_ms);
    return base::ok();
  });
  if (status) return digest;
  return base::fail(status.error().code,
                    status.error().text + "; nothing was restored; use another copy or an earlier --backup");
}

base::Status write_records(const Directory& directory, const Manifest& manifest, BatchWriter writer, bool progress) {
  const auto& mapping = model::key_mapping(manifest.table);
  Meter meter(progress, "restored", manifest.records);
  TRY(directory.verify(manifest, [&](const Record& record) {
    meter.count();
    return writer.add(mapping.user_key(record.key), record.value.value_or(""), record.expires_ms);
  }));
  return writer.finish();
}

base::Result<Digest> table_digest(const client::PageSource& pages, const std::string& table, Meter meter,
                                  Digest digest) {
  model::ScanRequest request;
  request.table = table;
  request.level = model::Level::majority;
  TRY(client::walk(pages, request, 0, [&](const model::ScanRecord& record) {
    meter.count();
    digest.add(record.key, record.value, record.expires_ms.value_or(0));
    return true;
  }));
  return digest;
}

}  // namespace

base::Result<int> run_restore(partc::Tool& tool, const RestoreFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto directory, Directory::open(flags.directory));
  TRY_ASSIGN(const auto manifest, directory.manifest(flags.number != 0 ? flags.number : directory.newest()));
  const auto table = flags.table.empty() ? manifest.table.name : flags.table;
  if (const auto valid = model::validate_table_name(table); !valid)
    return base::fail(base::Code::usage, "--as: " + valid.error().text);
  if (flags.number == 0 && directory.highest_number() > manifest.number)
    tool.report(base::Code::not_found, "warning: backup " + std::to_string(directory.highest_number()) +
                                           " has no manifest; restoring backup " + std::to_string(manifest.number));
  const Digest empty(tool.loop().wall_ms());
  TRY_ASSIGN(const auto expected, check_backup(directory, manifest, flags, empty));
  tool.loop().refresh_now();  // the check may have taken long
  TRY(tool.require_coordination("restore"));
  TRY(prepare_target(tool, table, manifest, flags, timeout));
  TRY_ASSIGN(auto* client, tool.client());
  if (const auto written = write_records(directory, manifest, {*client, table, timeout}, flags.progress); !written)
    return base::fail(written.error().code,
                      written.error().text + "; table " + table + " is incomplete: drop it and restore again");
  if (flags.verify) {
    TRY_ASSIGN(const auto found, table_digest(client::pages_of(*client, timeout), table,
                                              Meter(flags.progress, "compared", manifest.records), empty));
    if (!found.matches(expected, tool.loop().wall_ms())) {
      tool.report(base::Code::diverged, "table " + table + " differs from the backup; check for other writers");
      return daemon::kExitFindings;
    }
  }
  daemon::print_object(tool.flags().format,
                       {{"table", table}, {"backup", manifest.number}, {"records", manifest.records}});
  return daemon::kExitDone;
}

}  // namespace cantle::backup
