// The command table. Dispatch, COMMAND, scripts and the check of the manual all use it.
//
// Each family of commands defines its rows next to its handlers. A row holds all that the gateway needs to know about
// the command. A write command must also give its WriteKind and its Events; command_table_test.cc checks that.
#pragma once

#include <absl/container/inlined_vector.h>

#include <functional>
#include <memory>
#include <span>
#include <variant>

#include "cmd/respgate/changes/event_list.h"
#include "cmd/respgate/data/view.h"
#include "cmd/respgate/protocol/parser.h"
#include "cmd/respgate/protocol/reply.h"

namespace cantle::respgate {

struct Caller;
struct Command;

using Outcome = base::Result<Reply>;  // an error's text is the whole error reply, such as "ERR syntax error"
using Respond = std::function<void(Outcome)>;

struct Call {
  const Command& command;
  const Args& args;
  View& view;
  bool resp3 = false;

  const std::string& key() const { return args[1]; }
};

// Reads and writes the view and has no other effect, because it may run several times.
using DataHandler = Outcome (*)(const Call&);
// Uses only the state of the connection and the gateway. Runs once.
using LocalHandler = Outcome (*)(Caller&, const Args&);
// Sends its own requests, after the connection's earlier commands have finished. Not allowed in MULTI.
using AsyncHandler = void (*)(const std::shared_ptr<Caller>&, const Args&, const Respond&);
// Runs before a LocalHandler; see server/prerequisites.h.
using Prerequisite = void (*)(const std::shared_ptr<Caller>&, const std::function<void()>& done);

struct Command {
  enum Flag : uint32_t {
    read = 1,
    write = 2,
    script = 4,      // runs a script
    no_auth = 8,     // allowed before authentication
    unqueued = 16,   // runs at once in MULTI
    blocking = 32,   // may call View::block()
    blind = 64,      // does not read its keys, so they are not prefetched
    stores = 128,    // likewise, but only its first key
    metadata = 256,  // needs only the type and expiry time of its keys
    keyspace = 512,  // scans the table
    pubsub = 2048,
    internal = 4096,             // the gateway's own work on shared records
    keeps_ttl = 1U << 13,        // neither reads nor sets its key's TTL, so its commit need not check it
    member = 1U << 14,           // its second argument is a member of its key, whose page is prefetched
    scored_member = 1U << 15,    // likewise, but its last two arguments are a score and a member
    overwrites = 1U << 16,       // a replay can run it without the old values of its keys
    deletes = 1U << 17,          // only deletes whole keys, which still works on a full disk
    hidden_keys = 1U << 18,      // may use keys that it does not declare
    when_subscribed = 1U << 19,  // allowed on a RESP2 connection that has subscriptions
    per_node = 1U << 20,         // Cluster clients send it to every node; `keyspace` implies this
  };
  struct Keys {
    int first = 0, last = 0, step = 0;                   // a negative `last` counts from the end
    int count_at = 0;                                    // the argument that says how many further keys follow it
    std::vector<size_t> (*find)(const Args&) = nullptr;  // further positions; the arguments may be invalid
  };

  std::string_view name;
  int arity = 0;  // including the name; negative: at least that many
  unsigned flags = 0;
  Keys keys{};
  std::variant<std::monostate, DataHandler, LocalHandler, AsyncHandler> handler{};
  // The function is called after the handler has written.
  std::variant<WriteKind, WriteKind (*)(const Call&)> write_kind = WriteKind::undeclared;
  Events events{};
  bool (*blind_if)(const Args&) = nullptr;                             // limits `blind` to some arguments
  Prerequisite (*prerequisite)(const Caller&, const Args&) = nullptr;  // may return null

  using Positions = absl::InlinedVector<size_t, 4>;
  Positions key_positions(const Args& args) const;
  bool has(Flag flag) const { return (flags & flag) != 0; }
  bool uses_data() const { return (flags & (read | write | script)) != 0 || name == "watch"; }
  bool accepts(size_t count) const {
    return arity < 0 ? std::cmp_greater_equal(count, -arity) : std::cmp_equal(count, arity);
  }
};

constexpr Command::Keys kNoKeys{}, kOneKey{1, 1, 1}, kTwoKeys{1, 2, 1}, kAllKeys{1, -1, 1};
constexpr unsigned kRead = Command::read, kWrite = Command::write;

const Command* find_command(std::string_view name);  // in any case; null if unknown
std::span<const Command> all_commands();
// Prefetches the command's keys and runs its DataHandler. Throws RunStopped.
Outcome run_handler(const Call& call);

base::Result<uint8_t> database_arg(std::string_view arg);
// A client that ignores an error from SELECT must not continue in the previous database. Until a SELECT succeeds,
// commands that use data get this error.
std::unexpected<base::Error> no_database_error();

using Commands = std::vector<Command>;
Commands string_commands();
Commands key_commands();
Commands hash_commands();
Commands field_ttl_commands();
Commands list_commands();
Commands set_commands();
Commands sorted_set_commands();
Commands sorted_range_commands();
Commands combining_commands();
Commands sampling_commands();
Commands script_commands();
Commands connection_commands();
Commands transaction_commands();
Commands server_commands();
Commands keyspace_commands();
Commands bit_commands();
Commands lcs_commands();
Commands sort_commands();
Commands stream_commands();
Commands stream_group_commands();
Commands stream_info_commands();
Commands geo_commands();
Commands hyperloglog_commands();
Commands dump_commands();
Commands function_commands();
Commands pubsub_commands();
Commands client_commands();
Commands info_commands();
Commands introspection_commands();
Commands sentinel_commands();
Commands cluster_commands();

}  // namespace cantle::respgate
