#include "lib/client/client.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/base/integer.h"
#include "lib/client/flow.h"
#include "lib/client/refusals.h"
#include "lib/client/transport/connections.h"
#include "lib/client/txn/logic/contention.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/client_version.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/reserved_keys.h"
#include "lib/common/model/scan_filter.h"
#include "lib/common/wire/codec.h"

namespace cantle::client {

using base::Code;

Client::Client(io::Loop& loop, Servers& servers, MapSource& maps, ClientOptions options)
    : loop_(loop),
      servers_(servers),
      maps_(maps),
      options_(std::move(options)),
      random_(loop.random()),
      connections_(std::make_unique<Connections>(loop, servers, options_.identity)) {}
Client::~Client() = default;

// --- maps -----------------------------------------------------------------------------------------

MapPtr Client::map_in_hand(const std::string& table) const {
  const auto it = tables_.find(table);
  return it == tables_.end() ? nullptr : it->second.map;
}

void Client::with_map(const std::string& table, model::TxnSeq at_least, Done<MapPtr> done) {
  auto& t = tables_[table];
  if (t.map && t.map->txnseq >= at_least)
    return loop_.defer(lifetime_.guard(Cancellation::carry([done = std::move(done), map = t.map] { done(map); })));
  t.waiting.push_back({at_least, Cancellation::carry(std::move(done))});
  if (!t.fetching) fetch_map(table, at_least);
}

void Client::forget_map(const std::string& table) {
  const auto it = tables_.find(table);
  if (it == tables_.end()) return;
  replace_map(it->second, nullptr);
  if (!it->second.fetching) tables_.erase(it);
}

void Client::refresh_in_background(const std::string& table, base::Duration max_age) {
  auto& t = tables_[table];
  if (!t.fetching && loop_.now() >= t.fetched + max_age) fetch_map(table, {});
}

void Client::fetch_map(const std::string& table, model::TxnSeq at_least) {
  auto& t = tables_[table];
  t.fetching = true;
  ++counts_.maps;
  maps_.fetch(table, t.map, at_least, kMapTimeout,
              [this, table](base::Result<MapPtr> map) { got_map(table, std::move(map)); });
}

// The logs of a split or merge continue their parents' LSNs, so they inherit the session tokens.
void Client::replace_map(Table& table, MapPtr map) {
  const auto old = std::exchange(table.map, std::move(map));
  table.gaps.map_changed();
  if (!old || old->replication != model::Replication::quorum) return;
  const bool same_table = table.map && table.map->table == old->table;
  for (const auto& partition : old->partitions) {
    if (same_table && table.map->find(partition.id) != nullptr) continue;
    leaders_.erase(partition.id);
    if (const auto token = seen_.extract(partition.id); token && same_table)
      for (const auto& id : partitions_over(*table.map, partition.interval))
        seen_[id] = std::max(seen_[id], token.mapped());
  }
}

// Nothing reports the drop of a table that is no longer used, so all are checked each time the cache has doubled.
void Client::probe_tables() {
  constexpr size_t kSlack = 32;
  if (tables_.size() <= 2 * tables_kept_ + kSlack) return;
  tables_kept_ = tables_.size();
  std::vector<std::string> names;
  for (auto& [name, table] : tables_) {
    table.probed = true;
    if (!table.fetching) names.push_back(name);
  }
  for (const auto& name : names) fetch_map(name, {});
}

std::vector<model::PartitionId> Client::partitions_over(const model::Metadata& map, const model::Interval& keys) {
  std::vector<model::PartitionId> ids;
  for (const auto* p = map.find(keys.begin); p != nullptr; p = map.find(p->interval.end)) {
    ids.push_back(p->id);
    if (p->interval.end.empty() || !keys.contains(p->interval.end)) break;
  }
  return ids;
}

void Client::got_map(const std::string& table, base::Result<MapPtr> map) {
  auto& t = tables_[table];
  t.fetching = false;
  t.fetched = loop_.now();
  // A table that was dropped and created again counts from 1.
  if (map && (!t.map || (*map)->txnseq > t.map->txnseq || (*map)->table != t.map->table)) replace_map(t, *map);
  if (std::exchange(t.probed, false) && !map && map.error().code == Code::no_such_table) {
    replace_map(t, nullptr);
    tables_kept_ -= std::min<size_t>(tables_kept_, 1);
  }
  std::vector<Table::Waiter> ready, later;
  for (auto& w : t.waiting) {
    const bool served = t.map && t.map->txnseq >= w.at_least;
    (served || !map ? ready : later).push_back(std::move(w));
  }
  t.waiting = std::move(later);
  if (!t.waiting.empty()) {
    model::TxnSeq at_least;
    for (const auto& w : t.waiting) at_least = std::max(at_least, w.at_least);
    fetch_map(table, at_least);
  }
  const MapPtr in_hand = t.map;
  if (!in_hand && !t.fetching) tables_.erase(table);  // names of missing tables must not accumulate
  if (map) probe_tables();
  for (auto& w : ready) {
    if (in_hand && in_hand->txnseq >= w.at_least)
      w.done(in_hand);
    else
      w.done(base::fail(map.error()));
  }
}

// --- servers ----------------------------------------------------------------------------------------

void Client::call(const model::ServerId& server, std::string method, std::string params, base::Duration timeout,
                  Done<std::string_view> done) {
  connections_->call(server, {std::move(method), std::move(params), {.timeout = timeout}},
                     Cancellation::carry(std::move(done)));
}

void Client::defer(std::function<void()> fn) { loop_.defer(lifetime_.guard(Cancellation::carry(std::move(fn)))); }

void Client::after(base::Duration delay, std::function<void()> fn) {
  connections_->timers().after(delay, Cancellation::carry(std::move(fn)));
}

// --- reads --------------------------------------------------------------------------------------------

namespace {

constexpr uint32_t kSmallPageRecords = 128;
constexpr size_t kGetFieldBytes = 112;  // an estimate, without the table and the key

bool reads_any_replica(model::Level level) { return level == model::Level::any || level == model::Level::one; }

// Encodes a request with the field table_uuid, so that a server refuses it for another table of the same name.
template <class Request>
struct ReadWithTableUuid {
  const Request& request;
  model::TableUuid table_uuid;
  template <class Visitor>
  void each_field(Visitor&& visitor) const {
    request.each_field(visitor);
    visitor("table_uuid", table_uuid);
  }
};

class GetFlow final : public Flow {
 public:
  GetFlow(Client& client, const std::string& table, std::string key, const ReadOptions& options,
          Done<model::GetReply> done)
      : Flow(client, table, Purpose::read, options.timeout),
        level_(options.level),
        bulk_(options.bulk),
        done_(std::move(done)) {
    request_.table = table;
    request_.key = std::move(key);
    request_.hop = false;
  }

