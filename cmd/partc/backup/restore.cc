#include <utility>

#include "cmd/partc/backup/commands.h"
#include "cmd/partc/backup/directory.h"
#include "cmd/partc/backup/meter.h"
#include "cmd/partc/backup/target.h"
#include "cmd/partc/bulk/pages.h"
#include "lib/daemon/duration.h"
#include "lib/io/loop.h"
#include "lib/model/key_mapping.h"

namespace cantle::backup {
namespace {

// Writes records with distinct keys in large batches, several at a time.
class BatchWriter {
 public:
  BatchWriter(client::Client& client, std::string table, base::Duration timeout)
      : client_(client), table_(std::move(table)), timeout_(timeout) {}

  base::Status add(std::string_view key, std::string_view value) {
    batch_.push_back({model::Op::put, std::string(key), std::string(value)});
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
      client_.batch(table_, std::exchange(batch_, {}), {model::Level::majority, timeout_, true},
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

// Sums of these do not depend on the order of the records, which differs between keyspaces.
base::Hash128 record_digest(std::string_view key, std::string_view value) {
  return base::hash128(std::to_string(key.size()).append(":").append(key).append(value));
}

// Returns the digest of the records if --verify needs it.
base::Result<base::Hash128> check_backup(const Directory& directory, const Manifest& manifest,
                                         const RestoreFlags& flags) {
  const auto& mapping = model::key_mapping(manifest.table);
  Meter meter(flags.progress, "checked", manifest.records);
  base::Hash128 digest;
  const auto status = directory.verify(manifest, [&](const Record& record) {
    meter.count();
    if (flags.verify) digest += record_digest(mapping.user_key(record.key), record.value.value_or(""));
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
    return writer.add(mapping.user_key(record.key), record.value.value_or(""));
  }));
  return writer.finish();
}

base::Result<base::Hash128> table_digest(const client::PageSource& pages, const std::string& table, Meter meter) {
  model::ScanRequest request;
  request.table = table;
  request.level = model::Level::majority;
  base::Hash128 digest;
  TRY(client::walk(pages, request, 0, [&](const model::ScanRecord& record) {
    meter.count();
    digest += record_digest(record.key, record.value);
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
  TRY_ASSIGN(const auto expected, check_backup(directory, manifest, flags));
  tool.loop().refresh_now();  // the check may have taken long
  TRY(prepare_target(tool, table, manifest, flags, timeout));
  TRY(tool.require_coordination("restore"));
  TRY_ASSIGN(auto* client, tool.client());
  if (const auto written = write_records(directory, manifest, {*client, table, timeout}, flags.progress); !written)
    return base::fail(written.error().code,
                      written.error().text + "; table " + table + " is incomplete: drop it and restore again");
  if (flags.verify) {
    TRY_ASSIGN(const auto found, table_digest(client::pages_of(*client, timeout), table,
                                              Meter(flags.progress, "compared", manifest.records)));
    if (found != expected) {
      tool.report(base::Code::diverged, "table " + table + " differs from the backup; check for other writers");
      return daemon::kExitFindings;
    }
  }
  daemon::print_object(tool.flags().format,
                       {{"table", table}, {"backup", manifest.number}, {"records", manifest.records}});
  return daemon::kExitDone;
}

}  // namespace cantle::backup
