#include "test/sim/txn/txn_clients.h"

#include <algorithm>
#include <sstream>

#include "cmd/partd/service.h"
#include "cmd/partd/serving.h"
#include "lib/model/key_mapping.h"
#include "test/sim/daemons.h"

namespace cantle::sim {
namespace {

using base::Code;
using model::TxnOp;
using model::TxnOpKind;
using serializable::Outcome;

constexpr size_t kSlotsMax = 5;
constexpr uint64_t kUsesOfAKey = 25;
constexpr Duration kCallTimeout = 1500ms;

// A list is stored as "12,13...,14,". The dots only fill the log.
serializable::List parse_list(const std::string& value) {
  serializable::List list;
  std::istringstream in(value);
  for (std::string element; std::getline(in, element, ',');) list.push_back(std::stoull(element));
  return list;
}

std::string history_key(const std::string& table, const std::string& key) { return table + "/" + key; }

bool check_holds(const model::Expect& expect, const model::TxnValue& state) {
  if (!state.found) return expect.absent;
  return expect.version == state.version || expect.value == state.value;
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
    return method == "txn" || method == "append";
  });
}

void TxnClients::start() {
  running_ = true;
  for (uint64_t number = 3 + random_.below(3); number > 0; --number)
    plan(clients_.emplace_back(world_.scheduler, number));
}

Duration TxnClients::up_to(Duration most) {
  return Duration(static_cast<int64_t>(random_.below(static_cast<uint64_t>(most.count()))));
}

std::string TxnClients::any_server() { return world_.hosts[random_.below(world_.hosts.size())]->id.name; }

TxnClients::Key TxnClients::key_at(size_t table, size_t slot) {
  const uint64_t generation = uses_[{table, slot}]++ / kUsesOfAKey;
  return {QuorumWorld::table_name(table), "k" + std::to_string(slot) + "-" + std::to_string(generation)};
}

// May name a key twice.
std::vector<TxnClients::Key> TxnClients::draw_keys(size_t most) {
  std::vector<Key> keys;
  for (size_t count = most - random_.below(std::min<size_t>(most, 3)); count > 0; --count) {
    const size_t table = random_.below(2);
    keys.push_back(key_at(table, random_.below(slots_)));
  }
  return keys;
}

std::vector<TxnClients::Key> TxnClients::mirrors() {
  std::vector<Key> keys{{"q0", "k0m"}, {"q0", "k3m"}, {"q1", "m"}};
  shuffle_with(random_, keys);
  return keys;
}

bool TxnClients::crosses_partitions(const std::vector<TxnOp>& ops) const {
  const auto partition = [&](const TxnOp& op) {
    return model::find_by_key(*world_.map(QuorumWorld::table_number(op.table)), op.key)->id;
  };
  return std::ranges::any_of(ops, [&](const TxnOp& op) { return partition(op) != partition(ops.front()); });
}

template <class Request>
void TxnClients::route(Request& request, const std::string& table) {
  request.hop = random_.chance(0.7);
  request.deadline_ms = random_.chance(0.5) ? 40 : 900;  // long ones alone would keep clients parked in outages
  if (random_.chance(0.2)) request.txnseq = world_.map(QuorumWorld::table_number(table))->txnseq;
}

void TxnClients::call(Client& client, Rpc rpc, Network::Reply done) {
  const auto server = client.server.empty() ? any_server() : client.server;
  world_.network.call(client.process, server + "/partd", std::move(rpc), kCallTimeout,
                      [this, &client, done = std::move(done)](const Network::Answer& answer) {
                        client.server = !answer && answer.error().code == Code::not_leader ? answer.error().detail : "";
                        if (!answer) client.last_error = to_string(answer.error());
                        if (running_ || client.persistent) done(answer);
                      });
}

void TxnClients::plan(Client& client) {
  if (client.persistent) return;
  client.process.after(up_to(50ms), [this, &client] {
    if (running_) act(client);
  });
}

