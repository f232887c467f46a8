#include "test/sim/txn/txn_clients.h"

#include <algorithm>
#include <cstdlib>
#include <tuple>

#include "cmd/partd/service.h"
#include "cmd/partd/serving.h"
#include "lib/common/model/key_mapping.h"
#include "test/sim/daemons.h"
#include "test/sim/txn/pieces.h"

namespace cantle::sim {
namespace {

using base::Code;
using model::TxnOp;
using model::TxnOpKind;
using serializable::Outcome;

constexpr size_t kSlotsMax = 5;
constexpr uint64_t kUsesOfAKey = 3;
constexpr uint64_t kColdKeysPerSlot = 64;
constexpr Duration kCallTimeout = 1500ms;
constexpr uint64_t kTxnClients = 64;
constexpr uint64_t kBurstOperations = 10;
constexpr Duration kBurstGapMax = 10ms, kProbeGapMax = 80ms;
constexpr Duration kQuotaStep = 250ms, kQuotaLead = 2500ms;
constexpr std::pair kMirrorLog{"q1", "log"};

// The keys of a slot sort by age.
std::pair<std::string, std::string> list_key(size_t table, size_t slot, uint64_t uses) {
  return {QuorumWorld::table_name(table),
          "k" + std::to_string(slot) + "-" + std::to_string(1000 + (uses / kUsesOfAKey))};
}

// A list is stored as "12,13...,14,". The dots only fill the log.
serializable::List parse_list(const std::string& value) {
  serializable::List list;
  for (size_t at = 0; at < value.size(); at = std::min(value.find(',', at), value.size()) + 1)
    list.push_back(std::strtoull(value.c_str() + at, nullptr, 10));
  return list;
}

std::string history_key(const std::string& table, const std::string& key) { return table + "/" + key; }

bool is_mirror(const std::string& key) { return key.ends_with('m'); }
int64_t number_in(const model::TxnValue& state) { return state.found ? std::stoll(state.value) : 0; }

// A stamp can fail whatever the state is.
bool must_pass(const TxnOp& check, const model::TxnValue& state) {
  if (check.op == TxnOpKind::unchanged) return false;
  if (check.op == TxnOpKind::compare)
    return number_in(state) >= check.min.value_or(INT64_MIN) && number_in(state) <= check.max.value_or(INT64_MAX);
  if (!state.found) return check.expect->absent;
  return check.expect->version == state.version || check.expect->value == state.value;
}

model::ScanRequest linearizable_scan(const std::string& table, const std::string& begin, const std::string& end) {
  model::ScanRequest request;
  request.table = table;
  request.begin = begin;
  request.end = end;
  request.level = model::Level::linearizable;
  return request;
}

template <class T>
void shuffle_with(base::Random& random, std::vector<T>& items) {
  for (size_t i = items.size(); i > 1; --i) std::swap(items[i - 1], items[random.below(i)]);
}

}  // namespace

std::string txn_leftovers(QuorumWorld& world) {
  for (const auto& host : world.hosts) {
    if (!host->process.alive() || !host->partd->serving()) return host->id.name + " is not serving";
    const auto counts = host->partd->service().serving()->status().counts;
    for (const char* name : {"txn_locks", "txn_decisions"}) {
      const auto count = std::ranges::find(counts, name, &model::StatusCount::name);
      if (count == counts.end()) return host->id.name + " does not report " + name;
      if (count->value != 0) return host->id.name + " reports " + name + " " + std::to_string(count->value);
    }
  }
  return "";
}

TxnClients::TxnClients(QuorumWorld& world, uint64_t seed)
    : world_(world), random_((seed * 61) + 7), slots_(2 + random_.below(kSlotsMax - 1)), closer_(world.scheduler, 100) {
  closer_.persistent = true;
  world_.ledger.accept_any_records();
  // A repeated client request must say so in `age_ms`, which the network's duplicates would not.
  world_.network.never_double([](const std::any& request) {
    const auto& method = std::any_cast<const Rpc&>(request).method;
    return method == "txn" || method == "txn.add" || method == "append";
  });
}

void TxnClients::start(uint64_t commits_per_second) {
  running_ = true;
  commits_per_second_ = commits_per_second;
  started_ = world_.scheduler.now();
  for (uint64_t number = 1; number <= kTxnClients; ++number) clients_.emplace_back(world_.scheduler, number);
  tick();
}

Duration TxnClients::up_to(Duration most) {
  return Duration(static_cast<int64_t>(random_.below(static_cast<uint64_t>(most.count()))));
}

std::string TxnClients::any_server() { return world_.hosts[random_.below(world_.hosts.size())]->id.name; }

QuorumHost* TxnClients::leader_of(const Key& key) {
  return world_.leader(model::find_by_key(*world_.map(QuorumWorld::table_number(key.first)), key.second)->id);
}

TxnClients::Key TxnClients::key_at(size_t table, size_t slot) { return list_key(table, slot, uses_[{table, slot}]++); }

// May name a key twice.
std::vector<TxnClients::Key> TxnClients::draw_keys(size_t most) {
  std::vector<Key> keys;
  for (size_t count = most - random_.below(std::min<size_t>(most, 3)); count > 0; --count) {
    size_t table = 0, slot = 0;
    for (int tries = random_.chance(0.95) ? 6 : 1; tries > 0; --tries) {
      table = random_.below(2);
      slot = random_.below(slots_);
      if (leader_of(list_key(table, slot, uses_[{table, slot}])) != nullptr) break;
    }
    keys.push_back(key_at(table, slot));
  }
  return keys;
}

// Two keys that are rarely locked, in different partitions if possible.
std::vector<TxnClients::Key> TxnClients::draw_cold_pair() {
  const auto draw = [this] {
    Key key;
    for (int tries = 6; tries > 0; --tries) {
      key = {QuorumWorld::table_name(random_.below(2)), "k"};
      key.second.append(std::to_string(random_.below(slots_))).append("c");
      key.second.append(std::to_string(random_.below(kColdKeysPerSlot)));
      if (leader_of(key) != nullptr) break;
    }
    return TxnOp{TxnOpKind::get, key.first, key.second};
  };
  std::vector<TxnOp> pair{draw(), draw()};
  for (int tries = 5; tries > 0 && !crosses_partitions(pair); --tries) pair.back() = draw();
  return {{pair.front().table, pair.front().key}, {pair.back().table, pair.back().key}};
}

std::vector<TxnClients::Key> TxnClients::mirrors() {
  std::vector<Key> keys{{"q0", "k0m"}, {"q0", "k3m"}, {"q1", "m"}};
  shuffle_with(random_, keys);
  return keys;
}

bool TxnClients::crosses_partitions(const std::vector<TxnOp>& ops) const {
  const auto partition = [&](const TxnOp& op) {
    const auto& map = *world_.map(QuorumWorld::table_number(op.table));
    return map.find(model::txn_routing_key(map, op))->id;
  };
  return std::ranges::any_of(ops, [&](const TxnOp& op) { return partition(op) != partition(ops.front()); });
}

template <class Request>
void TxnClients::route(Request& request, const std::string& table) {
  request.hop = random_.chance(0.7);
  request.deadline_ms = random_.chance(0.95) ? 60 : 900;  // long ones alone would keep clients parked in outages
  if (random_.chance(0.2)) request.txnseq = world_.map(QuorumWorld::table_number(table))->txnseq;
}

void TxnClients::call(Client& client, const Key& home, Rpc rpc, Network::Reply done) {
  if (const auto* leader = leader_of(home); leader != nullptr && random_.chance(0.8)) client.server = leader->id.name;
  const auto server = client.server.empty() ? any_server() : client.server;
  world_.network.call(client.process, server + "/partd", std::move(rpc), kCallTimeout,
                      [this, &client, done = std::move(done)](const Network::Answer& answer) {
                        client.server = !answer && answer.error().code == Code::not_leader ? answer.error().detail : "";
                        if (!answer) client.last_error = to_string(answer.error());
                        if (running_ || client.persistent) done(answer);
                      });
}

void TxnClients::tick() {
  if (!running_) return;
  bool any_leader = false;
  for (size_t table = 0; table < 2; ++table)
    for (const auto& partition : world_.map(table)->partitions)
      any_leader = any_leader || world_.leader(partition.id) != nullptr;
  if (any_leader || random_.chance(0.2)) start_operations(1);
  closer_.process.after(up_to(kProbeGapMax), [this] { tick(); });
}

void TxnClients::plan_burst() {
  const auto steps = static_cast<uint64_t>((world_.scheduler.now() - started_ + kQuotaLead) / kQuotaStep);
  const uint64_t quota = steps * commits_per_second_ / static_cast<uint64_t>(1s / kQuotaStep);
  if (counts_.commits >= quota || std::exchange(burst_planned_, true)) return;
  closer_.process.after(up_to(kBurstGapMax), [this] {
    burst_planned_ = false;
    if (running_) start_operations(kBurstOperations);
  });
}

void TxnClients::start_operations(uint64_t count) {
  for (; count > 0; --count)
    if (const auto idle = std::ranges::find(clients_, false, &Client::busy); idle != clients_.end()) act(*idle);
}

void TxnClients::act(Client& client) {
  client.busy = true;
  client.server.clear();
  client.reservation.reset();
  if (uses_pieces_ && random_.chance(0.4)) {
    std::vector<Key> keys;
    for (int pair = 0; pair < 4; ++pair) std::ranges::move(draw_cold_pair(), std::back_inserter(keys));
    return append(client, keys, false);
  }
  if (random_.chance(uses_pieces_ ? 0.2 : 0.68)) return append(client, draw_cold_pair(), false);
  const auto dice = random_.below(100);
  if (dice < 7) return get(client, draw_keys(1).front());
  if (dice < 10) return scan(client, key_at(0, random_.below(slots_)));
  if (dice < 15) return append(client, draw_keys(1), true);
  if (dice < 55) return append(client, draw_keys(4), false);
  if (dice < 62) return write_mirrors(client);
  if (dice < 65)
    return read(client, mirrors(), [this, &client](const Values& values) {
      check_mirrors(values);
      client.busy = false;
    });
  if (random_.chance(0.2))
    client.reservation = {random_.u64(), client.process.wall_ms(), 0,
                          random_.chance(0.9) ? 30U : model::kReservationDefaultMs};
  if (dice < 69) return watch_mirror(client);
  if (dice < 86) return scan_and_insert(client);
  const auto keys = draw_keys(4);
  read_lists(client, keys, [this, &client, keys](const Values& values) {
    client.busy = !values.empty() && random_.chance(0.9);
    if (client.busy) think(client, [this, &client, keys, values] { check_and_append(client, keys, values); });
  });
}

// A long pause lets a stamp outlive a leader, a partition or a tombstone.
void TxnClients::think(Client& client, std::function<void()> then) {
  client.process.after(up_to(random_.chance(0.95) ? 2ms : 3000ms), [this, then] {
    if (running_) then();
  });
}

// --- reads ---

void TxnClients::record_read(int64_t begin, const Key& key, const std::string& value) {
  history_.push_back({{{history_key(key.first, key.second), parse_list(value)}}, {}, begin, now()});
}

void TxnClients::get(Client& client, const Key& key) {
  model::GetRequest request;
  request.table = key.first;
  request.key = key.second;
  request.level = model::Level::linearizable;
  route(request, key.first);
  call(client, key, {"get", wire::encode(request)}, [this, &client, key, begin = now()](const Network::Answer& answer) {
    const auto reply = decode_answer<model::GetReply>(answer);
    if (reply || reply.error().code == Code::not_found) record_read(begin, key, reply ? reply->value : "");
    client.busy = false;
  });
}

// Of a range that can hold only this key.
void TxnClients::scan(Client& client, const Key& key) {
  auto request = linearizable_scan(key.first, key.second, key.second + "!");
  route(request, key.first);
  call(client, key, {"scan", wire::encode(request)},
       [this, &client, key, begin = now()](const Network::Answer& answer) {
         const auto reply = decode_answer<model::ScanReply>(answer);
         if (reply) record_read(begin, key, reply->records.empty() ? "" : reply->records.front().value);
         client.busy = false;
       });
}

void TxnClients::read(Client& client, const std::vector<Key>& keys, std::function<void(const Values&)> done) {
  model::TxnRequest request;
  const bool stamps = !client.persistent && random_.chance(0.8);
  for (const auto& [table, key] : keys)
    request.ops.push_back({.op = TxnOpKind::get, .table = table, .key = key, .with_stamp = stamps});
  request.reservation = client.reservation;
  route(request, keys.front().first);
  call(client, keys.front(), {"txn", wire::encode(request)},
       [this, ops = request.ops, done = std::move(done)](const Network::Answer& answer) {
         const auto reply = decode_answer<model::TxnReply>(answer);
         if (!reply) return done({});
         if (!reply->committed || reply->values.size() != ops.size())
           return world_.violation("a read-only transaction lacks values");
         if (crosses_partitions(ops)) ++counts_.reads;
         done(reply->values);
       });
}

void TxnClients::read_lists(Client& client, const std::vector<Key>& keys, std::function<void(const Values&)> done) {
  read(client, keys, [this, keys, begin = now(), done = std::move(done)](const Values& values) {
    serializable::Transaction entry{{}, {}, begin, now()};
    for (size_t i = 0; i < values.size(); ++i)
      entry.reads.push_back({history_key(keys[i].first, keys[i].second), parse_list(values[i].value)});
    if (!values.empty()) history_.push_back(std::move(entry));
    done(values);
  });
}

void TxnClients::scan_pages(Client& client, model::ScanRequest request, Scanned scanned,
                            const std::function<void(Scanned)>& done) {
  request.with_stamp = true;
  request.reservation = client.reservation;
  route(request, request.table);
  request.hop = true;  // later pages may have other leaders
  call(client, {request.table, request.begin}, {"scan", wire::encode(request)},
       [this, &client, request, scanned = std::move(scanned), done](const Network::Answer& answer) mutable {
         const auto page = decode_answer<model::ScanReply>(answer);
         client.busy = page.has_value();
         if (!page) return;
         if (!page->stamp) return world_.violation("a page lacks its stamp");
         scanned.checks.push_back({.op = TxnOpKind::unchanged, .table = request.table, .stamp = page->stamp});
         for (const auto& record : page->records)
           if (!is_mirror(record.key))
             scanned.rows.push_back({history_key(request.table, record.key), parse_list(record.value)});
         request.cursor = page->cursor;
         if (request.cursor.empty()) return done(std::move(scanned));
         scan_pages(client, request, std::move(scanned), done);
       });
}

void TxnClients::check_mirrors(const Values& values) {
  for (const auto& value : values)
    if (value.found != values.front().found || value.value != values.front().value)
      world_.violation("keys that are written together were read as \"" + values.front().value + "\" and \"" +
                       value.value + "\"");
    else if (value.expires_ms != values.front().expires_ms)
      world_.violation("keys that are written with one TTL have different expiry times");
}

// --- writes ---

void TxnClients::add_append(std::vector<TxnOp>& ops, serializable::Transaction& entry, const Key& key) {
  const std::string padding(world_.chaos().forgets && key != Key(kMirrorLog) ? random_.below(100) : 0, '.');
  ops.push_back({TxnOpKind::append, key.first, key.second, std::to_string(++elements_) + padding + ","});
  entry.appends.push_back({history_key(key.first, key.second), elements_});
  written_.insert(key);
}

void TxnClients::append(Client& client, const std::vector<Key>& keys, bool plain) {
  std::vector<TxnOp> ops;
  serializable::Transaction entry;
  for (const auto& key : keys) add_append(ops, entry, key);
  if (!plain && random_.chance(0.3)) {
    const auto key = random_.chance(0.5) ? keys.back() : draw_keys(1).front();
    ops.insert(ops.end(), 2, {TxnOpKind::get, key.first, key.second});
    ops.back().head = static_cast<uint32_t>(random_.below(4));
  }
  begin_write(client, std::move(ops), std::move(entry), plain);
}

// Checks that the keys are unchanged, and writes some of them or another key.
void TxnClients::check_and_append(Client& client, const std::vector<Key>& keys, const Values& values) {
  std::vector<TxnOp> ops;
  serializable::Transaction entry;
  if (random_.chance(0.3)) add_append(ops, entry, draw_keys(1).front());
  for (size_t i = 0; i < keys.size(); ++i) {
    model::Expect expect;
    expect.absent = !values[i].found;
    if (values[i].found && random_.chance(0.7)) expect.version = values[i].version;
    if (values[i].found && !expect.version) expect.value = values[i].value;
    if (values[i].stamp && random_.chance(0.3))
      ops.push_back(
          {.op = TxnOpKind::unchanged, .table = keys[i].first, .key = keys[i].second, .stamp = values[i].stamp});
    else
      ops.push_back({TxnOpKind::check, keys[i].first, keys[i].second, "", expect});
    entry.reads.push_back({history_key(keys[i].first, keys[i].second), parse_list(values[i].value)});
    if (random_.chance(0.4) || (entry.appends.empty() && i + 1 == keys.size())) add_append(ops, entry, keys[i]);
  }
  begin_write(client, std::move(ops), std::move(entry), false);
}

// The range has the newest keys of a slot, and sometimes all of the next slot, which may be in another partition.
void TxnClients::scan_and_insert(Client& client) {
  const auto first = draw_keys(1).front();
  auto request = linearizable_scan(first.first, first.second, first.second.substr(0, 2) + ".");
  if (random_.chance(0.15))
    ++request.end[1];
  else if (random_.chance(0.3))
    request.limit = 2;
  request.reverse = random_.chance(0.3);
  scan_pages(client, request, {}, [this, &client, first, end = request.end](Scanned scanned) {
    auto& ops = scanned.checks;
    serializable::Transaction entry;
    entry.scans = {{history_key(first.first, first.second), history_key(first.first, end), std::move(scanned.rows)}};
    if (random_.chance(0.9)) {
      auto key = random_.chance(0.3) ? first : draw_keys(1).front();
      key.second.append("+").append(std::to_string(elements_));
      add_append(ops, entry, key);
      if (random_.chance(0.4)) add_append(ops, entry, draw_keys(1).front());
    }
    shuffle_with(random_, ops);
    think(client, [this, &client, ops, entry] { begin_write(client, ops, entry, false); });
  });
}

// Only mirrors are deleted, so only they can show a check that misses a tombstone.
void TxnClients::watch_mirror(Client& client) {
  const auto key = mirrors().front();
  if (random_.chance(0.5))
    return scan_pages(client, linearizable_scan(key.first, key.second, key.second + "!"), {},
                      [this, &client](const Scanned& scanned) { append_if_unchanged(client, scanned.checks); });
  read(client, {key}, [this, &client, key](const Values& values) {
    client.busy = !values.empty() && values[0].stamp;
    if (client.busy)
      append_if_unchanged(
          client, {{.op = TxnOpKind::unchanged, .table = key.first, .key = key.second, .stamp = values[0].stamp}});
  });
}

void TxnClients::append_if_unchanged(Client& client, const std::vector<TxnOp>& checks) {
  read_lists(client, {kMirrorLog}, [this, &client, checks](const Values& values) {
    client.busy = !values.empty();
    if (!client.busy) return;
    auto ops = checks;
    serializable::Transaction entry;
    entry.reads = {{history_key(kMirrorLog.first, kMirrorLog.second), parse_list(values[0].value)}};
    add_append(ops, entry, draw_keys(1).front());
    think(client, [this, &client, ops, entry] { begin_write(client, ops, entry, false); });
  });
}

void TxnClients::write_mirrors(Client& client) {
  constexpr TxnOpKind kKinds[] = {TxnOpKind::put, TxnOpKind::incr, TxnOpKind::del};
  TxnOp op{kKinds[random_.below(3)]};
  if (op.op == TxnOpKind::put) op.value = std::to_string(random_.below(1000000));
  if (op.op != TxnOpKind::del && random_.chance(0.5)) op.ttl_ms = base::to_ms(1000h);
  const auto keys = mirrors();
  std::vector<TxnOp> ops{{TxnOpKind::get, keys[0].first, keys[0].second}};
  if (random_.chance(0.9)) {
    auto& compare = ops.emplace_back(TxnOp{TxnOpKind::compare, keys[1].first, keys[1].second});
    auto& bound = random_.chance(0.5) ? compare.min : compare.max;
    bound = static_cast<int64_t>(random_.below(2));
  }
  for (const auto& key : keys) {
    std::tie(op.table, op.key) = key;
    ops.push_back(op);
  }
  serializable::Transaction entry;
  add_append(ops, entry, kMirrorLog);
  shuffle_with(random_, ops);
  begin_write(client, std::move(ops), std::move(entry), false);
}

void TxnClients::begin_write(Client& client, std::vector<TxnOp> ops, serializable::Transaction entry, bool plain) {
  client.write = {{}, plain, history_.size(), world_.scheduler.now()};
  auto& request = client.write.request;
  request.ops = std::move(ops);
  request.reservation = client.reservation;
  if (request.reservation) request.reservation->hold_ms = 0;
  request.client = client.id;
  request.series = request.series_low = ++client.series;
  entry.begin = now();
  entry.outcome = Outcome::unknown;
  history_.push_back(std::move(entry));
  send(client);
}

Rpc TxnClients::encode_write(const Write& write) {
  auto request = write.request;
  const auto& op = model::txn_home(request.ops);
  route(request, op.table);
  if (!write.plain) return {"txn", wire::encode(request)};
  return {"append", wire::encode(model::AppendRequest{op.table, op.key, op.value, request.txnseq, request.hop,
                                                      request.deadline_ms, request.client, request.series,
                                                      request.series_low, request.age_ms})};
}

void TxnClients::send(Client& client) {
  auto& write = client.write;
  const auto age_ms = static_cast<uint64_t>(base::to_ms(world_.scheduler.now() - write.began));
  write.request.age_ms = std::exchange(write.sent, true) ? std::max<uint64_t>(age_ms, 1) : 0;
  const auto& home = model::txn_home(write.request.ops);
  if (uses_pieces_ && !write.plain && std::ranges::any_of(write.request.ops, model::is_write, &TxnOp::op) &&
      random_.chance(0.8))
    send_pieces(client);
  else
    call(client, {home.table, home.key}, encode_write(write),
         [this, &client](const Network::Answer& answer) { answered(client, answer); });
  if (!random_.chance(0.1)) return;
  write.maybe = true;
  client.process.after(up_to(random_.chance(0.7) ? 5ms : 2000ms), [this, &client, copy = encode_write(write)] {
    if (running_) world_.network.call(client.process, any_server() + "/partd", copy, kCallTimeout, [](const auto&) {});
  });
}

void TxnClients::send_pieces(Client& client) {
  auto request = client.write.request;
  request.deadline_ms = random_.chance(0.9) ? 150 : 900;
  PieceSender::send(world_, client.process, request, 1 + random_.below(4),
                    [this, &client](const Network::Answer& answer) {
                      const auto reply = decode_answer<model::TxnReply>(answer);
                      if (!reply) client.last_error = to_string(reply.error());
                      if (reply && reply->committed) ++counts_.large;
                      if (running_ || client.persistent) answered(client, answer);
                    });
}

void TxnClients::answered(Client& client, const Network::Answer& answer) {
  auto& write = client.write;
  if (!answer) {
    const auto& error = answer.error();
    const bool injected = world_.chaos().refuse_block && error.text.ends_with("commit LSN is past the end of the log");
    constexpr Code kNever[] = {Code::malformed, Code::invalid,          Code::too_large,  Code::denied,
                               Code::not_found, Code::condition_failed, Code::series_old, Code::series_expired};
    if (std::ranges::count(kNever, error.code) != 0 && !injected)
      return world_.violation("a write of " + client.process.host() + " got " + to_string(error));
    write.maybe = write.maybe || error.code == Code::outcome_unknown;
    return retry(client);
  }
  if (random_.chance(0.08)) {  // the answer is lost
    write.maybe = true;
    return retry(client);
  }
  if (write.plain) return end_write(client, Outcome::ok);
  const auto reply = decode_answer<model::TxnReply>(answer).value();
  if (reply.repeat.value_or(false)) ++counts_.repeats;
  reply.committed ? committed(client, reply) : refused(client, reply);
}

void TxnClients::committed(Client& client, const model::TxnReply& reply) {
  const auto& ops = client.write.request.ops;
  if (std::ranges::any_of(ops, model::is_write, &TxnOp::op) && crosses_partitions(ops)) {
    ++counts_.commits;
    if (std::ranges::any_of(ops, model::is_check, &TxnOp::op)) ++counts_.checked_commits;
    plan_burst();
  }
  if (std::ranges::any_of(ops, model::is_range_check)) ++counts_.ranges;
  if (std::ranges::any_of(ops, [](const TxnOp& op) { return op.stamp && !op.key.empty(); })) ++counts_.stamps;
  if (std::ranges::count(ops, TxnOpKind::compare, &TxnOp::op) != 0) ++counts_.compares;
  if (client.reservation) ++counts_.reserved;
  if (!reply.results_lost.value_or(false))
    check_results(client.write, reply);
  else if (!reply.repeat.value_or(false) || !reply.values.empty())
    world_.violation("a reply with results_lost is no repeat, or has values");
  end_write(client, Outcome::ok);
}

void TxnClients::check_results(const Write& write, const model::TxnReply& reply) {
  const auto& ops = write.request.ops;
  const auto results = reply.results.value_or(std::vector<int64_t>{});
  if (std::ssize(reply.values) != std::ranges::count(ops, TxnOpKind::get, &TxnOp::op) ||
      std::ssize(results) != std::ranges::count(ops, TxnOpKind::incr, &TxnOp::op))
    return world_.violation("a commit does not have one result for each get and incr");
  if (reply.values.empty()) return;
  ++counts_.results;
  const auto& before = reply.values.front();
  for (const int64_t result : results)
    if (result != number_in(before) + 1)
      world_.violation("incr of " + before.value + " gave " + std::to_string(result));
  for (const auto& op : ops) {
    if (op.op == TxnOpKind::compare && !must_pass(op, before))
      world_.violation("a comparison passed for " + before.value);
    if (op.op != TxnOpKind::get || is_mirror(op.key)) continue;
    const auto& head = reply.values.back();
    if (!op.head)
      history_[write.entry].reads.push_back({history_key(op.table, op.key), parse_list(before.value)});
    else if (head.value != before.value.substr(0, *op.head) || head.length.value_or(0) != before.value.size())
      world_.violation("the head of " + op.key + " does not match its value");
  }
}

void TxnClients::refused(Client& client, const model::TxnReply& reply) {
  const auto& write = client.write;
  const auto& ops = write.request.ops;
  ++counts_.refusals;
  if (std::ranges::none_of(ops, model::is_check, &TxnOp::op))
    return world_.violation("a transaction without checks was refused");
  if (reply.failed && *reply.failed < ops.size()) {
    const auto& op = ops[*reply.failed];
    if (!model::is_check(op.op) || (!op.key.empty() && (!reply.current || must_pass(op, *reply.current))))
      return world_.violation("a refusal names an operation that is not a failed check");
    if (!op.key.empty() && !is_mirror(op.key))
      record_read(history_[write.entry].begin, {op.table, op.key}, reply.current->value);
  } else if (!reply.repeat.value_or(false)) {
    return world_.violation("a refusal does not name its check");
  }
  // Only the refusal of a retry is logged, so a copy of a first request can still commit.
  end_write(client, write.maybe && write.request.age_ms == 0 ? Outcome::unknown : Outcome::fail);
}

void TxnClients::retry(Client& client) {
  if (!client.persistent && random_.chance(0.5)) {
    ++counts_.abandoned;
    return end_write(client, client.write.maybe ? Outcome::unknown : Outcome::fail);
  }
  client.process.after(up_to(60ms), [this, &client] {
    if (running_ || client.persistent) send(client);
  });
}

void TxnClients::end_write(Client& client, Outcome outcome) {
  history_[client.write.entry].outcome = outcome;
  history_[client.write.entry].end = now();
  client.busy = false;
}

// --- progress and the final check ---

void TxnClients::commit_everywhere(Duration limit) {
  if (!world_.violated().empty()) return;
  std::vector<Key> keys;
  for (size_t slot = 0; slot < 2 * kSlotsMax; ++slot) keys.push_back(key_at(slot % 2, slot / 2));
  shuffle_with(random_, keys);
  append(closer_, keys, false);
  if (!world_.wait([&] { return history_[closer_.write.entry].outcome == Outcome::ok; }, limit))
    world_.violation("a transaction on all partitions does not commit: " + closer_.last_error + world_.describe());
}

void TxnClients::verify() {
  const std::vector<Key> keys(written_.begin(), written_.end());
  for (const bool lists : {true, false}) {
    const auto deadline = world_.scheduler.now() + 10s;
    for (Values values; values.empty();) {
      if (!world_.violated().empty()) return;
      if (world_.scheduler.now() > deadline) return world_.violation("the final read fails: " + closer_.last_error);
      bool ended = false;
      const auto done = [&](const Values& got) { values = got, ended = true; };
      if (lists)
        read_lists(closer_, keys, done);
      else
        read(closer_, mirrors(), done);
      world_.wait([&] { return ended; }, 2 * kCallTimeout);
      if (!lists) check_mirrors(values);
    }
  }
  const auto verdict = serializable::check(history_);
  if (verdict.anomaly != serializable::Anomaly::none) world_.violation("not strictly serializable: " + verdict.text);
}

}  // namespace cantle::sim
