// verify, hash: do all replicas hold the same, and is it what was loaded?
#include "cmd/partc/bulk/verify.h"

#include <cstdio>

#include "lib/control/partc/pages.h"
#include "cmd/partc/instant_scan.h"
#include "cmd/partc/points.h"
#include "cmd/partc/redis/verify_keys.h"
#include "cmd/partc/repair.h"
#include "cmd/partc/stream.h"
#include "cmd/partc/verbs.h"
#include "lib/common/base/bytes.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/key_mapping.h"

namespace cantle::partc {

using base::Code;
using Difference = client::Expected::Difference;

namespace {

struct Findings {
  uint64_t partitions = 0, disagreeing = 0, not_compared = 0;
  uint64_t records = 0, expected = 0, rejected = 0;
  uint64_t missing = 0, extra = 0, differing = 0, other_expiries = 0;
  uint64_t shown = 0, show = 20;
  std::optional<uint64_t> damaged_keys;  // if Redis keys were checked
  bool keys_unread = false, records_read = false;

  uint64_t all() const { return disagreeing + missing + extra + differing + other_expiries + damaged_keys.value_or(0); }
  bool incomplete() const { return not_compared > 0 || keys_unread; }
  void say(const std::string& text) {
    if (++shown <= show) warn(text);
  }
  const char* verdict() const { return all() > 0 ? "different" : incomplete() ? "incomplete" : "same"; }
  int exit() const {
    return all() > 0 ? daemon::kExitFindings : incomplete() ? daemon::kExitTemporary : daemon::kExitDone;
  }
};

constexpr base::Duration kSayAfter = std::chrono::seconds(3);

// What it waits for: over and over where progress is shown, else once when it has lasted a moment.
class Waiting {
 public:
  Waiting(Tool& tool, client::Client& client, const VerifyFlags& flags)
      : tool_(tool), client_(client), timeout_(flags.timeout), progress_(flags.progress), begun_(tool.loop().now()) {}

  void round(const std::vector<client::PartitionReplicas>& partitions) {
    const client::PartitionReplicas* first = nullptr;
    size_t open = 0;
    for (const auto& p : partitions) {
      if (p.agree()) continue;
      if (!first) first = &p;
      ++open;
    }
    if (!first) return;
    const auto missing = not_compared(*first, client_.servers());
    say("the replicas of " + std::to_string(open) + " of " + std::to_string(partitions.size()) +
        " partitions do not agree yet; region " + to_string(first->region) + ": " +
        (missing.empty() ? "they differ" : missing));
  }
  void silent(const std::vector<model::ServerId>& servers) {
    std::string text;
    for (const auto& server : servers) text += (text.empty() ? "" : ", ") + server.name;
    say("no response yet from " + text);
  }
  void end() { progress_.end(); }

 private:
  void say(const std::string& what) {
    const auto now = tool_.loop().now();
    if (progress_.due(now)) return progress_.show("verify: waiting: " + what);
    if (progress_.on() || said_ || now - begun_ < kSayAfter) return;
    said_ = true;
    std::fprintf(stderr, "partc: waiting, at most %s: %s\n", timeout_.c_str(), what.c_str());
  }

