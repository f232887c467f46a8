#include "test/drill/workload.h"

#include <absl/strings/str_split.h>

#include "cmd/partc-backup/backup/restore_source.h"
#include "cmd/partc-backup/backup/time_text.h"
#include "lib/client/await.h"
#include "lib/client/bulk.h"
#include "lib/client/txn/reads.h"
#include "lib/common/io/tls.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/messages/txn_messages.h"
#include "lib/common/model/timeline.h"
#include "lib/control/cluster/rebalancer.h"
#include "test/drill/runner.h"

namespace cantle::drill {
namespace {

constexpr int kClientsPerSite = 2;
constexpr base::Duration kWriteTimeout = 500ms, kReadTimeout = 30s;

template <class T>
T value_of(base::Result<T> result, const std::string& doing) {
  if (!result) throw Violation("cannot " + doing + ": " + to_string(result.error()));
  return std::move(*result);
}

}  // namespace

// With fewer keys, later writes would often repair a record whose change a copy skipped.
std::string draw_key(base::Random& random) { return "k" + std::to_string(100 + random.below(300)); }

std::vector<WriteId> write_ids(std::string_view value) {
  std::vector<WriteId> ids;
  for (const auto id : absl::StrSplit(std::string(value), ',', absl::SkipEmpty()))
    ids.push_back(std::stoul(std::string(id)));
  return ids;
}

Workload::Workload(World& world, Site site, Model& model, uint64_t seed)
    : site_(site),
      model_(model),
      random_(seed),
      flags_(world.client_flags(site)),
      tool_(flags_, world.loop()),
      client_(*value_of(tool_.client(), "connect to " + kSiteNames[site])),
      redis_(world.loop(), {.servers = &client_.servers(), .cluster = tool_.cluster_uuid()}, world.writer_token(site)) {
  world.loop().set_tls_for(tool_.cluster_uuid().view(), value_of(io::Tls::load(flags_.tls), "load the TLS files"));
  for (int i = 0; i < kClientsPerSite; i++) run_client();
  run_redis_client();
}

void Workload::run_redis_client() {
  const Write write{site_, kRedisTable, kRedisList, tool_.loop().wall_ms()};
  model_.add(write);
  const auto last = model_.add(write);
  in_flight_.insert(last);
  redis_.append(last, kWriteTimeout + extra_time_, [this, last](const base::Result<bool>& committed) {
    end_writes(last, committed);
    client_.after(std::chrono::milliseconds(random_.below(800)), [this] { run_redis_client(); });
  });
}

void Workload::run_client() {
  const auto table = [this] { return kTableNames[random_.below(kTableNames.size())]; };
  const auto again = [this](bool written) {
    client_.after(std::chrono::milliseconds(random_.below(written ? 250 : 500)), [this] { run_client(); });
  };
  random_.below(4) == 0 ? scan_and_send({table(), table()}, again) : send({table(), table()}, kWriteTimeout, again);
}

WriteId Workload::begin_writes(const std::array<std::string, 2>& tables, std::vector<model::TxnOp>& ops) {
  WriteId last = 0;
  for (const auto& table : tables) {
    const auto key = draw_key(random_);
    last = model_.add({site_, table, key, tool_.loop().wall_ms()});
    ops.push_back({.op = model::TxnOpKind::append, .table = table, .key = key, .value = std::to_string(last) + ","});
  }
  in_flight_.insert(last);
  return last;
}

void Workload::end_writes(WriteId last, const base::Result<bool>& committed) {
  using enum Write::Outcome;
  const bool maybe = !committed && committed.error().code == base::Code::outcome_unknown;
  const auto outcome = committed.value_or(false) ? acknowledged : maybe ? unknown : refused;
  for (const auto id : {last - 1, last}) model_.end(id, outcome, tool_.loop().wall_ms());
  count("transactions acknowledged", outcome == acknowledged ? 1 : 0);
  in_flight_.erase(last);
}

void Workload::send(const std::array<std::string, 2>& tables, base::Duration timeout,
                    const std::function<void(bool)>& done) {
  std::vector<model::TxnOp> ops;
  const auto last = begin_writes(tables, ops);
  client_.txn(std::move(ops), {.timeout = timeout + extra_time_},
              [this, last, done](const base::Result<model::TxnReply>& reply) {
                end_writes(last, reply.transform([](const auto& answer) { return answer.committed; }));
                done(reply.has_value());
              });
}

// The commit reads the lengths of the range's ten keys. Records only grow, so a missed write changes their sum.
void Workload::scan_and_send(const std::array<std::string, 2>& tables, const std::function<void(bool)>& done) {
  client::Contention contention;
  for (auto n = random_.below(3); n > 0; --n) contention.conflict(tool_.loop().wall_ms(), random_);
  const auto reads = std::make_shared<client::TxnReads>(client_, kWriteTimeout + extra_time_, contention);
  const auto prefix = draw_key(random_).substr(0, 3);
  io::spawn(
      reads->scan(client::prefix_range(tables[0], prefix)),
      [=, this](const base::Result<client::TxnScanResult>& scanned) {
        if (!scanned) return done(false);
        uint64_t before = 0;
        for (const auto& record : scanned->page.records) before += record.value.size();
        client::TxnBuilder txn;
        const auto last = begin_writes(tables, txn.ops);
        txn.ops.push_back({.op = model::TxnOpKind::compare, .table = tables[0], .key = prefix, .min = 0, .max = 0});
        for (char digit = '0'; digit <= '9'; ++digit)
          txn.ops.push_back({.table = tables[0], .key = prefix + digit, .head = 0});
        io::spawn(reads->commit(txn), [=, this, reads = reads](const base::Result<client::TxnReads::Verdict>& verdict) {
          const auto reply = verdict.value_or(std::nullopt).value_or(model::TxnReply{});
          uint64_t after = 0;
          for (const auto& state : reply.values) after += state.length.value_or(0);
          if (reply.failed || (!reply.values.empty() && after != before))
            violation_ = "a transaction's checks of " + prefix + " in " + tables[0] + " disagree with its scan";
          count("scanning transactions acknowledged", reply.committed ? 1 : 0);
          end_writes(last, verdict.transform([&](const auto&) { return reply.committed; }));
          done(reply.committed);
        });
      });
}

void Workload::settle() {
  if (!violation_.empty()) throw Violation(violation_);
  if (in_flight_.empty()) return;
  const auto last = *in_flight_.rbegin();
  if (!tool_.loop().run_for(kReadTimeout, [&] { return in_flight_.empty() || *in_flight_.begin() > last; }))
    throw Violation("a transaction outlasts its deadline");
}

bool Workload::takes_writes(const std::string& table) {
  const auto begin = [&](const auto& done) { send({table, table}, 10s, done); };
  return client::await<bool>(tool_.loop(), kReadTimeout, begin).value_or(false);
}

std::vector<client::MapPtr> Workload::maps() {
  return value_of(client::Rebalancer(tool_.coordination(), tool_.metadata()).maps(),
                  "list the tables of " + kSiteNames[site_]);
}

Contents Workload::decode(const model::Metadata& map, const Records& records, bool may_be_torn) const {
  if (map.name == kRedisTable && model::redis_format(map.options) != model::RedisFormat::paged)
    throw Violation("a copy of " + map.name + " lacks its redis_format");
  Contents contents{{}, map.options.contains(kAlteredOption) ? map.options.at(kAlteredOption) : ""};
  const auto add = [&](const std::string& key, const std::vector<WriteId>& ids) {
    for (const auto id : ids)
      if (model_.write(id).key != key || !contents.writes.insert(id).second)
        throw Violation("record " + key + " has the repeated or foreign write " + std::to_string(id));
  };
  for (const auto& [key, value] : records)
    if (!is_redis_record(key)) add(key, write_ids(value));
  add(kRedisList, read_redis_list(records, may_be_torn));
  return contents;
}

Contents Workload::read(const model::Metadata& map) {
  Records records;
  model::ScanRequest request;
  request.table = map.name;
  if (starts_closed(map)) request.backup = true;  // a killed mirror leaves its tables between two instants
  do {
    const auto begin = [&](const auto& done) { client_.scan(request, kReadTimeout, done); };
    const auto page = value_of(client::await<model::ScanReply>(tool_.loop(), 2 * kReadTimeout, begin),
                               "read " + map.name + " at " + kSiteNames[site_]);
    for (const auto& record : page.records) records[record.key] = record.value;
    request.cursor = page.cursor;
  } while (!request.cursor.empty());
  return decode(map, records, model::starts_closed(map));
}

Tables Workload::read() {
  Tables tables;
  for (const auto& map : maps()) tables[map->name] = read(*map);
  return tables;
}

Tables Workload::read_backup(const std::string& directory, WallMs at, const std::vector<std::string>& names) {
  backup::RestoreFlags flags;
  flags.tables = names;
  flags.directory = directory;
  flags.at = backup::instant_text(at);
  flags.at_or_before = true;
  Tables tables;
  for (const auto& source : value_of(backup::open_sources(tool_, flags), "open " + directory)) {
    const auto& map = source.manifest.table;
    Records records;
    const auto add = [&](const backup::Record& record) {
      records.emplace(model::key_mapping(map).user_key(record.key), record.value.value());
      return base::ok();
    };
    value_of(source.for_each(add), "read " + directory);
    tables[map.name] = decode(map, records, !source.consistent());
  }
  return tables;
}

}  // namespace cantle::drill
