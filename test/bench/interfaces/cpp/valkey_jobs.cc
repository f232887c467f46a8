// The jobs with hiredis. They use the same commands as ../python_redis.py.
#include <hiredis/hiredis.h>

#include <algorithm>
#include <map>
#include <memory>

#include "trial.h"

namespace with_valkey {

using Words = std::vector<std::string_view>;
using Reply = std::shared_ptr<redisReply>;

std::string_view text(const redisReply* reply) { return {reply->str, reply->len}; }
std::span<redisReply*> items(const redisReply* reply) { return {reply->element, reply->elements}; }

// Each thread has its own connection.
class Valkey {
 public:
  explicit Valkey(const Trial& t) : t_(t) {}

  // Queues a command until the next call. Only the last reply is returned.
  void send(Words words) {
    if (!context_) {
      context_.reset(redisConnect("127.0.0.1", std::stoi(t_.address)), redisFree);
      (*this)({"SELECT", t_.table});
    }
    std::vector<const char*> starts;
    std::vector<size_t> lengths;
    for (const auto word : words) starts.push_back(word.data()), lengths.push_back(word.size());
    redisAppendCommandArgv(context_.get(), static_cast<int>(words.size()), starts.data(), lengths.data());
    unanswered_++;
  }

  Reply operator()(Words words) {
    Reply last;
    for (send(std::move(words)); unanswered_ > 0; unanswered_--) {
      void* reply = nullptr;
      check(redisGetReply(context_.get(), &reply) == REDIS_OK);
      last.reset(static_cast<redisReply*>(reply), freeReplyObject);
      if (last->type == REDIS_REPLY_ERROR) throw std::runtime_error(last->str);
    }
    return last;
  }