 private:
  const model::Partition* locate(const model::Metadata& map) override {
    table_uuid_ = map.table;
    const auto* partition = model::find_by_key(map, request_.key);
    if (!partition) give_up({Code::corrupt, "the map has no partition for the key"});
    return partition;
  }
  uint64_t spread() const override { return base::hash128(request_.key).low; }
  model::Level level() const { return read_level(level_, model::Level::majority); }
  bool needs_leader() const override { return model::is_linearizable(level()); }
  bool prefers_near() const override { return reads_any_replica(level()); }
  bool large_reply() const override { return bulk_; }
  std::string_view method() const override { return kRpc.get; }
  std::string encode(model::TxnSeq txnseq, uint32_t deadline_ms) override {
    request_.txnseq = txnseq;
    request_.deadline_ms = deadline_ms;
    request_.level = level();
    if (request_.level == model::Level::session) request_.session = session_token();
    std::string params;
    params.reserve(kGetFieldBytes + table_.size() + request_.key.size());
    wire::encode_to(params, ReadWithTableUuid<model::GetRequest>{request_, table_uuid_});
    return params;
  }
  base::Status succeeded(std::string_view result) override {
    TRY_ASSIGN(auto reply, wire::decode<model::GetReply>(result));
    if (reply.lsn) read_at(*reply.lsn);
    client_.saw(model::attempts_bound(reply.version));
    done_(std::move(reply));
    return base::ok();
  }
  void failed(const base::Error& error) override {
    if (error.code == Code::not_found && !of_quorum()) {
      if (const auto raw = base::from_hex(error.detail))
        if (const auto tombstone = model::Version::from_bytes(*raw)) client_.saw(model::attempts_bound(*tombstone));
      return done_(base::fail(error.code, error.text));
    }
    // That it was not there is something that was seen, too.
    const auto lsn = base::leading_integer<uint64_t>(error.detail);
    if (error.code == Code::not_found && lsn) read_at(*lsn);
    done_(base::fail(with_refused_key(error, request_.key)));
  }