  Tool& tool_;
  client::Client& client_;
  const std::string timeout_;
  Progress progress_;
  const base::Instant begun_;
  bool said_ = false;
};

base::Status check_replicas(Tool& tool, client::Client& client, const VerifyFlags& flags, base::Duration limit,
                            Findings* findings) {
  Waiting waiting(tool, client, flags);
  client::ReplicaWait wait;
  wait.limit = limit;
  wait.waiting = [&](const auto& partitions) { waiting.round(partitions); };
  wait.silent = [&](const auto& servers) { waiting.silent(servers); };
  TRY_ASSIGN(const auto partitions, client::wait_for_replicas(client, flags.table, wait));
  waiting.end();
  findings->partitions = partitions.size();
  for (const auto& p : partitions) {
    findings->records += p.records();
    if (p.agree()) continue;
    if (p.differ()) {
      ++findings->disagreeing;
      findings->say("replicas differ: " + disagreement(p));
    } else {
      ++findings->not_compared;
      findings->say("not compared: partition " + to_string(p.region) + " " + to_string(p.interval) + ": " +
                    not_compared(p, client.servers()));
    }
  }
  return base::ok();
}

base::Status check_records(client::Client& client, const VerifyFlags& flags, base::Duration limit, Findings* findings) {
  const auto say = [&](const std::string& text) { findings->say(text); };
  TRY_ASSIGN(const auto totals,
             check_table(client, {flags.table, model::RepairMode::verify, limit, flags.progress, say}));
  findings->partitions = totals.partitions;
  findings->disagreeing = totals.differing;
  findings->not_compared = totals.not_compared;
  if (flags.deep) findings->records = totals.records;
  return base::ok();
}

// Equal hashes show that the replicas have caught up. Only reading the records shows that they are intact.
base::Status check_copies(Tool& tool, client::Client& client, const VerifyFlags& flags, base::Duration limit,
                          Findings* findings) {
  if (!flags.deep) TRY(check_replicas(tool, client, flags, limit, findings));
  if (flags.quick || findings->exit() != daemon::kExitDone) return base::ok();
  auto status = check_records(client, flags, limit, findings);
  if (!status && status.error().code == Code::denied)
    status.error().text += "; pass --quick to compare only the stored hashes";
  findings->records_read = true;
  return status;
}

void check_redis_keys(Tool& tool, const client::RedisTable& table, bool progress, Findings* findings) {
  const auto map = table.client.map_in_hand(table.name);
  if (!map || !client::has_redis_pages(*map)) return;
  const auto damaged = verify_redis_keys(table, map, progress);
  if (!damaged) {
    const auto code = damaged.error().code;
    // Comparing replicas needs no reader role, and works on a standby.
    findings->keys_unread = code != Code::denied && code != Code::read_only;
    return tool.report(code, "warning: the Redis keys were not checked: " + damaged.error().text);
  }
  findings->damaged_keys = damaged->size();
  for (const auto& key : *damaged) tool.report(Code::corrupt, key.text);
}

base::Status read_expected(const VerifyFlags& flags, client::Expected* expected, Findings* findings) {
  client::Rejected first;
  const auto reject = [&](client::Rejected&& r) {
    if (++findings->rejected == 1) first = std::move(r);
  };
  TRY(read_records(flags.against, flags, {.entry = [&](client::Entry&& e) { expected->add(e); }, .rejected = reject}));
  findings->expected = expected->size();
  if (findings->expected == 0 && findings->rejected > 0)
    return base::fail(Code::invalid,
                      flags.against + " has no valid record; line " + std::to_string(first.line) + ": " + first.why);
  return base::ok();
}

void count(const Difference& d, size_t dimensions, Findings* findings) {
  const std::string key = KeyColumns{dimensions}.describe(d.key);
  const std::string line = " (line " + std::to_string(d.line) + ")";
  switch (d.kind) {
    case Difference::Kind::missing: ++findings->missing; return findings->say("missing: " + key + line);
    case Difference::Kind::extra: ++findings->extra; return findings->say("not in the input: " + key);
    case Difference::Kind::value: ++findings->differing; return findings->say("different value: " + key + line);
    case Difference::Kind::expiry: ++findings->other_expiries; return findings->say("different expiry: " + key + line);
  }
}

base::Status check_values(client::Client& client, const VerifyFlags& flags, base::Duration timeout,
                          Findings* findings) {
  client::Expected expected;
  TRY(read_expected(flags, &expected, findings));
  model::ScanRequest request;
  request.table = flags.table;
  // The replicas have been compared; but of a quorum table any one may fall behind again.
  const auto map = client.map_in_hand(flags.table);
  const bool quorum = map && map->replication == model::Replication::quorum;
  request.level = quorum ? model::Level::linearizable : model::Level::one;
  uint64_t records = 0;
  const auto each = [&](const model::ScanRecord& r) -> base::Result<bool> {
    ++records;
    if (const auto difference = expected.check(r.key, r.value, r.expires_ms.value_or(0)))
      count(*difference, flags.dimensions, findings);
    return true;
  };
  TRY(client::walk(InstantScan(client, timeout).pages(), request, 0, each));
  for (const auto& difference : expected.missing(client.loop().wall_ms()))
    count(difference, flags.dimensions, findings);
  findings->records = records;
  return base::ok();
}

}  // namespace

base::Result<int> verify(Tool& tool, const VerifyFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(auto* c, tool.client({.deadline = timeout}));
  Findings findings;
  findings.show = flags.show_differences;
  TRY(check_copies(tool, *c, flags, timeout, &findings));
  if (!flags.against.empty()) {
    auto input = flags;
    TRY(prepare_input(tool, flags, &input));
    input.exports_are_permanent = true;
    input.allow_unknown_ttls = true;
    TRY(check_values(*c, input, timeout, &findings));
  }
  if (findings.records_read) check_redis_keys(tool, {*c, flags.table, timeout}, flags.progress, &findings);
  if (findings.shown > findings.show)
    std::fprintf(stderr, "partc: … and %llu more\n", static_cast<unsigned long long>(findings.shown - findings.show));
  std::vector<std::pair<std::string, daemon::Cell>> members = {{"table", flags.table},
                                                               {"partitions", findings.partitions},
                                                               {"partitions_differing", findings.disagreeing},
                                                               {"partitions_not_compared", findings.not_compared},
                                                               {"records", findings.records}};
  if (!flags.against.empty()) {
    members.insert(members.end(), {{"records_expected", findings.expected},
                                   {"input_rejected", findings.rejected},
                                   {"missing", findings.missing},
                                   {"not_in_input", findings.extra},
                                   {"other_values", findings.differing},
                                   {"other_expiries", findings.other_expiries}});
  }
  if (findings.damaged_keys) members.emplace_back("damaged_keys", *findings.damaged_keys);
  members.emplace_back("verdict", findings.verdict());
  daemon::print_object(tool.flags().format, members);
  return findings.exit();
}

base::Result<int> hash(Tool& tool, const CommonFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(auto* c, tool.client({.deadline = timeout}));
  TRY_ASSIGN(const auto partitions, client::compare_replicas(*c, flags.table, timeout));
  daemon::Printer out(tool.flags().format,
                      {"region", "partition", "server", "records", "tombstones", "bytes", "hash", "serving", "error"});
  const auto map = c->map_in_hand(flags.table);
  const auto& mapping = map ? model::key_mapping(*map) : model::identity_mapping();
  bool answered = false;
  for (const auto& p : partitions)
    for (const auto& r : p.replicas) {
      if (!r.held) {
        out.row({p.region.value, mapping.describe(p.interval), r.assignment.server.name, daemon::Missing{},
                 daemon::Missing{}, daemon::Missing{}, daemon::Missing{}, false, to_string(r.held.error())});
        continue;
      }
      answered = true;
      out.row({p.region.value, mapping.describe(p.interval), r.assignment.server.name, r.held->records,
               r.held->tombstones, r.held->bytes, base::to_hex(r.held->hash), r.held->serving, daemon::Missing{}});
    }
  if (!answered) return base::fail(Code::unavailable, "no server responded; check partc status");
  return daemon::kExitDone;
}

}  // namespace cantle::partc