void TxnClients::act(Client& client) {
  const auto dice = random_.below(100);
  if (dice < 15) return get(client, draw_keys(1).front());
  if (dice < 20) return scan(client, key_at(0, random_.below(slots_)));
  if (dice < 30) return append(client, draw_keys(1), true);
  if (dice < 55) return append(client, draw_keys(4), false);
  if (dice < 62) return write_mirrors(client);
  if (dice < 70)
    return read(client, mirrors(), [this, &client](const Values& values) {
      check_mirrors(values);
      plan(client);
    });
  const auto keys = draw_keys(4);
  read_lists(client, keys, [this, &client, keys](const Values& values) {
    if (values.empty() || random_.chance(0.3)) return plan(client);
    client.process.after(up_to(30ms), [this, &client, keys, values] {
      if (running_) check_and_append(client, keys, values);
    });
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
  call(client, {"get", wire::encode(request)}, [this, &client, key, begin = now()](const Network::Answer& answer) {
    const auto reply = decode_answer<model::GetReply>(answer);
    if (reply || reply.error().code == Code::not_found) record_read(begin, key, reply ? reply->value : "");
    plan(client);
  });
}

// Of a range that can hold only this key.
void TxnClients::scan(Client& client, const Key& key) {
  model::ScanRequest request;
  request.table = key.first;
  request.begin = key.second;
  request.end = key.second + "!";
  request.level = model::Level::linearizable;
  route(request, key.first);
  call(client, {"scan", wire::encode(request)}, [this, &client, key, begin = now()](const Network::Answer& answer) {
    const auto reply = decode_answer<model::ScanReply>(answer);
    if (reply) record_read(begin, key, reply->records.empty() ? "" : reply->records.front().value);
    plan(client);
  });
}

void TxnClients::read(Client& client, const std::vector<Key>& keys, std::function<void(const Values&)> done) {
  model::TxnRequest request;
  for (const auto& [table, key] : keys) request.ops.push_back({.op = TxnOpKind::get, .table = table, .key = key});
  route(request, keys.front().first);
  call(client, {"txn", wire::encode(request)},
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

void TxnClients::check_mirrors(const Values& values) {
  for (const auto& value : values)
    if (value.found != values.front().found || value.value != values.front().value)
      world_.violation("keys that are written together were read as \"" + values.front().value + "\" and \"" +
                       value.value + "\"");
}

// --- writes ---

void TxnClients::add_append(std::vector<TxnOp>& ops, serializable::Transaction& entry, const Key& key) {
  const std::string padding(world_.chaos().forgets ? random_.below(300) : 0, '.');
  ops.push_back({TxnOpKind::append, key.first, key.second, std::to_string(++elements_) + padding + ","});
  entry.appends.push_back({history_key(key.first, key.second), elements_});
  written_.insert(key);
}

void TxnClients::append(Client& client, const std::vector<Key>& keys, bool plain) {
  std::vector<TxnOp> ops;
  serializable::Transaction entry;
  for (const auto& key : keys) add_append(ops, entry, key);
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
    ops.push_back({TxnOpKind::check, keys[i].first, keys[i].second, "", expect});
    entry.reads.push_back({history_key(keys[i].first, keys[i].second), parse_list(values[i].value)});
    if (random_.chance(0.4) || (entry.appends.empty() && i + 1 == keys.size())) add_append(ops, entry, keys[i]);
  }
  begin_write(client, std::move(ops), std::move(entry), false);
}

void TxnClients::write_mirrors(Client& client) {
  constexpr TxnOpKind kKinds[] = {TxnOpKind::put, TxnOpKind::incr, TxnOpKind::del};
  const auto kind = kKinds[random_.below(3)];
  const auto value = kind == TxnOpKind::put ? std::to_string(random_.below(1000000)) : "";
  std::vector<TxnOp> ops;
  for (const auto& [table, key] : mirrors()) ops.push_back({kind, table, key, value});
  begin_write(client, std::move(ops), {}, false);
}

void TxnClients::begin_write(Client& client, std::vector<TxnOp> ops, serializable::Transaction entry, bool plain) {
  client.write = {{}, plain, history_.size(), world_.scheduler.now()};
  auto& request = client.write.request;
  request.ops = std::move(ops);
  request.client = client.id;
  request.series = request.series_low = ++client.series;
  entry.begin = now();
  entry.outcome = Outcome::unknown;
  history_.push_back(std::move(entry));
  send(client);
}

Rpc TxnClients::encode_write(const Write& write) {
  auto request = write.request;
  const auto& op = request.ops.front();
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
  call(client, encode_write(write), [this, &client](const Network::Answer& answer) { answered(client, answer); });
  if (!random_.chance(0.1)) return;
  write.maybe = true;
  client.process.after(up_to(random_.chance(0.7) ? 5ms : 2000ms), [this, &client, copy = encode_write(write)] {
    if (running_) world_.network.call(client.process, any_server() + "/partd", copy, kCallTimeout, [](const auto&) {});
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
  if (!reply.committed) return refused(client, reply);
  if (crosses_partitions(write.request.ops)) {
    ++counts_.commits;
    if (!history_[write.entry].reads.empty()) ++counts_.checked_commits;
  }
  end_write(client, Outcome::ok);
}

void TxnClients::refused(Client& client, const model::TxnReply& reply) {
  const auto& write = client.write;
  const auto& ops = write.request.ops;
  ++counts_.refusals;
  if (history_[write.entry].reads.empty()) return world_.violation("a transaction without checks was refused");
  if (reply.failed && reply.current && *reply.failed < ops.size()) {
    const auto& op = ops[*reply.failed];
    if (!op.expect || check_holds(*op.expect, *reply.current))
      return world_.violation("a refusal names an operation that is not a failed check");
    record_read(history_[write.entry].begin, {op.table, op.key}, reply.current->value);
  } else if (!reply.repeat.value_or(false)) {
    return world_.violation("a refusal does not name its check");
  }
  // Only the refusal of a retry is logged, so a copy of a first request can still commit.
  end_write(client, write.maybe && write.request.age_ms == 0 ? Outcome::unknown : Outcome::fail);
}

void TxnClients::retry(Client& client) {
  if (!client.persistent && random_.chance(0.15)) {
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
  plan(client);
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
