#include <algorithm>
#include <array>
#include <bit>
#include <list>
#include <optional>
#include <utility>

#include "cmd/partc-backup/backup/meter.h"
#include "cmd/partc-backup/backup/restore_source.h"
#include "cmd/partc-backup/backup/target.h"
#include "cmd/partc-backup/backup/time_text.h"
#include "cmd/partc-backup/catalog.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/reserved_keys.h"
#include "lib/common/model/restore_marker.h"
#include "lib/control/copy/redis_table.h"
#include "lib/control/copy/roles.h"
#include "lib/control/copy/table_fill.h"
#include "lib/control/partc/key_audit.h"
#include "lib/control/partc/pages.h"
#include "lib/redis/presence.h"

namespace cantle::backup {
namespace {

// A sum over records, which does not depend on their order: that differs between keyspaces.
// Records are grouped by their remaining lifetime, so that those that may expire during the restore can be left out.
class Digest {
 public:
  explicit Digest(base::WallMs start) : start_(start) {}
  void add(std::string_view key, std::string_view value, base::WallMs expires_ms) {
    if (respgate::is_presence_key(key)) return;  // the new cluster's gateways have their own
    auto bytes = std::to_string(key.size()).append(":").append(key).append(value);
    base::put_u64_be(bytes, expires_ms);
    const auto group = group_of(expires_ms != 0 ? expires_ms : UINT64_MAX);
    sums_[group] += base::hash128(bytes);
    counts_[group]++;
  }
  // The number of records that were compared, or nothing if they differ.
  std::optional<uint64_t> compare(const Digest& other, base::WallMs now) const {
    uint64_t compared = 0;
    for (size_t group = group_of(now + kClockMarginMs) + 1; group < sums_.size(); group++) {
      if (sums_[group] != other.sums_[group]) return std::nullopt;
      compared += counts_[group];
    }
    return compared;
  }
  base::WallMs start() const { return start_; }

 private:
  static constexpr uint64_t kClockMarginMs = 10000;
  size_t group_of(base::WallMs time) const {
    return static_cast<size_t>(std::bit_width(time - std::min(time, start_)));
  }

  base::WallMs start_;
  std::array<base::Hash128, 65> sums_{};
  std::array<uint64_t, 65> counts_{};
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

uint32_t command_checksum(const RestoreFlags& flags) {
  auto text = flags.directory + "\n" + flags.table + "\n" + flags.at.value_or("") + "\n" + flags.prefix.value_or("") +
              "\n" + std::to_string(flags.number);
  for (const auto& table : flags.tables) text.append("\n").append(table);
  if (flags.clear_ttl) text += "\n--clear-ttl";
  return base::crc32c(text);
}

// The instant that an interrupted run of the same command chose. By now, the source may have a later one.
base::Result<uint64_t> interrupted_instant(partc::Tool& tool, const RestoreFlags& flags, base::Duration timeout) {
  TRY(tool.require_coordination("restore"));
  TRY_ASSIGN(const auto catalog, partc::read_catalog(tool, timeout, partc::DamagedConfigs::skip));
  for (const auto& [name, config] : catalog) {
    const auto marker = client::restore_marker(config.options);
    if (marker && client::fill::command_of(*marker) == command_checksum(flags)) return marker->time_ms;
  }
  return 0;
}

// The shared records of Redis gateways, whose TTLs are leases.
bool is_gateway_record(std::string_view key) { return key.starts_with(respgate::internal_key("")); }

class TableRestore {
 public:
  TableRestore(partc::Tool& tool, const RestoreFlags& flags, RestoreSource source, base::Duration timeout)
      : tool_(tool),
        flags_(flags),
        source_(std::move(source)),
        timeout_(timeout),
        table_(flags.table.empty() ? source_.manifest.table.name : flags.table) {
    if (flags.clear_ttl) source_.manifest.table.options.erase("ttl");
  }

