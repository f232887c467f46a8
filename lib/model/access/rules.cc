#include "lib/model/access/rules.h"

#include <unordered_map>

namespace cantle::model::access {
namespace {

std::unordered_map<std::string_view, Rule> make_rules() {
  std::unordered_map<std::string_view, Rule> rules;
  const auto add = [&](Rule rule, std::initializer_list<std::string_view> methods) {
    for (const auto method : methods) rules.emplace(method, rule);
  };
  // A server forwards a client's request under its own identity, after it has authorized the client.
  add({kReader | kServer}, {"get", "scan", "watch"});
  add({kWriter | kServer}, {"put", "delete", "batch", "cas", "append", "incr", "update", "touch"});
  add({kWriter | kServer}, {"put.ttl", "batch.ttl", "cas.ttl", "append.ttl", "incr.ttl"});
  add({kWriter | kServer}, {"txn", "txn.add"});  // checks and gets need only the reader role, on their own tables
  add({kServer}, {"txn.prepare", "txn.resolve", "txn.read", "txn.status"});
  add({kOperator}, {"txn.drain"});
  add({kOperator | kServer}, {"link.check"});
  add({kReader}, {"scan.keep"});
  add({kWriter}, {"batch.fenced"});
  // Their handlers check the tables.
  add({kAnyReader | kOperator}, {"mark", "job.report"});
  add({.roles = kOperator, .audited = true}, {"fence"});
  add({kServer}, {"mark.step", "table.size", "activity", "txn.full"});
  add({kReader | kOperator | kServer}, {"route", "hash", "md.get", "md.fetch", "md.find", "table.access"});
  add({kAnyReader | kOperator | kServer}, {"servers", "tables", "gateway.report"});

  add({kOperator | kServer}, {"status", "access.status", "partition.load", "sample", "storage.usage", "quorum.report",
                              "list", "wake", "md.outcome", "md.discover", "fence.list", "processes"});
  add({.roles = kOperator | kServer, .audited = true}, {"md.change", "repair.check"});
  add({.roles = kOperator, .audited = true},
      {"drain", "storage.purge", "storage.compact", "md.join", "md.leave", "hold", "release", "requeue"});
  add({.roles = kOperator, .audited = true}, {"md.restore"});
  add({kOperator}, {"trash.list"});
  add({kReader}, {"trash.read"});

  add({.roles = kServer, .audited = true}, {"drop"});
  add({kServer}, {"md.store", "md.abort", "map.changed", "mover.view", "repair.read"});
  add({kServer}, {"push.write", "push.read", "push.scan", "bulk.begin", "bulk.block", "bulk.end", "digest", "epochs",
                  "beacon", "health", "horizon.sync"});
  add({kServer}, {"pipe.open", "pipe.cut", "pipe.block", "pipe.commit", "pipe.ack", "quorum.beacon", "quorum.suspect",
                  "quorum.release", "quorum.outside", "quorum.snapshot", "quorum.blocks", "quorum.lend"});
  add({kServer}, {"push.reads", "pipe.batch", "pipe.part", "pipe.relay", "quorum.retain", "link.delay"});
  return rules;
}

}  // namespace

Rule rule_for(std::string_view method) {
  static const auto rules = make_rules();
  const auto found = rules.find(method);
  return found == rules.end() ? Rule{} : found->second;
}

bool allows_all_tables(const Principal& principal, Rule rule) { return allows(principal, rule, "*"); }

bool allows(const Principal& principal, Rule rule, std::string_view table) {
  const auto accepts = [&](unsigned role) { return (rule.roles & role) != 0; };
  return (accepts(kServer) && principal.is_server) || (accepts(kOperator) && principal.is_operator) ||
         (accepts(kAnyReader) && !principal.reads.empty()) || (accepts(kReader) && principal.reads.contains(table)) ||
         (accepts(kWriter) && principal.writes.contains(table));
}

std::string least_role(Rule rule) {
  if ((rule.roles & (kReader | kAnyReader)) != 0) return "reader";
  if ((rule.roles & kWriter) != 0) return "writer";
  return (rule.roles & kOperator) != 0 ? "operator" : "server";
}

}  // namespace cantle::model::access