 private:
  const Trial& t_;
  static inline thread_local std::shared_ptr<redisContext> context_;
  static inline thread_local int unanswered_ = 0;
};

Words with_pairs(Words words, std::span<const Pair> pairs, bool keys, bool values) {
  for (const auto& [key, value] : pairs) {
    if (keys) words.push_back(key);
    if (values) words.push_back(value);
  }
  return words;
}

Words with_items(std::string_view command, const redisReply* list) {
  Words words{command};
  for (const auto* item : items(list)) words.push_back(text(item));
  return words;
}

void send_thousands(Valkey& db, std::string_view command, const Pairs& all, bool values) {
  for (size_t n = 0; n < all.size() / 1000; n++) db(with_pairs({command}, Trial::group(all, n, 1000), true, values));
}

void check_values(const Reply& values, std::span<const Pair> pairs) {
  check(std::ranges::equal(items(values.get()), pairs, {}, text, &Pair::second));
}

void for_key_pages(Valkey& db, const std::function<void(const redisReply*)>& use) {
  std::string cursor = "0";
  do {
    const auto page = db({"SCAN", cursor, "MATCH", "k*", "COUNT", "1000"});
    if (page->element[1]->elements > 0) use(page->element[1]);
    cursor = text(page->element[0]);
  } while (cursor != "0");
}

// Appends the next 1,000 entries of the stream to `found`. Returns their number.
size_t read_changes(Valkey& db, std::string& position, Pairs& found) {
  const auto reply = db({"XREAD", "COUNT", "1000", "STREAMS", "changes", position});
  if (reply->elements == 0) return 0;
  const auto events = items(reply->element[0]->element[1]);
  for (const auto* event : events)
    found.emplace_back(text(event->element[1]->element[0]), text(event->element[1]->element[1]));
  position = text(events.back()->element[0]);
  return events.size();
}

void put_atomically(Valkey& db, std::span<const Pair> pairs) {
  db.send({"MULTI"});
  for (size_t at = 0; at < pairs.size(); at += 1000)
    db.send(with_pairs({"MSET"}, pairs.subspan(at, std::min<size_t>(1000, pairs.size() - at)), true, true));
  db({"EXEC"});
}

void with_lock(Valkey& db, const std::string& key, const std::function<void()>& work) {
  check(text(db({"SET", key, "me", "NX", "EX", "15"}).get()) == "OK");
  work();
  const auto* release = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end";
  check(db({"EVAL", release, "1", key, "me"})->integer == 1);
}

template <size_t kThreads>
void get(Valkey& db, Trial& t) {
  const auto step = [&](size_t n) {
    const auto& [key, value] = t.records[n % t.size()];
    check(text(db({"GET", key}).get()) == value);
  };
  t.loop(Trial::kEndless, 1, step, kThreads);
}

void get_many(Valkey& db, Trial& t) {
  t.loop(Trial::kEndless, 100, [&](size_t n) {
    const auto pairs = Trial::group(t.records, n, 100);
    check_values(db(with_pairs({"MGET"}, pairs, true, false)), pairs);
  });
}

void scan(Valkey& db, Trial& t) {
  t.loop(Trial::kEndless, t.size(), [&](size_t) {
    t.found.clear();
    for_key_pages(db, [&](const redisReply* keys) {
      const auto values = db(with_items("MGET", keys));
      for (size_t n = 0; n < keys->elements; n++)
        t.found.emplace_back(text(keys->element[n]), text(values->element[n]));
    });
  });
}

void count(Valkey& db, Trial& t) {
  t.loop(Trial::kEndless, 1, [&](size_t) { check(db({"DBSIZE"})->integer == std::ssize(t.records)); });
}

void pages(Valkey& db, Trial& t) {
  std::ranges::sort(t.records);
  std::string after = "-";
  t.loop(t.size() / 20, 20, [&](size_t n) {
    const auto keys = db({"ZRANGEBYLEX", "index", after, "+", "LIMIT", "0", "20"});
    check_values(db(with_items("MGET", keys.get())), Trial::group(t.records, n, 20));
    after.assign("(").append(text(items(keys.get()).back()));
  });
}

void watch(Valkey& db, Trial& t) {
  t.loop(Trial::kEndless, t.size(), [&](size_t) {
    t.found.clear();
    for (std::string position = "0"; t.found.size() < t.size();) check(read_changes(db, position, t.found) > 0);
  });
}

template <size_t kThreads>
void put(Valkey& db, Trial& t) {
  const auto step = [&](size_t n) { db({"SET", t.fresh[n].first, t.fresh[n].second}); };
  t.loop(t.size(), 1, step, kThreads);
}

void increment(Valkey& db, Trial& t) {
  t.loop(Trial::kEndless, 1, [&](size_t) { db({"INCR", t.key}); });
}

void update(Valkey& db, Trial& t) {
  t.loop(Trial::kEndless, 1, [&](size_t) {
    db.send({"WATCH", t.key});
    const auto value = db({"GET", t.key});
    db.send({"MULTI"});
    db.send({"SET", t.key, std::to_string(value->str != nullptr ? std::stoi(value->str) + 1 : 1)});
    db({"EXEC"});
  });
}

void lock(Valkey& db, Trial& t) {
  t.loop(Trial::kEndless, 1, [&](size_t) { with_lock(db, t.key, [] {}); });
}

void election(Valkey& db, Trial& t) {
  const auto leader = t.key + "/leader";
  const auto* write = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('incr', KEYS[2]) end";
  t.loop(Trial::kEndless, 1, [&](size_t) {
    with_lock(db, leader, [&] { db({"EVAL", write, "2", leader, t.key, "me"}); });
  });
}

void batches(Valkey& db, Trial& t) {
  t.all([&] { send_thousands(db, "MSET", t.fresh, true); });
}

void transaction(Valkey& db, Trial& t) {
  t.loop(10, t.size() / 10, [&](size_t n) { put_atomically(db, Trial::group(t.fresh, n, t.size() / 10)); });
}

void transaction_all(Valkey& db, Trial& t) {
  t.all([&] { put_atomically(db, t.fresh); });
}

void delete_many(Valkey& db, Trial& t) {
  t.all([&] { send_thousands(db, "DEL", t.records, false); });
}

void delete_range(Valkey& db, Trial& t) {
  t.all([&] { for_key_pages(db, [&](const redisReply* keys) { db(with_items("DEL", keys)); }); });
}

void queue_pop(Valkey& db, Trial& t) {
  for (size_t n = 0; n <= t.size() / 1000; n++)
    db(with_pairs({"RPUSH", "queue"}, Trial::group(t.records, n, 1000), false, true));
  db({"LTRIM", "queue", std::to_string(t.size()), "-1"});
  t.loop(1000, 1, [&](size_t n) { check(text(db({"LPOP", "queue"}).get()) == t.records[n].second); });
}

void consume(Valkey& db, Trial& t) {
  t.all([&] {
    for (;;) {
      db.send({"WATCH", "checkpoint"});
      const auto saved = db({"GET", "checkpoint"});
      std::string position = saved->str != nullptr ? saved->str : "0";
      Pairs events;
      if (read_changes(db, position, events) == 0) return;
      db.send({"MULTI"});
      db.send({"INCRBY", t.key, std::to_string(events.size())});
      db.send({"SET", "checkpoint", position});
      db({"EXEC"});
    }
  });
}

const std::map<std::string, void (*)(Valkey&, Trial&)> kJobs = {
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
    {"put_many", batches},
    {"transaction", transaction},
    {"transaction_all", transaction_all},
    {"delete_many", delete_many},
    {"delete_range", delete_range},
    {"queue_pop", queue_pop},
    {"consume", consume},
};

}  // namespace with_valkey

void run_valkey(const std::string& job, Trial& t) {
  with_valkey::Valkey db(t);
  db({"PING"});
  with_valkey::kJobs.at(job)(db, t);
}