  const model::Level level_;
  const bool bulk_;
  model::GetRequest request_;
  model::TableUuid table_uuid_;
  Done<model::GetReply> done_;
};

class ScanFlow final : public Flow {
 public:
  ScanFlow(Client& client, model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done)
      : Flow(client, request.table, Purpose::read, timeout),
        level_(request.level),
        request_(std::move(request)),
        done_(std::move(done)) {
    // The state that a consistent scan goes on in is at one server, whoever leads by now.
    const auto cursor = model::decode_cursor(request_.cursor);
    request_.hop = cursor && cursor->kept != 0;
    if (request_.hop) read_snapshot_at(cursor->server);
    if (hides_reserved_ && request_.count_except) request_.count_except->emplace_back();  // set by locate()
  }

 private:
  const model::Partition* locate(const model::Metadata& map) override {
    table_uuid_ = map.table;
    if (hides_reserved_ && request_.count_except)
      request_.count_except->back() = model::reserved_keys(model::dimensions(map.keyspace));
    auto start = model::scan_start(model::key_mapping(map), request_);
    if (start)
      if (const auto box = model::enter_box(map, request_, *start); !box) start = base::fail(box.error());
    if (!start) {
      give_up(start.error());
      return nullptr;
    }
    const auto* partition = model::scan_partition(map, *start);
    if (!partition) give_up({Code::corrupt, "the map has no partition for the next key of the scan"});
    return partition;
  }
  // Scans of one range stay with one server, so that pages follow each other.
  uint64_t spread() const override { return base::hash128(request_.begin).low; }
  model::Level level() const { return read_level(level_, model::Level::one); }
  bool needs_leader() const override { return model::is_linearizable(level()); }
  bool prefers_near() const override { return reads_any_replica(level()); }
  bool large_reply() const override { return request_.limit == 0 || request_.limit > kSmallPageRecords; }
  KeyHashes key_hashes() const override { return {}; }
  std::string_view method() const override { return kRpc.scan; }
  std::string encode(model::TxnSeq txnseq, uint32_t deadline_ms) override {
    request_.txnseq = txnseq;
    request_.deadline_ms = deadline_ms;
    request_.level = level();
    if (request_.level == model::Level::session) request_.session = session_token();
    if (request_.reservation) update_age(request_.reservation, client_.loop().wall_ms());
    return wire::encode(ReadWithTableUuid<model::ScanRequest>{request_, table_uuid_});
  }
  base::Status succeeded(std::string_view result) override {
    TRY_ASSIGN(auto reply, wire::decode<model::ScanReply>(result));
    // A later page of a consistent scan shows an older state.
    if (request_.hop)
      saw_lsn(reply.lsn.value);
    else
      read_at(reply.lsn.value);
    if (!of_quorum())
      for (const auto& record : reply.records) client_.saw(model::attempts_bound(record.version));
    if (hides_reserved_)
      std::erase_if(reply.records, [](const model::ScanRecord& record) { return model::is_reserved_key(record.key); });
    done_(std::move(reply));
    return base::ok();
  }
  void failed(const base::Error& error) override {
    auto reported = error;
    if (const auto map = client_.map_in_hand(table_);
        error.code == Code::invalid && map && map->replication != model::Replication::quorum &&
        (request_.consistent || request_.with_stamp == true))
      reported.text += kQuorumTableHint;
    done_(base::fail(std::move(reported)));
  }

  const model::Level level_;
  const bool hides_reserved_ = !client_.connections().allows_reserved();
  model::ScanRequest request_;
  model::TableUuid table_uuid_;
  Done<model::ScanReply> done_;
};

}  // namespace

void Client::get(const std::string& table, std::string key, const ReadOptions& options, Done<model::GetReply> done) {
  std::make_shared<GetFlow>(*this, table, std::move(key), options, std::move(done))->begin();
}

void Client::scan(model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done) {
  std::make_shared<ScanFlow>(*this, std::move(request), timeout, std::move(done))->begin();
}

}  // namespace cantle::client
