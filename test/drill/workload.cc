#include "test/drill/workload.h"

#include <absl/strings/str_split.h>

#include "cmd/partc/backup/restore_source.h"
#include "cmd/partc/backup/time_text.h"
#include "lib/client/await.h"
#include "lib/client/rebalancer.h"
#include "lib/io/tls.h"
#include "lib/model/key_mapping.h"
#include "lib/model/messages/txn_messages.h"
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

Contents empty_contents(const model::Metadata& map) {
  return {{}, map.options.contains(kAlteredOption) ? map.options.at(kAlteredOption) : ""};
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
      client_(*value_of(tool_.client(), "connect to " + kSiteNames[site])) {
  world.loop().set_tls_for(tool_.cluster_uuid().view(), value_of(io::Tls::load(flags_.tls), "load the TLS files"));
  for (int i = 0; i < kClientsPerSite; i++) run_client();
}

void Workload::run_client() {
  const auto table = [this] { return kTableNames[random_.below(kTableNames.size())]; };
  send({table(), table()}, kWriteTimeout, [this](bool written) {
    client_.after(std::chrono::milliseconds(random_.below(written ? 250 : 500)), [this] { run_client(); });
  });
}

void Workload::send(const std::array<std::string, 2>& tables, base::Duration timeout,
                    const std::function<void(bool)>& done) {
  std::vector<model::TxnOp> ops;
  WriteId last = 0;
  for (const auto& table : tables) {
    const auto key = draw_key(random_);
    last = model_.add({site_, table, key, tool_.loop().wall_ms()});
    ops.push_back({.op = model::TxnOpKind::append, .table = table, .key = key, .value = std::to_string(last) + ","});
  }
  in_flight_.insert(last);
  client_.txn(std::move(ops), {.timeout = timeout}, [this, last, done](const base::Result<model::TxnReply>& reply) {
    using enum Write::Outcome;
    const auto outcome = reply ? acknowledged : reply.error().code == base::Code::outcome_unknown ? unknown : refused;
    for (const auto id : {last - 1, last}) model_.end(id, outcome, tool_.loop().wall_ms());
    count("transactions acknowledged", reply ? 1 : 0);
    in_flight_.erase(last);
    done(reply.has_value());
  });
}

void Workload::settle() {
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

void Workload::add_record(Contents& contents, std::string_view key, std::string_view value) const {
  for (const auto id : write_ids(value)) {
    if (model_.write(id).key != key || !contents.writes.insert(id).second)
      throw Violation("record " + std::string(key) + " has a repeated or foreign write: " + std::string(value));
  }
}

Contents Workload::read(const model::Metadata& map) {
  auto contents = empty_contents(map);
  model::ScanRequest request;
  request.table = map.name;
  do {
    const auto begin = [&](const auto& done) { client_.scan(request, kReadTimeout, done); };
    const auto page = value_of(client::await<model::ScanReply>(tool_.loop(), 2 * kReadTimeout, begin),
                               "read " + map.name + " at " + kSiteNames[site_]);
    for (const auto& record : page.records) add_record(contents, record.key, record.value);
    request.cursor = page.cursor;
  } while (!request.cursor.empty());
  return contents;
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
  Tables tables;
  for (const auto& source : value_of(backup::open_sources(tool_, flags), "open " + directory)) {
    const auto& map = source.manifest.table;
    auto& contents = tables[map.name] = empty_contents(map);
    const auto add = [&](const backup::Record& record) {
      add_record(contents, model::key_mapping(map).user_key(record.key), record.value.value());
      return base::ok();
    };
    value_of(source.for_each(add), "read " + directory);
  }
  return tables;
}

}  // namespace cantle::drill