  // Counts expired records by this host's clock.
  base::Result<client::FillCounts> check_source() {
    if (!source_.prefix.empty() && model::dimensions(source_.manifest.table.keyspace) != 0)
      return base::fail(base::Code::usage, "--prefix cannot be used with spatial table " + source_.manifest.table.name);
    Meter meter(flags_.progress, "checked", source_.changes.empty() ? source_.manifest.records : 0);
    client::FillCounts counts;
    const auto now = tool_.loop().wall_ms();
    partc::KeyAudit audit(source_.manifest.table);
    auto status = for_each([&](const Record& record) {
      meter.count();
      counts.add(record, now);
      return audit.add(record);
    });
    if (status) status = report_damage(audit);
    total_ = counts.records + counts.expired;
    if (status) return counts;
    return base::fail(status.error().code,
                      status.error().text + "; nothing was restored; use another copy or an earlier --backup or --at");
  }

  client::FillSource fill_source(const client::TableFill& fill) {
    const auto data = base::crc32c(source_.manifest.id + source_.prefix);
    client::FillSource result{
        .table = table_,
        .identity = {source_.instant_ms, client::fill::marker_source(command_checksum(flags_), data), 0},
        .timeline = {source_.manifest.timeline},
        .mapping = &model::key_mapping(source_.manifest.table)};
    result.expired_advice = "; if their TTL was a mistake, restore a state from before they expired with --clear-ttl";
    result.check = [this] { return check_target(tool_, table_, source_.manifest, flags_, timeout_); };
    result.create = [this](const client::FillCreation& creation) {
      return prepare_target(tool_, table_, source_.manifest, flags_, timeout_,
                            {.options = creation.options, .operations = creation.operations});
    };
    result.read = [this, &fill](const RecordSink& sink) { return read(sink, fill.now_ms()); };
    if (flags_.verify) result.verify = [this, &fill] { return verify(fill); };
    return result;
  }

  void print(const client::FillCounts& counts) const {
    const auto accounted = verified_ + gateway_records_.records;
    if (flags_.verify && accounted < counts.records)
      tool_.report(base::Code::not_found, "warning: " + std::to_string(counts.records - accounted) +
                                              " of the records of table " + table_ + " were not verified, because " +
                                              (compared_ ? "they expire soon" : "an earlier run may have opened it"));
    const auto instant = source_.instant_ms != 0 ? daemon::Cell(instant_text(source_.instant_ms)) : daemon::Missing{};
    daemon::print_object(tool_.flags().format,
                         {{"table", table_},
                          {"backup", source_.manifest.number},
                          {"records", counts.records},
                          {"instant", instant},
                          {"consistent", source_.consistent()},
                          {"expired", counts.expired},
                          {"verified", flags_.verify ? daemon::Cell(verified_) : daemon::Missing{}}});
  }

  bool has_damaged_keys() const { return has_damaged_keys_; }
  const std::string& name() const { return table_; }

 private:
  // Passes on the records as they are to be written. Expired records can stay in a backup until the servers delete
  // them, so --clear-ttl must not revive those that had expired at its instant.
  base::Status for_each(const RecordSink& sink) const {
    if (!flags_.clear_ttl) return source_.for_each(sink);
    const auto& mapping = model::key_mapping(source_.manifest.table);
    const auto state_ms = source_.instant_ms != 0 ? source_.instant_ms : source_.manifest.started_ms;
    return source_.for_each([&](Record record) {
      const auto key = mapping.user_key(record.key);
      if (record.expires_ms > state_ms && !is_gateway_record(key) && !model::is_reserved_key(key))
        record.expires_ms = 0;
      return sink(record);
    });
  }

  base::Status report_damage(const partc::KeyAudit& audit) {
    TRY_ASSIGN(const auto damaged, audit.finish());
    for (const auto& key : damaged)
      tool_.report(base::Code::corrupt, "table " + source_.manifest.table.name + ": " + key.text);
    has_damaged_keys_ = !damaged.empty();
    return base::ok();
  }

  base::Status read(const RecordSink& sink, base::WallMs now) {
    const auto& mapping = model::key_mapping(source_.manifest.table);
    Meter meter(flags_.progress, "restored", total_);
    expected_ = Digest(now);
    gateway_records_ = {};
    return for_each([&](const Record& record) {
      meter.count();
      if (flags_.verify) {
        const auto key = mapping.user_key(record.key);
        expected_.add(key, record.value.value_or(""), record.expires_ms);
        if (respgate::is_presence_key(key)) gateway_records_.add(record, now);
      }
      return sink(record);
    });
  }

