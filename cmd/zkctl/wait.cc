// wait CONDITION...: until all of them hold.
//
//   table:NAME:exists | gone | available | settled | writable      op:ATTEMPT:done
//   node:ID:active | gone | ready | readwrite           md:ID:current
#include <absl/strings/str_join.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <utility>

#include "cmd/zkctl/hosts/can_stop.h"
#include "cmd/zkctl/hosts/writable.h"
#include "cmd/zkctl/verbs.h"
#include "cmd/zkctl/world.h"

#include "lib/common/base/printable.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/interrupt.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::zkctl {

using base::Code;
using base::fail;

namespace {

constexpr base::Duration kLookEvery = std::chrono::milliseconds(100);
constexpr base::Duration kAskAllServersEvery = std::chrono::milliseconds(500);

struct Condition {
  std::string kind, name, state;
};

base::Result<Condition> parse_condition(const std::string& word) {
  const auto first = word.find(':'), last = word.rfind(':');
  if (first == std::string::npos || first == last)
    return fail(Code::usage, "a condition must be KIND:NAME:STATE, not " + word);
  Condition c{word.substr(0, first), word.substr(first + 1, last - first - 1), word.substr(last + 1)};
  const std::map<std::string, std::vector<std::string>> known{
      {"table", {"exists", "gone", "available", "settled", "writable"}},
      {"node", {"active", "gone", "ready", "readwrite"}},
      {"op", {"done"}},
      {"md", {"current"}}};
  const auto it = known.find(c.kind);
  if (it == known.end()) return fail(Code::usage, "the condition kind must be table, node, op or md, not " + c.kind);
  if (std::find(it->second.begin(), it->second.end(), c.state) == it->second.end())
    return fail(Code::usage,
                "the state for " + c.kind + " must be one of: " + absl::StrJoin(it->second, ", ") + "; not " + c.state);
  if (c.kind == "op" && !model::parse_id<model::AttemptId>(c.name))
    return fail(Code::usage, "invalid operation ID: " + c.name);
  return c;
}

// Empty: it holds. Otherwise what is missing.
using Missing = base::Result<std::string>;

Missing table_missing(Tool& tool, const Condition& c) {
  const auto table = tool.table(c.name);
  if (!table && table.error().code != Code::no_such_table) return fail(table.error());
  const bool there = table && !table->config->dropped;
  if (c.state == "gone") return there ? "table " + c.name + " still exists" : "";
  if (!there) return "table " + c.name + " does not exist";
  if (c.state == "exists") return "";
  if (c.state == "writable") return why_not_writable(tool, c.name);
  TRY_ASSIGN(const auto world, world_of(tool, c.name, std::chrono::seconds(5)));
  for (const auto& p : world.map->partitions)
    for (const auto& a : p.assignments)
      if (a.state != model::AssignmentState::available)
        return a.server.name + " is " + std::string(name_of(a.state)) + " in region " + to_string(p.region);
  TRY_ASSIGN(const auto why, why_not_available(tool, *world.map));
  if (!why.empty() || c.state == "available") return why;
  for (const auto& op : operations_of(*world.map))
    return "a " + op.what + " of region " + to_string(op.region) + ": " + next_step(op, world);
  for (const auto& id : world.live) {
    const auto status = tool.status_of(id, c.name, std::chrono::seconds(2));
    if (!status) return id.name + ": " + status.error().text;
    for (const auto& t : status->tables)
      for (const auto& p : t.partitions)
        if (t.name == c.name && p.state != "serving")
          return id.name + " is " + p.state + " in region " + to_string(p.region);
  }
  return "";
}

Missing node_missing(Tool& tool, const Condition& c) {
  TRY_ASSIGN(const auto nodes, tool.nodes());
  const auto it = nodes.find(model::ServerId{c.name});
  const bool live = it != nodes.end() && it->second.live();
  if (c.state == "gone") return live ? c.name + " is registered" : "";
  if (!live) return c.name + " is not registered";
  if (c.state == "active") return "";
  if (c.state == "readwrite") return it->second.active->readonly ? c.name + " is read-only" : "";
  if (it->second.active->role == coord::Role::mdserver) {
    const auto answer = tool.ask({c.name}, kRpc.status, "", std::chrono::seconds(2));
    return answer ? "" : c.name + ": " + answer.error().text;
  }
  const auto status = tool.status_of({c.name}, "", std::chrono::seconds(2));
  if (!status) return c.name + ": " + status.error().text;
  return status->ready ? "" : c.name + " is catching up";
}

Missing op_missing(Tool& tool, const Condition& c) {
  TRY_ASSIGN(const auto list, all_operations(tool, std::chrono::seconds(5)));
  for (const auto& op : list) {
    if (to_string(op.attempt) != c.name) continue;
    TRY_ASSIGN(const auto world, world_of(tool, op.table, std::chrono::seconds(5)));
    return "a " + op.what + " in " + op.table + ", region " + to_string(op.region) + ": " + next_step(op, world);
  }
  return "";
}

Missing md_missing(Tool& tool, const Condition& c) {
  TRY_ASSIGN(auto* md, tool.md());
  const auto status = client::wait_for<model::MdStatusReply>(tool.loop(), std::chrono::seconds(3), [&](auto done) {
    md->status({c.name}, std::chrono::seconds(2), std::move(done));
  });
  if (!status) return c.name + ": " + status.error().text;
  for (const auto& t : status->tables)
    if (t.member && !t.dropped && !t.current) return c.name + " is behind in " + t.name + ", at " + to_string(t.txnseq);
  return "";
}

Missing missing(Tool& tool, const Condition& c) {
  if (c.kind == "table") return table_missing(tool, c);
  if (c.kind == "node") return node_missing(tool, c);
  if (c.kind == "op") return op_missing(tool, c);
  return md_missing(tool, c);
}

}  // namespace

base::Result<int> wait(Tool& tool, const WaitFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  if (flags.conditions.empty() && !flags.can_stop)
    return fail(Code::usage, "a condition is required: KIND:NAME:STATE or --can-stop HOST");
  std::vector<Condition> open;
  for (const auto& word : flags.conditions) {
    TRY_ASSIGN(auto condition, parse_condition(word));
    open.push_back(std::move(condition));
  }
  TRY(tool.cluster());
  const auto deadline = tool.loop().refresh_now() + timeout;
  std::string shown;
  PushBacklog backlog;
  for (;;) {
    std::string why;
    for (const auto& c : open) {
      const auto lacking = missing(tool, c);
      if (!lacking && lacking.error().code == Code::denied) return fail(lacking.error());
      why = lacking ? *lacking : to_string(lacking.error());  // a service that is away may come back
      if (!why.empty()) break;
    }
    if (why.empty() && flags.can_stop) {
      const auto needed = why_host_is_needed(tool, *flags.can_stop, backlog);
      if (!needed && (needed.error().code == Code::not_found || needed.error().code == Code::denied))
        return fail(needed.error());
      why = needed ? *needed : to_string(needed.error());
    }
    if (why.empty()) return daemon::kExitDone;
    if (tool.loop().refresh_now() >= deadline)
      return fail(Code::cancelled, "timed out after " + flags.timeout + ": " + why);
    daemon::set_interrupt_note("still waiting: " + why);
    if (std::exchange(shown, why) != why && (flags.progress || ::isatty(STDERR_FILENO) == 1))
      std::fprintf(stderr, "zkctl: waiting: %s\n", base::printable(why).c_str());
    tool.loop().run_for(flags.can_stop ? kAskAllServersEvery : kLookEvery, [] { return false; });
  }
}

}  // namespace cantle::zkctl
