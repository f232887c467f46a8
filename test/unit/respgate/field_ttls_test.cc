// TTLs of hash fields. test/bats/redis/field_ttls.bats compares the commands with Valkey, and covers real processes.
#include <absl/strings/str_split.h>

#include <map>

#include "cmd/respgate/changes/keyspace_events.h"
#include "cmd/respgate/server/transaction.h"
#include "cmd/respgate/sweep/field_expiry.h"
#include "cmd/respgate/txn/name_records.h"
#include "cmd/respgate/txn/workspace.h"
#include "lib/redis/page_records.h"
#include "test/support/redis_trees.h"
#include "test/unit/respgate/harness.h"

namespace cantle::respgate {
namespace {

class FieldTtls : public RespHarness {
 protected:
  using Work = std::function<void(View&)>;

  std::string say(const std::string& request) { return show(absl::StrSplit(request, ' ')); }

  // Runs the unit with keyspace events, and returns those of its commit.
  std::string events_of(Unit unit) {
    store_.records.erase(message_key(0));
    unit.event_classes = enabled_event_classes("EA");
    run_transaction(store_, {&unit});
    error_ = unit.reply.kind == Reply::Kind::error ? unit.reply.text : "";
    const auto record = store_.records.extract(message_key(0));
    std::string events;
    for (const auto& each : decode_messages(record ? record.mapped().value : "").value_or(std::vector<Message>()))
      if (!each.shard) events += each.channel.substr(each.channel.find(':') + 1) + ' ' + each.payload + ';';
    return events;
  }
  std::string events_of(const std::string& request) { return events_of(unit_of(absl::StrSplit(request, ' '))); }

  std::string commit(const Work& work) {
    struct Background : Command {
      const Work& work;
    };
    const DataHandler handler = [](const Call& call) -> Outcome {
      static_cast<const Background&>(call.command).work(call.view);
      return Reply::ok();
    };
    const Background command{{"internal", 1, kWrite | Command::internal, kNoKeys, handler}, work};
    return events_of(Unit{.steps = {{.command = &command, .args = {"internal"}}}});
  }

  bool is_due(size_t shard) const {
    const auto found = store_.records.find(schedule_key(shard));
    const auto start_ms = found != store_.records.end() ? schedule_start(found->second.value) : 0;
    return start_ms != 0 && start_ms <= store_.time_ms;
  }

  // Does the work of the gateway's FieldExpirer, and returns the events.
  std::string expire_all() {
    std::string events;
    for (size_t shard = 0; shard < kScheduleShards; ++shard)
      for (error_.clear(); is_due(shard) && error_.empty();) {
        events += commit([&](View& view) { expire_due_fields(view, shard, ExpiryStep::batch); });
        EXPECT_EQ(error_, "");
      }
    return events;
  }

  uint64_t scheduled() {
    uint64_t entries = 0;
    with_view([&](View& view) {
      for (size_t shard = 0; shard < kScheduleShards; ++shard)
        if (const auto* schedule = std::get_if<Schedule>(&view.workspace.load(schedule_key(shard)).entry.value))
          entries += schedule->size();
    });
    return entries;
  }

  uint64_t stored_fields(const std::string& key) {
    uint64_t count = 0;
    with_view([&](View& view) {
      if (const auto* hash = std::get_if<Hash>(&view.workspace.load(key).entry.value)) count = hash->stored_size();
    });
    return count;
  }

  // Fields f0, f1 and so on.
  void fill(const std::string& key, int count, const std::string& ttl_ms) {
    Args args{"hsetex", key, "px", ttl_ms, "fields", std::to_string(count)};
    for (int i = 0; i < count; ++i) args.insert(args.end(), {"f" + std::to_string(i), std::string(100, 'v')});
    ASSERT_EQ(show(args), "1");
  }

