#include "cmd/partc/repair.h"

#include "cmd/partc/stream.h"
#include "lib/client/await.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/output.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"
#include "lib/control/copy/redis_table.h"

namespace cantle::partc {
namespace {

using base::Code;
using Reply = model::RepairCheckReply;

constexpr base::Duration kRetryPause = std::chrono::milliseconds(100);
constexpr base::Duration kPageTimeout = std::chrono::seconds(15);  // longer than the waits of one check

// Walks the table by key, so that it can continue across splits, merges and moves.
class TableCheck {
 public:
  TableCheck(client::Client& client, const CheckOptions& options)
      : client_(client), loop_(client.loop()), options_(options), progress_(options.progress) {}

  base::Result<CheckTotals> run() {
    for (std::string from;;) {
      TRY_ASSIGN(const auto map, client::await<client::MapPtr>(loop_, options_.timeout + kSlack, [&](auto done) {
                   client_.with_map(options_.table, {}, std::move(done));
                 }));
      const auto* partition = map->find(from);
      if (partition == nullptr) return base::fail(Code::no_such_table, "no table '" + options_.table + "'");
      const bool checked = check_partition(*partition, from);
      if (denied_) {
        progress_.end();
        return base::fail(*denied_);
      }
      if (!checked) continue;
      from = partition->interval.end;
      if (from.empty()) break;
    }
    progress_.end();
    return totals_;
  }

 private:
  // False: the partition has changed, and must be looked up again.
  bool check_partition(const model::Partition& partition, const std::string& from) {
    uint64_t records = 0, bytes = 0, wrong = 0;
    bool skipped = false;
    for (const auto& a : partition.assignments) {
      if (!model::answers_reads(a.state) || model::given_up(partition, a.id)) continue;
      const auto sum = check_replica(partition, a.server, from);
      if (denied_ || (!sum.skipped.empty() && changed(partition))) return false;
      if (!sum.skipped.empty()) report(partition, a.server, "not compared: " + sum.skipped);
      skipped = skipped || !sum.skipped.empty();
      records = std::max(records, sum.records);
      bytes = std::max(bytes, sum.bytes);
      wrong += sum.damaged + sum.diverged;
      totals_.damaged += sum.damaged;
      totals_.diverged += sum.diverged;
    }
    totals_.partitions++;
    totals_.records += records;
    totals_.bytes += bytes;
    if (wrong > 0 || skipped) (wrong > 0 ? totals_.differing : totals_.not_compared)++;
    return true;
  }

  Reply check_replica(const model::Partition& partition, const model::ServerId& server, std::string from) {
    Reply sum;
    do {
      const auto page = check_page(partition, server, from);
      sum.records += page.records;
      sum.bytes += page.bytes;
      sum.damaged += page.damaged;
      sum.diverged += page.diverged;
      if (!page.skipped.empty()) sum.skipped = page.skipped;
      if (!page.problem.empty()) report(partition, server, page.problem);
      if (progress_.due(loop_.now()))
        progress_.show("partition " + to_string(partition.region) + " on " + server.name + ": " +
                       std::to_string(sum.records) + " records checked");
      from = page.resume;
    } while (!from.empty());
    return sum;
  }

  // After one page has timed out the result is incomplete anyway, so later pages are not retried.
  Reply check_page(const model::Partition& partition, const model::ServerId& server, const std::string& from) {
    const auto deadline = loop_.refresh_now() + options_.timeout;
    for (;;) {
      auto page = ask(server, {partition.id, from, options_.mode});
      totals_.sent += page.sent;
      totals_.repaired += page.repaired;
      totals_.lost += page.lost;
      if (page.skipped.empty() || denied_ || changed(partition)) return page;
      timed_out_ = timed_out_ || loop_.refresh_now() >= deadline;
      if (timed_out_) return page;
      client_.servers().refresh([] {});
      if (const auto map = client_.map_in_hand(options_.table))
        client_.with_map(options_.table, {map->txnseq.value + 1}, [](const auto&) {});
      loop_.run_for(kRetryPause, [] { return false; });
    }
  }

  Reply ask(const model::ServerId& server, const model::RepairCheck& request) {
    const auto reply = client::await<Reply>(loop_, kPageTimeout + kSlack, [&](auto done) {
      rpc::call(client_, server, kRpc.repair_check, request, kPageTimeout, done);
    });
    if (reply) return *reply;
    if (reply.error().code == Code::denied) denied_ = reply.error();
    Reply none;
    none.skipped = to_string(reply.error());
    return none;
  }

  bool changed(const model::Partition& partition) const {
    const auto map = client_.map_in_hand(options_.table);
    const auto* current = map ? map->find(partition.id) : nullptr;
    return current == nullptr || current->assignments != partition.assignments;
  }

  void report(const model::Partition& partition, const model::ServerId& server, const std::string& text) {
    progress_.end();
    options_.report("partition " + to_string(partition.region) + " on " + server.name + ": " + text);
  }

  client::Client& client_;
  io::Loop& loop_;
  const CheckOptions& options_;
  Progress progress_;
  CheckTotals totals_;
  bool timed_out_ = false;
  std::optional<base::Error> denied_;  // retrying cannot help
};

}  // namespace

base::Result<CheckTotals> check_table(client::Client& client, const CheckOptions& options) {
  return TableCheck(client, options).run();
}

base::Result<int> repair(Tool& tool, const RepairFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(auto* c, tool.client({.deadline = timeout}));
  const auto mode = flags.accept_loss ? model::RepairMode::accept_loss : model::RepairMode::repair;
  TRY_ASSIGN(const auto t, check_table(*c, {flags.table, mode, timeout, flags.progress, warn}));
  if (const auto map = c->map_in_hand(flags.table); t.lost > 0 && map && client::has_redis_pages(*map))
    warn(client::RedisTable{*c, flags.table, timeout}.mark_unchecked());
  const char* verdict = t.differing > 0 ? "different" : t.not_compared > 0 ? "incomplete" : "same";
  daemon::print_object(tool.flags().format, {{"table", flags.table},
                                             {"partitions", t.partitions},
                                             {"partitions_not_compared", t.not_compared},
                                             {"records", t.records},
                                             {"bytes", t.bytes},
                                             {"bytes_sent", t.sent},
                                             {"repaired", t.repaired},
                                             {"discarded", t.lost},
                                             {"damaged", t.damaged},
                                             {"diverged", t.diverged},
                                             {"verdict", verdict}});
  return t.differing > 0 ? daemon::kExitFindings : t.not_compared > 0 ? daemon::kExitTemporary : daemon::kExitDone;
}

}  // namespace cantle::partc
