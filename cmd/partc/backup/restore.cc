#include <array>
#include <bit>
#include <list>
#include <utility>

#include "cmd/partc/backup/meter.h"
#include "cmd/partc/backup/restore_source.h"
#include "cmd/partc/backup/target.h"
#include "cmd/partc/backup/time_text.h"
#include "cmd/partc/bulk/pages.h"
#include "lib/client/copy/batch_writer.h"
#include "lib/client/rebalancer.h"
#include "lib/daemon/duration.h"
#include "lib/io/loop.h"
#include "lib/model/restore_marker.h"

namespace cantle::backup {
namespace {

constexpr base::Duration kSaveProgressEvery = std::chrono::seconds(5);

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

// The restore of one table. Call its steps in order.
class TableRestore {
 public:
  TableRestore(partc::Tool& tool, const RestoreFlags& flags, RestoreSource source, base::Duration timeout)
      : tool_(tool),
        flags_(flags),
        source_(std::move(source)),
        timeout_(timeout),
        table_(flags.table.empty() ? source_.manifest.table.name : flags.table),
        marker_{source_.instant_ms, base::crc32c(source_.manifest.id + source_.prefix), 0} {}

  base::Status check_source() {
    if (!source_.prefix.empty() && model::dimensions(source_.manifest.table.keyspace) != 0)
      return base::fail(base::Code::usage, "--prefix cannot be used with spatial table " + source_.manifest.table.name);
    const auto& mapping = model::key_mapping(source_.manifest.table);
    Meter meter(flags_.progress, "checked", source_.changes.empty() ? source_.manifest.records : 0);
    const auto status = source_.for_each([&](const Record& record) {
      meter.count();
      records_++;
      if (flags_.verify) expected_.add(mapping.user_key(record.key), record.value.value_or(""), record.expires_ms);
      return base::ok();
    });
    if (status) return status;
    return base::fail(status.error().code,
                      status.error().text + "; nothing was restored; use another copy or an earlier --backup or --at");
  }

  // Refuses a table that has other records, before any table is created.
  base::Status check_target() {
    TRY_ASSIGN(const bool exists, table_exists(tool_.metadata(), table_, timeout_));
    if (!exists) return base::ok();
    TRY_ASSIGN(const auto map, cluster().map(table_));
    const auto option = map->options.find(model::kRestoringOption);
    const auto found = option == map->options.end() ? std::nullopt : model::parse_restore_marker(option->second);
    if (!found) return prepare_target(tool_, table_, source_.manifest, flags_, timeout_);
    if (found->time_ms != marker_.time_ms || found->source != marker_.source)
      return base::fail(base::Code::exists,
                        "table " + table_ + " holds part of another restore; drop it, or repeat that restore" +
                            (found->time_ms != 0 ? " with --at " + instant_text(found->time_ms) : ""));
    marker_ = *found;
    marked_ = true;
    tool_.report(base::Code::exists,
                 "resuming the restore of table " + table_ + " after " + std::to_string(marker_.records) + " records");
    return base::ok();
  }

  base::Status prepare() {
    if (marked_) return base::ok();
    TRY(prepare_target(tool_, table_, source_.manifest, flags_, timeout_));
    TRY_ASSIGN(const auto node, tool_.coordination().get(coord::Layout(tool_.flags().cluster).format()));
    TRY_ASSIGN(const auto format, coord::parse_format(node.value));
    if (format.format < model::kRestoringFormat) return base::ok();
    const auto status = set_marker(to_string(marker_));
    marked_ = status.has_value();
    // A writer without the operator role can still fill an existing table.
    return marked_ || status.error().code == base::Code::denied ? base::ok() : status;
  }

  base::Status write() {
    const auto status = write_records();
    if (status) return status;
    return base::fail(status.error().code,
                      status.error().text + "; table " + table_ + " is incomplete: " +
                          (marked_ ? "repeat the command to resume" : "drop it and restore again"));
  }

  base::Status complete() { return marked_ ? set_marker(std::nullopt) : base::ok(); }

  // False if --verify finds a difference.
  base::Result<bool> report() {
    if (flags_.verify) {
      TRY_ASSIGN(auto* client, tool_.client());
      TRY_ASSIGN(const auto found, table_digest(client::pages_of(*client, timeout_), table_,
                                                Meter(flags_.progress, "compared", records_), empty_));
      if (!found.matches(expected_, tool_.loop().wall_ms())) {
        tool_.report(base::Code::diverged, "table " + table_ + " differs from the backup; check for other writers");
        return false;
      }
    }
    const auto instant = source_.instant_ms != 0 ? daemon::Cell(instant_text(source_.instant_ms)) : daemon::Missing{};
    daemon::print_object(
        tool_.flags().format,
        {{"table", table_}, {"backup", source_.manifest.number}, {"records", records_}, {"instant", instant}});
    return true;
  }

 private:
  client::Rebalancer cluster() { return {tool_.coordination(), tool_.metadata()}; }

  base::Status set_marker(std::optional<std::string> value) {
    TRY(cluster().commit(table_, {model::ops::SetOption{model::kRestoringOption, std::move(value)}}));
    return base::ok();
  }

  base::Status write_records() {
    TRY_ASSIGN(auto* client, tool_.client());
    client::BatchWriter writer(*client, table_, model::key_mapping(source_.manifest.table), timeout_);
    Meter meter(flags_.progress, "restored", records_);
    uint64_t position = 0;
    auto save_at = tool_.loop().refresh_now() + kSaveProgressEvery;
    const auto restore_record = [&](const Record& record) -> base::Status {
      meter.count();
      if (++position <= marker_.records) return base::ok();
      TRY(writer.add(record));
      if (!marked_ || tool_.loop().now() < save_at) return base::ok();
      TRY(writer.finish());
      marker_.records = position;
      (void)set_marker(to_string(marker_));  // after a failure, a resumed restore repeats more records
      save_at = tool_.loop().refresh_now() + kSaveProgressEvery;
      return base::ok();
    };
    TRY(source_.for_each(restore_record));
    return writer.finish();
  }

  partc::Tool& tool_;
  const RestoreFlags& flags_;
  RestoreSource source_;
  base::Duration timeout_;
  std::string table_;
  model::RestoreMarker marker_;
  bool marked_ = false;
  uint64_t records_ = 0;
  const Digest empty_{base::SystemClock().wall_ms()};
  Digest expected_ = empty_;
};

}  // namespace

base::Result<int> run_restore(partc::Tool& tool, const RestoreFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  if (const auto valid = model::validate_table_name(flags.table); !valid && !flags.table.empty())
    return base::fail(base::Code::usage, "--as: " + valid.error().text);
  TRY_ASSIGN(auto sources, open_sources(tool, flags));
  std::list<TableRestore> tables;
  for (auto& source : sources) TRY(tables.emplace_back(tool, flags, std::move(source), timeout).check_source());
  tool.loop().refresh_now();  // the check may have taken long
  TRY(tool.require_coordination("restore"));
  for (const auto step :
       {&TableRestore::check_target, &TableRestore::prepare, &TableRestore::write, &TableRestore::complete})
    for (auto& table : tables) TRY((table.*step)());
  bool same = true;
  for (auto& table : tables) {
    TRY_ASSIGN(const bool matches, table.report());
    same = same && matches;
  }
  return same ? daemon::kExitDone : daemon::kExitFindings;
}

}  // namespace cantle::backup