  std::string error_;
};

// Keys with their fields, each with a value and an expiry time.
using FieldModel = std::map<std::string, std::map<std::string, std::pair<std::string, int64_t>>>;

TEST_F(FieldTtls, RandomCommandsAgreeWithAModel) {
  for (const size_t value_bytes : {1, 700}) {  // without and with pages
    ValuePredictor predictor;
    predictor.matches_needed = 0;
    store_.values = &predictor;
    store_.records.clear();
    base::SeededRandom random(value_bytes);
    FieldModel model;
    for (int step = 0; step < 2500; ++step) {
      SCOPED_TRACE(step);
      store_.time_ms += static_cast<int64_t>(random.chance(0.01) ? 400 : random.below(3));
      for (auto& named : model)
        std::erase_if(named.second,
                      [&](const auto& f) { return f.second.second != 0 && f.second.second <= store_.time_ms; });
      const auto key = "k" + std::to_string(random.below(2)), other = std::string(key == "k0" ? "k1" : "k0");
      const auto field = std::to_string(random.below(40)), value = std::to_string(step).append(value_bytes, '.');
      const auto ttl = static_cast<int64_t>(1 + random.below(400));
      auto& hash = model[key];
      const bool exists = hash.contains(field);
      const auto choice = random.below(40);
      if (choice < 20) {
        ASSERT_EQ(show({"hsetex", key, "px", std::to_string(ttl), "fields", "1", field, value}), "1");
        hash[field] = {value, store_.time_ms + ttl};
      } else if (choice < 22) {
        ASSERT_EQ(show({"hset", key, field, value}), exists ? "0" : "1");
        hash[field] = {value, 0};
      } else if (choice < 24) {
        ASSERT_EQ(show({"hsetex", key, "keepttl", "fields", "1", field, value}), "1");
        hash[field].first = value;
      } else if (choice < 30) {
        ASSERT_EQ(show({"hpexpire", key, std::to_string(ttl), "fields", "1", field}), exists ? "[1]" : "[-2]");
        if (exists) hash[field].second = store_.time_ms + ttl;
      } else if (choice < 31) {
        ASSERT_EQ(show({"hgetex", key, "persist", "fields", "1", field}),
                  exists ? "[" + hash[field].first + "]" : "[nil]");
        if (exists) hash[field].second = 0;
      } else if (choice < 35) {
        ASSERT_EQ(show({"hdel", key, field}), std::to_string(hash.erase(field)));
      } else if (choice < 37 && random.chance(0.3)) {
        const bool copies = choice == 35;
        run(copies ? Args{"copy", key, other, "replace"} : Args{"rename", key, other});
        if (!hash.empty()) model[other] = copies ? hash : std::exchange(hash, {});
      } else if (choice < 38 && !hash.empty()) {
        ASSERT_EQ(show({"restore", key, "0", run({"dump", key}).text, "replace"}), "OK");
      } else {
        expire_all();
        for (const auto& [name, fields] : model) ASSERT_EQ(stored_fields(name), fields.size());
      }
      std::string all;
      for (const auto& [name, state] : hash) all += (all.empty() ? "" : ", ") + name + ", " + state.first;
      ASSERT_EQ(show({"hgetall", key}), "[" + all + "]");
      ASSERT_EQ(show({"hscan", key, "0", "count", "99"}), "[0, [" + all + "]]");
      ASSERT_EQ(show({"hlen", key}), std::to_string(hash.size()));
      ASSERT_EQ(show({"type", key}), hash.empty() ? "none" : "hash");
      ASSERT_EQ(show({"keys", key}), hash.empty() ? "[]" : "[" + key + "]");
      const auto at_ms = hash.contains(field) ? hash[field].second : -2;
      ASSERT_EQ(show({"hpexpiretime", key, "fields", "1", field}), "[" + std::to_string(at_ms == 0 ? -1 : at_ms) + "]");
      const auto sample = run({"hrandfield", key, "99"});
      ASSERT_EQ(sample.items.size(), hash.size());
      for (const auto& name : sample.items) ASSERT_TRUE(hash.contains(name.text));
    }
    store_.values = nullptr;
  }
}

TEST_F(FieldTtls, ReadersSeeAnEndedHashAsAbsentAndWriteNothing) {
  fill("h", 200, "10");
  say("rpush ids h");
  for (int i = 0; i < 300; ++i) say("set other" + std::to_string(i) + " 1");  // makes a scan consult the schedule
  store_.time_ms += 9;
  EXPECT_EQ(say("exists h"), "1");
  EXPECT_EQ(say("dbsize"), "302");
  store_.time_ms += 1;
  const auto commits = store_.commits;
  for (const auto& [request, reply] : std::map<std::string, std::string>{{"exists h", "0"},
                                                                         {"ttl h", "-2"},
                                                                         {"get h", "nil"},
                                                                         {"llen h", "0"},
                                                                         {"hexists h f1", "0"},
                                                                         {"hstrlen h f1", "0"},
                                                                         {"dump h", "nil"},
                                                                         {"dbsize", "301"},
                                                                         {"keys h", "[]"},
                                                                         {"scan 0 count 999 type hash", "[0, []]"},
                                                                         {"sort_ro ids by nosort get *->f1", "[nil]"}})
    EXPECT_EQ(say(request), reply) << request;
  EXPECT_EQ(store_.commits, commits);
}

TEST_F(FieldTtls, AnExpiryHasOneEventBeforeThatOfTheNextWrite) {
  EXPECT_EQ(events_of("hsetex h px 10 fields 2 a 1 b 2"), "hset h;hexpire h;");
  say("hpexpire h 20 fields 1 b");
  store_.time_ms += 10;
  EXPECT_EQ(events_of("hincrby h a 1"), "hexpired h;hincrby h;");
  EXPECT_EQ(expire_all(), "");
  EXPECT_EQ(say("hpexpire h 10 fields 1 a"), "[1]");
  store_.time_ms += 10;
  EXPECT_EQ(events_of("setnx h 1"), "hexpired h;del h;set h;");
  EXPECT_EQ(expire_all(), "");

  fill("flushed", 1, "10");
  store_.time_ms += 10;
  say("flushall");
  EXPECT_EQ(expire_all(), "");

  db_ = 3;
  const std::string name(600, 'n');  // stored under its digest
  fill(name, 2, "10");
  store_.time_ms += 10;
  EXPECT_EQ(say("exists " + name), "0");
  EXPECT_EQ(expire_all(), "hexpired " + name + ";del " + name + ";");
  EXPECT_FALSE(store_.records.contains(stored_key(3, name)));
}

TEST_F(FieldTtls, ANewHashDoesNotGetTheTtlOfAnEndedOne) {
  ValuePredictor predictor;
  predictor.matches_needed = 0;
  store_.values = &predictor;
  fill("h", 1, "10");
  say("pexpire h 5000");
  store_.time_ms += 10;
  EXPECT_EQ(say("hset h a 1"), "1");
  EXPECT_EQ(say("pttl h"), "-1");
}

TEST_F(FieldTtls, TimesFollowTheServersClock) {
  store_.clock_error_ms = 3'600'000;
  fill("h", 1, "10");
  EXPECT_EQ(say("hpexpiretime h fields 1 f0"), "[" + std::to_string(store_.time_ms + 10) + "]");
  EXPECT_EQ(say("hpttl h fields 1 f0"), "[10]");
  store_.clock_error_ms = -3'600'000;
  store_.time_ms += 10;
  EXPECT_EQ(say("hlen h"), "0");
}

TEST_F(FieldTtls, ALargeHashCostsFewPagesEvenWithABacklog) {
  fill("h", 20000, "10");
  say("hset h kept 1");
  const auto cost = [&](const std::string& request, const std::string& reply) {
    store_.clear_cache();
    const auto before = store_.bytes_read;
    EXPECT_EQ(say(request), reply) << request;
    return store_.bytes_read - before;
  };
  EXPECT_LT(cost("hpexpire h 5000 fields 1 f7", "[1]"), 30'000U);
  EXPECT_LT(store_.last_commit.size(), 16U);
  store_.time_ms += 10;
  EXPECT_LT(cost("hlen h", "2"), 10'000U);
  EXPECT_LT(cost("hget h f8", "nil"), 20'000U);
  EXPECT_LT(cost("hset h f9 1", "1"), 300'000U);
  expire_all();
  EXPECT_EQ(stored_fields("h"), 3U);
}

// Each changed field rewrites at most a leaf of each tree. Only the few inner pages above those grow with the hash.
TEST_F(FieldTtls, ABatchWritesAboutAsMuchInAHashOfTenTimesTheSize) {
  const auto bytes_written = [&](const std::string& key, int fields) {
    fill(key, fields, "1000");
    Args args{"hsetex", key, "px", "2000", "fields", "20"};
    for (int i = 0; i < 20; ++i) args.insert(args.end(), {"new" + std::to_string(i), std::string(100, 'v')});
    EXPECT_EQ(show(args), "1");
    size_t bytes = 0;
    for (const auto& op : store_.last_commit) bytes += op.value.size();
    return bytes;
  };
  const auto small = bytes_written("small", 5000);
  EXPECT_LT(bytes_written("large", 50000), 2 * small);
}

TEST_F(FieldTtls, TheBackgroundLeavesAHashToWritersThatKeepUp) {
  fill("h", 3000, "100000");
  const auto expire_batch = [&](int batch) {
    Args args{"hpexpire", "h", "1", "fields", "500"};
    for (int i = 0; i < 500; ++i) args.push_back("f" + std::to_string((batch * 500) + i));
    run(args);
    store_.time_ms += 30;
  };
  const auto visit_each_shard_once = [&] {
    std::string events;
    for (size_t shard = 0; shard < kScheduleShards; ++shard)
      if (is_due(shard)) events += commit([&](View& view) { expire_due_fields(view, shard, ExpiryStep::batch); });
    return events;
  };
  expire_batch(0);
  for (int batch = 1; batch < 4; ++batch) {
    expire_batch(batch);
    EXPECT_EQ(visit_each_shard_once(), "");
    EXPECT_EQ(stored_fields("h"), 3000U - (batch * 500));
  }
  EXPECT_EQ(visit_each_shard_once(), "hexpired h;");
  expire_all();
  EXPECT_EQ(stored_fields("h"), 1000U);
}

TEST_F(FieldTtls, AHashWithoutTtlsHasTheEncodingOfFormat3) {
  say("hset h a 1 b 2");
  const auto before = store_.records.at("h").value;
  EXPECT_EQ(store_.records.size(), 1U);
  say("hexpire h 9 fields 1 a");
  EXPECT_NE(store_.records.at("h").value, before);
  say("hpersist h fields 1 a");
  EXPECT_EQ(store_.records.at("h").value, before);
}

TEST_F(FieldTtls, RemovingTheTtlsOfALargeHashFreesTheirPages) {
  fill("h", 500, "1000");
  Args persist{"hpersist", "h", "fields", "500"};
  for (int i = 0; i < 500; ++i) persist.push_back("f" + std::to_string(i));
  run(persist);
  test::RedisRecords records;
  for (const auto& [key, state] : store_.records) records[key] = state.value;
  const auto tree = test::follow_redis_tree(records, "h");
  EXPECT_TRUE(tree.intact);
  EXPECT_EQ(std::ranges::count_if(records, [](const auto& r) { return model::is_redis_tree_key(r.first); }),
            std::ssize(tree.keys));
  EXPECT_FALSE(field_ttls_of("h", records["h"]));
  EXPECT_EQ(say("hlen h"), "500");
}

TEST_F(FieldTtls, AnOlderTableRefusesThemAndStoresNothing) {
  fill("source", 1, "1000");
  const auto payload = run({"dump", "source"}).text, part = run({"dumppart", "source"}).items.at(2).text;
  store_.records.clear();
  store_.has_format_4 = false;
  say("hset h a 1");
  for (const auto& args : std::vector<Args>{{"hexpire", "h", "9", "fields", "1", "a"},
                                            {"hgetex", "h", "ex", "9", "fields", "1", "a"},
                                            {"hsetex", "h", "ex", "9", "fields", "1", "a", "2"},
                                            {"restore", "new", "0", payload},
                                            {"restorepart", "new", "0", part}})
    EXPECT_TRUE(show(args).ends_with("zkctl table set t redis_format 4")) << args[0];
  EXPECT_EQ(say("httl h fields 1 a"), "[-1]");
  EXPECT_EQ(say("hgetdel h fields 1 a"), "[1]");
  EXPECT_TRUE(store_.records.empty());
}

TEST_F(FieldTtls, TheScheduleKeepsOneEntryPerLiveHash) {
  constexpr int64_t kHour = 3'600'000;
  fill("h", 1, std::to_string(1000 * kHour));
  for (int i = 0; i < 20; ++i) {
    say("hsetex h px 10 fields 1 short 1");
    say("hdel h short");
    fill("deleted", 1, std::to_string(1000 * kHour));
    say("del deleted");
  }
  store_.time_ms += kHour;
  const auto version = store_.records.at("h").version;
  EXPECT_EQ(expire_all(), "");
  EXPECT_EQ(scheduled(), 1U);
  EXPECT_EQ(store_.records.at("h").version, version);  // a visit does not break a WATCH
  for (int hours = 1; hours < 1000; hours += 111) {
    EXPECT_EQ(expire_all(), "");
    store_.time_ms += 111 * kHour;
  }
  EXPECT_EQ(expire_all(), "hexpired h;del h;");
  EXPECT_EQ(scheduled(), 0U);
}

TEST_F(FieldTtls, PruningKeepsOnlyTheEntriesOfLiveHashes) {
  std::vector<Args> commands;
  for (int i = 0; i < 1200; ++i) commands.push_back({"hsetex", std::to_string(i), "px", "99", "fields", "1", "a", "1"});
  exec(commands);
  for (int i = 0; i < 1200; i += 3) {
    say("del " + std::to_string(i));
    say("hpexpire " + std::to_string(i + 1) + " 50 fields 1 a");  // replaces its ticket
  }
  EXPECT_EQ(scheduled(), 1600U);
  for (size_t shard = 0; shard < kScheduleShards; ++shard)
    for (auto last = std::optional(Schedule::Visit()); last;) {
      commit([&, from = *last](View& view) { last = prune_schedule(view, shard, from); });
      ASSERT_EQ(error_, "");
    }
  EXPECT_EQ(scheduled(), 800U);
  store_.time_ms += 99;
  EXPECT_EQ(std::ranges::count(expire_all(), ';'), 2 * 800);
}

TEST_F(FieldTtls, LargeValuesAreRemovedWithoutBeingRead) {
  say("hset h kept 1");
  for (int i = 0; i < 30; ++i)
    run({"hsetex", "h", "px", "10", "fields", "1", std::to_string(i), std::string(5'000'000, 'v')});
  store_.time_ms += 10;
  store_.clear_cache();
  const auto before = store_.bytes_read;
  EXPECT_EQ(say("hset h kept 2"), "0");
  expire_all();
  EXPECT_LT(store_.bytes_read - before, 1'000'000U);
  EXPECT_EQ(say("hgetall h"), "[kept, 2]");
  EXPECT_EQ(std::ranges::count_if(store_.records, [](const auto& r) { return model::is_redis_tree_key(r.first); }), 0);
}

TEST_F(FieldTtls, FieldsWithLargeNamesAreRemovedInSmallSteps) {
  say("hset h kept 1");
  for (int i = 0; i < 30; ++i)
    run({"hsetex", "h", "px", "10", "fields", "1", std::to_string(i) + std::string(2'000'000, 'n'), "1"});
  store_.time_ms += 10;
  EXPECT_EQ(say("hset h kept 2"), "0");
  EXPECT_EQ(stored_fields("h"), 30U);
  expire_all();
  EXPECT_EQ(stored_fields("h"), 1U);
}

TEST_F(FieldTtls, ListingsOmitAnEndedHashThatIsRemovedDuringTheScan) {
  for (int i = 0; i < 300; ++i) say("set other" + std::to_string(i) + " 1");
  for (const auto& [request, reply] : std::map<std::string, std::string>{
           {"dbsize", "300"}, {"keys h", "[]"}, {"scan 0 count 999 match h", "[0, []]"}}) {
    fill("h", 1, "10");
    store_.time_ms += 10;
    store_.on_scan = [this](const model::ScanReply&) {
      store_.records.erase("h");
      std::erase_if(store_.records, [](const auto& record) { return is_schedule_key(record.first); });
    };
    EXPECT_EQ(say(request), reply) << request;
    store_.on_scan = nullptr;
  }
}

TEST_F(FieldTtls, TheNameOfALongKeyOutlivesOnlyItsExpiry) {
  const std::string name(600, 'n'), record = name_record_key(stored_key(0, name));
  for (const auto& removal : {"del " + name, "persist " + name, std::string("flushall")}) {
    events_of("set " + name + " 1 px 10");
    EXPECT_EQ(store_.records.at(record).value, name);
    EXPECT_GT(store_.records.at(record).expires_ms, store_.records.at(stored_key(0, name)).expires_ms);
    events_of(removal);
    EXPECT_FALSE(store_.records.contains(record)) << removal.substr(0, 8);
  }
}

TEST_F(FieldTtls, ADamagedShardIsRebuiltFromTheTable) {
  std::vector<Args> commands;
  for (int i = 0; i < 600; ++i) commands.push_back({"hsetex", std::to_string(i), "px", "10", "fields", "1", "a", "1"});
  exec(commands);
  ASSERT_GT(std::erase_if(store_.records, [](const auto& record) { return parse_page_key(record.first).has_value(); }),
            0U);
  store_.clear_cache();
  store_.time_ms += 10;
  size_t shard = 0;
  while (!is_due(shard)) ++shard;
  commit([&](View& view) { expire_due_fields(view, shard, ExpiryStep::postpone); });
  EXPECT_NE(error_.find("damaged"), std::string::npos);
  commit([&](View& view) { expire_due_fields(view, shard, ExpiryStep::rebuild); });
  EXPECT_EQ(say("dbsize"), "0");
  for (bool more = true; more && error_.empty();) commit([&](View& view) { more = reschedule_hashes(view); });
  EXPECT_EQ(std::ranges::count(expire_all(), ';'), 2 * 600);
}

TEST_F(FieldTtls, PartsSurviveExpiryOnBothSides) {
  fill("h", 1000, "5000");
  for (int i = 0; i < 1000; i += 2) say("hpexpire h 10 fields 1 f" + std::to_string(i));
  const auto first = run({"dumppart", "h"});
  ASSERT_NE(first.items.at(0).text, "");
  const auto staged = show({"restorepart", "staging", "0", first.items.at(2).text});
  store_.time_ms += 10;
  expire_all();
  const auto second = run({"dumppart", "h", first.items[0].text});
  EXPECT_EQ(second.items.at(3).text, first.items.at(3).text);
  EXPECT_EQ(run({"restorepart", "staging", staged, second.items[2].text, "copy", "0"}).kind, Reply::Kind::integer);
  EXPECT_EQ(say("hgetall copy"), say("hgetall h"));
  expire_all();
  EXPECT_EQ(stored_fields("copy"), 500U);
  say("hset h f1 changed");
  EXPECT_NE(run({"dumppart", "h"}).items.at(3).text, first.items[3].text);
}

}  // namespace
}  // namespace cantle::respgate