  base::Status verify(const client::TableFill& fill) {
    TRY_ASSIGN(auto* client, tool_.client());
    TRY_ASSIGN(const auto found, table_digest(client::pages_of(*client, timeout_), table_,
                                              Meter(flags_.progress, "compared", total_), Digest(expected_.start())));
    const auto same = found.compare(expected_, fill.now_ms());
    if (!same)
      return base::fail(base::Code::diverged, "table " + table_ + " differs from the backup; check for other writers");
    compared_ = true;
    verified_ = *same;
    return base::ok();
  }

  partc::Tool& tool_;
  const RestoreFlags& flags_;
  RestoreSource source_;
  base::Duration timeout_;
  std::string table_;
  uint64_t total_ = 0, verified_ = 0;
  bool compared_ = false, has_damaged_keys_ = false;
  Digest expected_{0};
  client::FillCounts gateway_records_;  // which a Digest leaves out
};

base::Status require_consistent(const RestoreSource& source) {
  const auto& manifest = source.manifest;
  if (!manifest.standby && (source.instant_ms != 0 || !needs_segments(manifest))) return base::ok();
  return base::fail(daemon::unsafe("this state of table " + manifest.table.name + " can hold part of a transaction",
                                   "--accept-inconsistent"));
}

// Only an operator can close the tables and start a new timeline.
base::Status require_operator(client::Client& client, base::Duration timeout) {
  auto status = client::require_roles(client, {.is_operator = true}, timeout);
  if (!status && status.error().code == base::Code::denied)
    status.error().text += "; to fill existing tables without closing them to other clients, pass --accept-unfenced";
  return status;
}

base::Result<std::vector<client::FillCounts>> fill_tables(partc::Tool& tool, const RestoreFlags& flags,
                                                          std::list<TableRestore>& tables, base::Duration timeout) {
  tool.loop().refresh_now();  // checking the sources may have taken long
  TRY_ASSIGN(auto* client, tool.client());
  if (!flags.accept_unfenced) TRY(require_operator(*client, timeout));
  client::TableFill fill(tool.coordination(), tool.metadata(), *client, timeout,
                         [&](base::Code code, const std::string& text) { tool.report(code, text); });
  std::vector<client::FillSource> sources;
  sources.reserve(tables.size());
  for (auto& table : tables) sources.push_back(table.fill_source(fill));
  TRY_ASSIGN(auto counts, fill.run(std::move(sources)));
  for (const auto& table : tables)
    if (table.has_damaged_keys())
      tool.report(base::Code::corrupt, client::RedisTable{*client, table.name(), timeout}.mark_unchecked());
  return counts;
}

}  // namespace

base::Result<int> run_restore(partc::Tool& tool, const RestoreFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  if (const auto valid = model::validate_table_name(flags.table); !valid && !flags.table.empty())
    return base::fail(base::Code::usage, "--as: " + valid.error().text);
  auto selection = flags;
  base::Result<uint64_t> earlier = uint64_t{0};
  if (!flags.check) earlier = interrupted_instant(tool, flags, timeout);
  if (earlier && *earlier != 0 && flags.number == 0) {
    selection.at = instant_text(*earlier);
    selection.at_or_before = true;
  }
  TRY_ASSIGN(auto sources, open_sources(tool, selection));
  if (!earlier) return base::fail(earlier.error());
  if (!flags.check && !flags.accept_inconsistent)
    for (const auto& source : sources) TRY(require_consistent(source));

  std::list<TableRestore> tables;
  base::Result<std::vector<client::FillCounts>> counts;
  for (auto& source : sources) {
    TRY_ASSIGN(counts->emplace_back(), tables.emplace_back(tool, flags, std::move(source), timeout).check_source());
  }
  if (!flags.check) counts = fill_tables(tool, flags, tables, timeout);
  if (!counts && counts.error().code != base::Code::diverged) return base::fail(counts.error());
  if (!counts) {
    tool.report(base::Code::diverged, counts.error().text);
    return daemon::kExitFindings;
  }
  if (std::ranges::all_of(*counts, [](const auto& table) { return table.records + table.expired == 0; }))
    partc::suggest_escaped(tool);
  auto count = counts->begin();
  for (const auto& table : tables) table.print(*count++);
  return std::ranges::any_of(tables, &TableRestore::has_damaged_keys) ? daemon::kExitFindings : daemon::kExitDone;
}

}  // namespace cantle::backup
