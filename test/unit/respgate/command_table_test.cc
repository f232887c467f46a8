// Checks every row of the command table, and runs every write command once for its keyspace events.
#include <absl/strings/str_split.h>

#include <algorithm>

#include "cmd/respgate/changes/keyspace_events.h"
#include "cmd/respgate/txn/workspace.h"
#include "test/unit/respgate/harness.h"

namespace cantle::respgate {
namespace {

// Requests on the keys of RespCommandTable, with their events. Every write command needs at least one.
constexpr std::pair<const char*, const char*> kWriteExamples[] = {
    {"append str x", "append str"},
    {"bitfield str set u8 0 7", "setbit str"},
    {"bitop not new str", "set new"},
    {"bitop not str absent", "del str"},
    {"blmove list new left right 0", "rpush new, lpop list, del list"},
    {"blmpop 0 2 absent list right", "rpop list, del list"},
    {"blpop list 0", "lpop list, del list"},
    {"brpop list 0", "rpop list, del list"},
    {"brpoplpush list new 0", "lpush new, rpop list, del list"},
    {"bzmpop 0 1 zset max", "zpopmax zset, del zset"},
    {"bzpopmax zset 0", "zpopmax zset, del zset"},
    {"bzpopmin zset 0", "zpopmin zset, del zset"},
    {"copy str new", "copy_to new"},
    {"decr str", "incrby str"},
    {"decrby str 2", "incrby str"},
    {"del str absent list", "del str, del list"},
    {"delex list", "del list"},
    {"delex str ifeq 1", "del str"},
    {"delex str ifne 1", ""},
    {"delex str ifne 2", "del str"},
    {"delifeq str 1", "del str"},
    {"expire str 9", "expire str"},
    {"expireat str 1", "del str"},
    {"flushall", ""},
    {"flushdb", ""},
    {"geoadd new 1 1 a", "zadd new"},
    {"georadius geo 1 1 9 km store new", "georadiusstore new"},
    {"georadiusbymember geo a 9 km store new", "georadiusstore new"},
    {"geosearchstore new geo frommember a byradius 9 km", "geosearchstore new"},
    {"getdel str", "del str"},
    {"getex str ex 9", "expire str"},
    {"getex str persist", "persist str"},
    {"getset str x", "set str"},
    {"hdel hash a", "hdel hash, del hash"},
    {"hexpire hash 9 fields 1 a", "hexpire hash"},
    {"hexpireat hash 1 fields 1 a", "hexpired hash, del hash"},
    {"hgetdel hash fields 1 a", "hdel hash, del hash"},
    {"hgetex hash ex 9 fields 1 a", "hexpire hash"},
    {"hgetex timed persist fields 1 a", "hpersist timed"},
    {"hincrby hash a 1", "hincrby hash"},
    {"hincrbyfloat hash a 1", "hincrbyfloat hash"},
    {"hmset hash b 1", "hset hash"},
    {"hpersist timed fields 1 a", "hpersist timed"},
    {"hpexpire hash 9 fields 1 absent", ""},
    {"hpexpireat hash 9000000000000 fields 1 a", "hexpire hash"},
    {"hset hash b 1", "hset hash"},
    {"hsetex hash ex 9 fields 1 b 1", "hset hash, hexpire hash"},
    {"hsetnx hash b 1", "hset hash"},
    {"incr str", "incrby str"},
    {"incrby str 2", "incrby str"},
    {"incrbyfloat str 2", "incrbyfloat str"},
    {"increx new byfloat 0.5 ex 9 enx", "incrbyfloat new, expire new"},
    {"increx str ex 9 enx", "incrby str"},
    {"increx str persist", "incrby str, persist str"},
    {"increx str pxat 1", "del str"},
    {"increx str ubound 1 ex 9", ""},
    {"linsert list before a b", "linsert list"},
    {"lmove list new right left", "lpush new, rpop list, del list"},
    {"lmpop 1 list left", "lpop list, del list"},
    {"lpop list", "lpop list, del list"},
    {"lpush list b", "lpush list"},
    {"lpushx list b", "lpush list"},
    {"lrem list 0 a", "lrem list, del list"},
    {"lset list 0 b", "lset list"},
    {"ltrim list 1 0", "ltrim list, del list"},
    {"move str 1", "move_from str, move_to str"},
    {"mset a 1 b 2", "set a, set b"},
    {"msetex 2 a 1 b 2 ex 9", "set a, expire a, set b, expire b"},
    {"msetex 2 a 1 str 2 keepttl", "set a, set str"},
    {"msetex 2 a 1 str 2 nx", ""},
    {"msetnx a 1 b 2", "set a, set b"},
    {"persist str", "persist str"},
    {"pexpire str 9000", "expire str"},
    {"pexpireat str 9000000000000", "expire str"},
    {"pfadd new a", "pfadd new"},
    {"pfmerge new absent", "pfadd new"},
    {"psetex new 9000 x", "set new, expire new"},
    {"publish channel x", ""},
    {"rename str new", "rename_from str, rename_to new"},
    {"renamenx str new", "rename_from str, rename_to new"},
    {"restore new 0 DUMP", "restore new"},
    {"restore-asking new 0 DUMP", "restore new"},
    {"restorepart staged 0 PART", ""},
    {"restorepart staged 0 PART new 0", "restore new"},
    {"rpop list", "rpop list, del list"},
    {"rpoplpush list new", "lpush new, rpop list, del list"},
    {"rpush list b", "rpush list"},
    {"rpushx list b", "rpush list"},
    {"sadd set b", "sadd set"},
    {"sdiffstore set set set", "del set"},
    {"set new x", "set new"},
    {"set new x ex 9", "set new, expire new"},
    {"set new x ifne ex", "set new"},
    {"set str x ifne 1", ""},
    {"setbit str 0 1", "setbit str"},
    {"setex new 9 x", "set new, expire new"},
    {"setnx new x", "set new"},
    {"setrange str 1 x", "setrange str"},
    {"sinterstore new set", "sinterstore new"},
    {"smove set new a", "srem set, del set, sadd new"},
    {"sort list alpha store new", "sortstore new"},
    {"spop set", "spop set, del set"},
    {"spublish channel x", ""},
    {"srem set a", "srem set, del set"},
    {"sunionstore new set", "sunionstore new"},
    {"swapdb 0 0", ""},
    {"unlink str list", "del str, del list"},
    {"xack stream group 1-1", ""},
    {"xackdel stream group acked ids 1 1-1", "xdel stream"},
    {"xadd stream 2-1 a 1", "xadd stream"},
    {"xautoclaim stream group reader 0 0", ""},
    {"xclaim stream group reader 0 1-1", ""},
    {"xdel stream 1-1", "xdel stream"},
    {"xdelex stream acked ids 1 1-1", ""},
    {"xdelex stream delref ids 1 1-1", "xdel stream"},
    {"xgroup CREATE stream other 0", "xgroup-create stream"},
    {"xreadgroup group group reader streams stream 0", ""},
    {"xsetid stream 5-5", "xsetid stream"},
    {"xtrim stream maxlen 0", "xtrim stream"},
    {"zadd zset 2 incr", "zadd zset"},
    {"zadd zset incr 2 a", "zincr zset"},
    {"zdiffstore new 1 zset", "zdiffstore new"},
    {"zincrby zset 2 a", "zincr zset"},
    {"zinterstore new 1 zset", "zinterstore new"},
    {"zmpop 1 zset min", "zpopmin zset, del zset"},
    {"zpopmax zset", "zpopmax zset, del zset"},
    {"zpopmin zset", "zpopmin zset, del zset"},
    {"zrangestore new zset 0 -1", "zrangestore new"},
    {"zrem zset a", "zrem zset, del zset"},
    {"zremrangebylex zset - +", "zremrangebylex zset, del zset"},
    {"zremrangebyrank zset 0 -1", "zremrangebyrank zset, del zset"},
    {"zremrangebyscore zset 0 9", "zremrangebyscore zset, del zset"},
    {"zunionstore new 1 zset", "zunionstore new"},
};

class RespCommandTable : public RespHarness {
 protected:
  static Args words(const char* request) { return absl::StrSplit(request, ' '); }

