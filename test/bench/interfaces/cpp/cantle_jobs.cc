// The jobs with libcantle's public headers.
#include <cantle/election.h>

#include <algorithm>
#include <map>

#include "trial.h"

namespace with_cantle {

using namespace cantle;
using namespace std::chrono_literals;
const Status kOk = std::monostate();

template <size_t kThreads>
void get(Client& db, Trial& t) {
  const auto step = [&](size_t n) {
    const auto& [key, value] = t.records[n % t.size()];
    check(db.get(t.table, key)->value == value);
  };
  t.loop(Trial::kEndless, 1, step, kThreads);
}

template <size_t kThreads>
void put(Client& db, Trial& t) {
  const auto step = [&](size_t n) { db.put(t.table, t.fresh[n].first, t.fresh[n].second).value(); };
  t.loop(t.size(), 1, step, kThreads);
}

void put_atomically(Client& db, Trial& t, std::span<const Pair> pairs) {
  const auto body = [&](Transaction& txn) {
    for (const auto& [key, value] : pairs) txn.put(t.table, key, value);
    return kOk;
  };
  db.transact(body).value();
}

void get_many(Client& db, Trial& t) {
  t.loop(Trial::kEndless, 100, [&](size_t n) {
    const auto pairs = Trial::group(t.records, n, 100);
    std::vector<Key> keys;
    for (const auto& pair : pairs) keys.emplace_back(pair.first);
    const auto same = [](const auto& record, const Pair& pair) { return record && record->value == pair.second; };
    check(std::ranges::equal(db.get_many(t.table, std::move(keys)).value(), pairs, same));
  });
}

void scan(Client& db, Trial& t) {
  t.loop(Trial::kEndless, t.size(), [&](size_t) {
    t.found.clear();
    Page page;
    do {
      page = db.scan(t.table, {.cursor = page.cursor}).value();
      for (auto& record : page.records) t.found.emplace_back(std::move(record.key.name), std::move(record.value));
    } while (!page.cursor.empty());
  });
}

void count(Client& db, Trial& t) {
  t.loop(Trial::kEndless, 1, [&](size_t) { check(db.count(t.table).value() == t.size()); });
}

void pages(Client& db, Trial& t) {
  std::ranges::sort(t.records);
  Page page;
  t.loop(t.size() / 20, 20, [&](size_t n) {
    page = db.page(t.table, {.cursor = page.cursor, .limit = 20}).value();
    check(std::ranges::equal(page.records, Trial::group(t.records, n, 20), {}, &Record::value, &Pair::second));
  });
}

void watch(Client& db, Trial& t) {
  t.loop(Trial::kEndless, t.size(), [&](size_t) {
    t.found.clear();
    for (auto watch = db.watch(t.table, {.from = t.cursor}); t.found.size() < t.size();) {
      auto changes = watch.next(1s).value();
      for (auto& [type, record] : changes.events)
        t.found.emplace_back(std::move(record.key.name), std::move(record.value));
    }
  });
}

void increment(Client& db, Trial& t) {
  t.loop(Trial::kEndless, 1, [&](size_t) { db.increment(t.table, t.key).value(); });
}

void update(Client& db, Trial& t) {
  const auto body = [&](Transaction& txn) {
    const auto record = txn.get(t.table, t.key).value();
    txn.put(t.table, t.key, std::to_string(record ? std::stoi(record->value) + 1 : 1));
    return kOk;
  };
  t.loop(Trial::kEndless, 1, [&](size_t) { db.transact(body).value(); });
}

void lock(Client& db, Trial& t) {
  t.loop(Trial::kEndless, 1, [&](size_t) { db.lock(t.table, t.key)->release().value(); });
}

void election(Client& db, Trial& t) {
  const Election election(db, t.table, t.key + "/leader");
  const auto write = [&](Transaction& txn) {
    txn.increment(t.table, t.key);
    return kOk;
  };
  t.loop(Trial::kEndless, 1, [&](size_t) { election.run([&](Term& term) { return term.transact(write); }).value(); });
}

void batches(Client& db, Trial& t) {
  t.all([&] {
    for (size_t n = 0; n < t.size() / 1000; n++) {
      std::vector<Write> writes;
      for (const auto& [key, value] : Trial::group(t.fresh, n, 1000)) writes.push_back({key, value});
      db.batch(t.table, std::move(writes)).value();
    }
  });
}

void put_many(Client& db, Trial& t) {
  t.all([&] { db.put_many(t.table, t.fresh).value(); });
}

void transaction(Client& db, Trial& t) {
  t.loop(10, t.size() / 10, [&](size_t n) { put_atomically(db, t, Trial::group(t.fresh, n, t.size() / 10)); });
}

void transaction_all(Client& db, Trial& t) {
  t.all([&] { put_atomically(db, t, t.fresh); });
}

void delete_many(Client& db, Trial& t) {
  std::vector<std::string> keys;
  for (const auto& pair : t.records) keys.push_back(pair.first);
  t.all([&] { db.remove_many(t.table, keys).value(); });
}

void delete_range(Client& db, Trial& t) {
  t.all([&] { check(db.remove_range(t.table, {.prefix = "k"}).value() == t.size()); });
}

void queue_pop(Client& db, Trial& t) {
  Pairs waiting;
  for (size_t n = 0; n < 1000; n++) waiting.emplace_back("l" + std::to_string(1000 + n), t.records[n].second);
  db.put_many(t.table, t.records).value();
  db.put_many(t.table, waiting).value();
  check(db.remove_prefix(t.table, "k").value() == t.size());
  t.loop(waiting.size(), 1, [&](size_t n) {
    const auto pop = [&](Transaction& txn) {
      const auto first = txn.scan(t.table, {.limit = 1})->records.at(0);
      check(first.value == waiting[n].second);
      txn.remove(t.table, first.key);
      return kOk;
    };
    db.transact(pop).value();
  });
}

void consume(Client& db, Trial& t) {
  const auto apply = [&](Transaction& txn, const std::vector<Event>& events) {
    txn.increment(t.table, t.key, std::ssize(events));
    return kOk;
  };
  const auto consume = [&] {
    db.consume(t.table, {t.table, "checkpoint"}, apply, {.prefix = "k", .until_synced = true}).value();
  };
  consume();
  db.put_many(t.table, t.records).value();
  t.all(consume);
}

const std::map<std::string, void (*)(Client&, Trial&)> kJobs = {
    {"get", get<1>},
    {"get_parallel", get<Trial::kWorkers>},
    {"get_many", get_many},
    {"scan", scan},
    {"count", count},
    {"pages", pages},
    {"watch", watch},
    {"put", put<1>},
    {"put_parallel", put<Trial::kWorkers>},
    {"increment", increment},
    {"update", update},
    {"lock", lock},
    {"election", election},
    {"batches", batches},
    {"put_many", put_many},
    {"transaction", transaction},
    {"transaction_all", transaction_all},
    {"delete_many", delete_many},
    {"delete_range", delete_range},
    {"queue_pop", queue_pop},
    {"consume", consume},
};

}  // namespace with_cantle

void run_cantle(const std::string& job, Trial& t) {
  auto db = cantle::Client::connect({.endpoints = {t.address}, .timeout = std::chrono::seconds(60)}).value();
  db.get_many(t.table, {t.key}).value();  // finds the table
  with_cantle::kJobs.at(job)(db, t);
}
