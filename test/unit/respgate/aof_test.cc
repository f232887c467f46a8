// Append-only files. test/bats/redis/transfer.bats compares their replay with that of real servers.
#include "cmd/respgate/rdb/aof.h"

#include <gtest/gtest.h>

#include <iterator>
#include <set>
#include <sstream>

#include "cmd/respgate/transfer/dataset.h"

namespace cantle::respgate::transfer {
namespace {

// Encodes commands that are separated by semicolons.
std::string aof_of(const std::string& commands) {
  std::istringstream lines(commands);
  std::string out;
  for (std::string line; std::getline(lines, line, ';');) {
    std::istringstream words(line);
    const Args args(std::istream_iterator<std::string>(words), {});
    out += "*" + std::to_string(args.size()) + "\r\n";
    for (const auto& arg : args) out += "$" + std::to_string(arg.size()) + "\r\n" + arg + "\r\n";
  }
  return out;
}

// Has a=1, which has expired, and b=2.
std::string aof_preamble() {
  using namespace std::string_literals;
  auto bytes = "REDIS0009\xfc\5\0\0\0\0\0\0\0\0\1a\xc0\1\0\1b\xc0\2\xff"s;
  rdb::put_little(bytes, rdb::crc64(bytes), 8);
  return bytes;
}

// Lists the keys as database:name=string@expiry, with ? for an unsupported value, or returns the error.
std::string replay_of(const std::vector<std::string>& files) {
  Reporter reporter(false, {});
  Dataset dataset(reporter);
  for (const auto& bytes : files) {
    auto spool = std::make_unique<Spool>();
    EXPECT_TRUE(spool->append(bytes));
    dataset.add("f.aof", std::move(spool));
  }
  if (const auto loaded = dataset.load(); !loaded) return loaded.error().text;
  std::multiset<std::string> keys;
  EXPECT_TRUE(dataset.each([&](rdb::RecordReader& reader) {
    const auto& key = reader.record();
    std::string value;
    auto status = reader.read_value([&](const rdb::Item& item) {
      if (const auto* chunk = std::get_if<rdb::Chunk>(&item)) value += chunk->bytes;
      if (const auto* field = std::get_if<rdb::ExpiringField>(&item); field != nullptr && field->at_ms != 0)
        value += field->member + field->value + "@" + std::to_string(field->at_ms);
      return base::ok();
    });
    if (key.expiry_ms) value += "@" + std::to_string(*key.expiry_ms);
    keys.insert(std::to_string(key.db) + ":" + key.text + "=" + (key.unsupported.empty() ? value : "?"));
    return status;
  }));
  std::string all;
  for (const auto& key : keys) all += (all.empty() ? "" : " ") + key;
  return all;
}

std::string after_preamble(const std::string& commands) { return replay_of({aof_preamble() + aof_of(commands)}); }

TEST(Aof, field_ttls_are_replayed_without_expiring) {
  EXPECT_EQ(replay_of({aof_of("HSETEX h FIELDS 2 a 1 b 2 FNX PXAT 5; HINCRBY h a 1; HPERSIST h FIELDS 1 b")}),
            "0:h=a2@5");
  EXPECT_EQ(replay_of({aof_of("HSET h a 1; HPEXPIREAT h 7 NX FIELDS 1 a; HSETEX h KEEPTTL FIELDS 1 a 3")}), "0:h=a3@7");
  EXPECT_EQ(replay_of({aof_of("HSET h nx 1; HPEXPIREAT h 7 FIELDS 1 nx NX; HPEXPIREAT h 9 FIELDS 1 nx NX")}),
            "0:h=nx1@7");
  EXPECT_EQ(replay_of({aof_of("HSET h a 1; HEXPIRE h 7 FIELDS 1 a")}), "0:h=?");
}

TEST(Aof, aggregate_count_adds_the_weights) {
  EXPECT_EQ(replay_of({aof_of("ZADD a 1 x 2 y; SADD b x; ZUNIONSTORE a 2 a b AGGREGATE COUNT WEIGHTS 10 5; "
                              "ZREMRANGEBYSCORE a 10 10; ZREMRANGEBYSCORE a 15 15; DEL b")}),
            "");
}

TEST(Aof, no_key_expires_during_the_replay) {
  EXPECT_EQ(after_preamble("INCR a; PERSIST a; PEXPIREAT b 7; INCR b; SET c 1 PXAT 9; INCR c"),
            "0:a=2 0:b=3@7 0:c=2@9");
  const auto before = base::SystemClock().wall_ms();
  EXPECT_GE(std::stoull(replay_of({aof_of("setex k 100 v")}).substr(6)), before + 100000);
}

TEST(Aof, unchanged_keys_follow_their_database) {
  EXPECT_EQ(after_preamble("swapdb 0 3; set a 7"), "0:a=7 3:a=1@5 3:b=2");
  EXPECT_EQ(after_preamble("move a 300; flushdb; select 300; copy a c db 1; del a"), "1:c=1@5");
  EXPECT_EQ(after_preamble("select 1; flushall; incr c"), "1:c=1");
  EXPECT_EQ(replay_of({aof_of("select 1; incr a"), "", aof_of("incr a")}), "0:a=1 1:a=1");
}

TEST(Aof, a_truncated_transaction_is_dropped_only_in_the_last_file) {
  const auto head = aof_of("set a 1") + "#TS:1\r\n", tail = aof_of("MULTI; incr a; incr b; EXEC");
  for (size_t size = 1; size < tail.size(); ++size) {
    EXPECT_EQ(replay_of({head + tail.substr(0, size)}), "0:a=1");
    EXPECT_NE(replay_of({head + tail.substr(0, size), head}).find("not the last file"), std::string::npos);
  }
  EXPECT_EQ(replay_of({head + tail}), "0:a=2 0:b=1");
  for (const char* damage : {"junk", "*0\r\n", "*-1\r\n", "*1\r\n$1\r\nab\r\n", "*1\r\n$9999999999\r\n"})
    EXPECT_TRUE(replay_of({head + damage + tail}).starts_with("f.aof: command at offset 34: ")) << damage;
}

TEST(Aof, a_value_that_cannot_be_computed_is_never_imported) {
  EXPECT_EQ(after_preamble("set a 3 newoption; incr a; bitop or c a b; rename a d"), "0:b=2 0:c=? 0:d=?");
  EXPECT_EQ(after_preamble("del a; JSON.SET j $ 1; arset r 0 x; del j; set r 1; lpush b x"), "0:b=2 0:r=1");
  EXPECT_EQ(after_preamble("bitconvert a; bless set b no-evict; phset p x f v; saddex s members 1 m"),
            "0:a=? 0:b=2 0:p=? 0:s=?");
  EXPECT_TRUE(replay_of({aof_of("renamed-flush")}).starts_with("f.aof: cannot replay 'renamed-flush' at offset 0"));
}

TEST(Aof, a_script_sees_undeclared_keys_of_its_database) {
  EXPECT_EQ(after_preamble("eval redis.call('incr','b') 0"), "0:a=1@5 0:b=3");
  for (const std::string script : {"redis.call('flushall')", "redis.call('select',0)redis.call('set','b',1)",
                                   "redis.call('select',1)redis.pcall('exists','b')"})
    EXPECT_TRUE(after_preamble("eval " + script + " 0").starts_with("f.aof: cannot replay 'eval'")) << script;
}

TEST(Aof, a_manifest_lists_the_base_first_and_omits_history) {
  EXPECT_EQ(rdb::parse_manifest("# note\nfile i seq 2 type i startoffset 9\nfile old seq 1 type h\r\n"
                                "TYPE b seq 1 file \"a \\x62\"\nfile j seq 3 type i")
                .value_or(Args()),
            (Args{"a b", "i", "j"}));
  for (const char* text : {"", "file a seq 1", "file ../a seq 1 type b", "file a seq 1 type b\nfile b seq 2 type b",
                           "file a seq 2 type i\nfile b seq 2 type i"})
    EXPECT_FALSE(rdb::parse_manifest(text)) << text;
}

}  // namespace
}  // namespace cantle::respgate::transfer