  void create_keys() {
    store_.records.clear();
    for (const char* request : {"set str 1 ex 99", "rpush list a", "hset hash a 1", "hsetex timed ex 9 fields 1 a 1",
                                "sadd set a", "zadd zset 1 a", "geoadd geo 1 1 a", "xadd stream 1-1 a 1",
                                "xgroup create stream group 0", "xreadgroup group group reader streams stream >"})
      ASSERT_NE(run(words(request)).kind, Reply::Kind::error) << request;
  }

  std::string events_of(const Command& command, Args args) {
    create_keys();
    std::ranges::replace(args, std::string("DUMP"), run({"dump", "list"}).text);
    std::ranges::replace(args, std::string("PART"), run({"dumppart", "list"}).items.at(2).text);
    const auto classes = enabled_event_classes("EA");
    std::string record, events;
    const auto stopped = with_view([&](View& view) {
      view.event_classes = classes;
      const auto outcome = run_handler({command, args, view});
      EXPECT_TRUE(outcome) << outcome.error().text;
      record = view.workspace.records[message_key(0)];
    });
    EXPECT_EQ(stopped, "");
    for (const auto& message : decode_messages(record).value_or(std::vector<Message>()))
      if (key_of_event(message) && !message.shard)
        events += (events.empty() ? "" : ", ") + message.channel.substr(message.channel.find(':') + 1) + ' ' +
                  message.payload;
    return events;
  }
};

TEST_F(RespCommandTable, EveryRowIsCompleteAndConsistent) {
  for (const auto& command : all_commands()) {
    SCOPED_TRACE(command.name);
    EXPECT_EQ(find_command(command.name), &command);
    const bool writes = command.has(Command::write);
    const auto* kind = std::get_if<WriteKind>(&command.write_kind);
    EXPECT_EQ(command.events.form != Events::Form::undeclared, writes);
    if (!command.has(Command::script)) {
      EXPECT_EQ(kind == nullptr || *kind != WriteKind::undeclared, writes);
    }
    constexpr unsigned kOnlyWrites =
        Command::blind | Command::stores | Command::keeps_ttl | Command::overwrites | Command::deletes;
    EXPECT_TRUE(writes || (command.flags & kOnlyWrites) == 0);
    EXPECT_TRUE(command.blind_if == nullptr || command.has(Command::blind));
    EXPECT_TRUE(command.prerequisite == nullptr || std::holds_alternative<LocalHandler>(command.handler));
    // Prefetch reads these arguments.
    EXPECT_GE(std::abs(command.arity), command.has(Command::scored_member) ? 4 : command.has(Command::member) ? 3 : 1);
  }
}

TEST_F(RespCommandTable, EveryWriteCommandPublishesItsEvents) {
  for (const auto& command : all_commands()) {
    size_t examples = 0;
    for (const auto& [request, events] : kWriteExamples) {
      if (words(request)[0] != command.name) continue;
      SCOPED_TRACE(request);
      ++examples;
      EXPECT_EQ(events_of(command, words(request)), events);
    }
    EXPECT_EQ(examples > 0, command.has(Command::write)) << command.name;
  }
}

}  // namespace
}  // namespace cantle::respgate
