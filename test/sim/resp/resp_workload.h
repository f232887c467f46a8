// RespWorkload: generates Redis commands on collections of many pages, and checks their replies.
//
//   * A list, a hash, a sorted set and a stream are append-only logs, whose history must be strictly serializable.
//     They are also replaced by their copies. The hash and the sorted set are renamed, so scripts look for them.
//   * Another log has a key for each element. A script reads so many of them that it makes a trial run.
//   * Blocking moves pass a ring of jobs between two queues. No job may be lost, repeated or overtaken.
//   * Scratch keys are filled, trimmed, renamed, overwritten, deleted and expired, which leaves garbage.
//   * With field TTLs, the fields of the hash log have distant ones, and those of a scratch hash expire soon.
#pragma once

#include <absl/strings/str_split.h>

#include <algorithm>
#include <array>

#include "test/sim/resp/resp_gateway.h"
#include "test/support/redis_trees.h"
#include "test/support/serializable.h"

namespace cantle::sim {

class RespWorkload {
 public:
  struct Request {
    RedisPipeline commands{};
    std::optional<size_t> transaction{};  // in the history
    std::optional<size_t> moves_from{};   // a queue
    bool reads_queues = false, scratch = false;
  };
  struct Counts {
    size_t appends = 0, reads = 0, moves = 0, unknown = 0;
  };

  RespWorkload(QuorumWorld& world, base::Random& random, bool with_keys)
      : world_(world), random_(random), logs_(kLogs.begin(), kLogs.end()) {
    if (!with_keys) std::erase(logs_, "keys");
  }

  void use_field_ttls() { field_ttls_ = true; }
  Request fill(size_t log) { return transaction({}, {logs_[log]}, kElements); }
  size_t logs() const { return logs_.size(); }
  static Request fill_queue() { return {{push_jobs("queue0")}}; }
  Request read_logs() { return transaction(logs_, {}, 0); }
  static Request read_queues() {
    return {.commands = {{"MULTI"}, {"LRANGE", "queue1", "0", "-1"}, {"LRANGE", "queue0", "0", "-1"}, {"EXEC"}},
            .reads_queues = true};
  }

  Request draw() {
    const auto kind = random_.below(20);
    if (kind < 3) return transaction(some_logs(1), {}, 0);
    if (kind < 10) return transaction(some_logs(0), some_logs(1), random_.chance(0.1) ? 8 : 1);
    if (kind < 11) {
      const auto log = logs_[random_.below(logs_.size())];
      return {{script(log, "redis.call('COPY', k, 'copy') redis.call('RENAME', 'copy', k)")}};
    }
    if (kind < 12) return {{script(kLogs[1 + random_.below(2)], "redis.call('RENAME', k, other)")}};
    if (kind < 13) return read_queues();
    if (kind < 16) return change_scratch();
    const size_t from = random_.below(2);
    return {.commands = {{"BLMOVE", "queue" + std::to_string(from), "queue" + std::to_string(1 - from), "LEFT", "RIGHT",
                          "0.3"}},
            .moves_from = from};
  }

  // Returns whether the request succeeded.
  bool answered(const Request& request, const RedisReplies& replies) {
    const auto outcome = replies ? outcome_of(request, *replies) : linear::Outcome::unknown;
    const bool ok = outcome == linear::Outcome::ok, unknown = outcome == linear::Outcome::unknown;
    const auto text = replies.value_or("");
    counts_.unknown += unknown;
    if (request.transaction) end_transaction(history_[*request.transaction], outcome, text);
    if (request.moves_from) {
      counts_.moves += ok;
      moves_[*request.moves_from].certain += ok;
      moves_[*request.moves_from].possible += ok || unknown;
    }
    if (request.reads_queues && ok) check_ring(text);
    return ok;
  }

  // After the last read of the logs and queues.
  void verify() {
    if (const auto verdict = serializable::check(history_); verdict.anomaly != serializable::Anomaly::none)
      world_.violation(verdict.text);
    for (size_t back = first_job_; back <= moves_[1].possible; back += kElements)
      if (back >= moves_[1].certain && back + taken_ >= moves_[0].certain && back + taken_ <= moves_[0].possible)
        return;
    world_.violation("the queues disagree with the number of acknowledged moves");
  }

  const Counts& counts() const { return counts_; }

 private:
  using Command = std::vector<std::string>;
  using Logs = std::vector<std::string>;
  struct Moves {
    size_t certain = 0, possible = 0;
  };
  static constexpr std::array kLogs{"list", "hash", "zset", "keys", "stream"};
  static constexpr size_t kElements = 36, kElementBytes = 500;
  static_assert(kElements * kElementBytes > respgate::kFlatBytesMax);

  int64_t now() const { return world_.scheduler.now().since_boot.count(); }

  Logs some_logs(size_t least) {
    auto chosen = logs_;
    for (const size_t count = least + random_.below(2); chosen.size() > count;)
      chosen.erase(chosen.begin() + static_cast<ptrdiff_t>(random_.below(chosen.size())));
    return chosen;
  }

  static Command script(const std::string& log, const std::string& body, const std::string& argument = "") {
    return {
        "EVAL",
        "local k, other = KEYS[1], KEYS[1] .. '2' if redis.call('EXISTS', other) == 1 then k, other = other, k end " +
            body,
        "1", log, argument};
  }
  static Command read(const std::string& log) {
    if (log == "list") return {"LRANGE", log, "0", "-1"};
    if (log == "keys")
      return script(log,
                    "local all = {} for i = 1, redis.call('GET', k) or 0 do "
                    "all[i] = redis.call('GET', 'absent' .. i) or redis.call('GET', 'key' .. i) or '' end return all");
    if (log == "stream") return {"XRANGE", log, "-", "+"};
    return script(log, log == "hash" ? "return redis.call('HVALS', k)" : "return redis.call('ZRANGE', k, 0, -1)");
  }
  Command append(const std::string& log, uint64_t number) const {
    const auto element = test::numbered_element(number, log == "zset" || log == "keys" ? 20 : kElementBytes);
    if (log == "list") return {"RPUSH", log, element};
    if (log == "stream") return {"XADD", log, "*", "field", element};
    if (log == "keys") return script(log, "redis.call('SET', 'key' .. redis.call('INCR', k), ARGV[1])", element);
    if (log == "hash" && field_ttls_)
      return script(log, "redis.call('HSETEX', k, 'EX', 9000, 'FIELDS', 1, 10000 + redis.call('HLEN', k), ARGV[1])",
                    element);
    if (log == "hash") return script(log, "redis.call('HSET', k, 10000 + redis.call('HLEN', k), ARGV[1])", element);
    // Equal scores and a long common prefix make long separators, and so a deep tree.
    return script(log, "redis.call('ZADD', k, 0, ('.'):rep(480) .. 10000 + redis.call('ZCARD', k) .. ARGV[1])",
                  element);
  }
  static Command push_jobs(const std::string& key) {
    Command push{"RPUSH", key};
    for (size_t job = 0; job < kElements; ++job) push.push_back(test::numbered_element(job, kElementBytes));
    return push;
  }

  Request transaction(const Logs& reads, const Logs& appends, size_t count) {
    Request request{.transaction = history_.size()};
    auto& commands = request.commands;
    auto& entry = history_.emplace_back(serializable::Transaction{.begin = now(), .outcome = linear::Outcome::unknown});
    for (const auto& log : reads) {
      if (!commands.empty()) commands.push_back({"ECHO", "|"});
      commands.push_back(read(log));
      entry.reads.push_back({log});
    }
    for (const auto& log : appends)
      for (size_t i = 0; i < count; ++i) {
        commands.push_back(append(log, ++elements_));
        entry.appends.push_back({log, elements_});
      }
    if (commands.size() == 1) return request;
    commands.insert(commands.begin(), Command{"MULTI"});
    commands.push_back({"EXEC"});
    if (world_.striking() && random_.chance(0.2)) commands.insert(commands.begin(), Command{"WATCH", "list", "hash2"});
    return request;
  }

  Request add_timed_fields() {
    Command add{"HSETEX", "timed", "PX", std::to_string(1 + random_.below(600)), "FIELDS", "6"};
    for (int i = 0; i < 6; ++i)
      add.insert(add.end(), {std::to_string(random_.below(30)), std::string(kElementBytes, '.')});
    return {{add}};
  }

  Request change_scratch() {
    if (field_ttls_ && random_.chance(0.5)) return add_timed_fields();
    const auto key = "scratch" + std::to_string(random_.below(2));
    const std::vector<RedisPipeline> changes{{{"DEL", key}},
                                             {{"SET", key, "text"}},
                                             {{"PEXPIRE", key, std::to_string(1 + random_.below(300))}},
                                             {{"LTRIM", key, "1", "-25"}},
                                             {{"RENAME", key, "scratch2"}},
                                             {{"MOVE", key, "1"}},
                                             {{"SELECT", "1"}, {"FLUSHDB"}}};
    Request request{.commands = changes[random_.below(changes.size())], .scratch = true};
    if (random_.chance(0.5)) request.commands.insert(request.commands.begin(), push_jobs(key));
    request.commands.push_back({"LRANGE", key, "0", "-1"});
    return request;
  }

  linear::Outcome outcome_of(const Request& request, const std::string& replies) {
    auto outcome = linear::Outcome::ok;
    for (const auto piece : absl::StrSplit(replies, "\r\n")) {
      const std::string_view line(piece.data(), piece.size());
      if (line.starts_with("-OUTCOMEUNKNOWN")) return linear::Outcome::unknown;
      if (line == "*-1" || line.starts_with('-')) outcome = linear::Outcome::fail;
      if (line.starts_with('-') && !is_expected(request, line))
        world_.violation(request.commands.front().front() + " got " + std::string(line));
    }
    return outcome;
  }

  bool is_expected(const Request& request, std::string_view error) const {
    const auto has = [&](const char* text) { return error.contains(text); };
    if (has("-TRYAGAIN") || (world_.chaos().refuse_block && has("commit LSN is past the end of the log"))) return true;
    if (has("does not fit in a journal segment")) return true;  // simulated segments are small
    if (has("-EXECABORT")) return request.commands.front().front() == "WATCH";
    return request.scratch && (has("-WRONGTYPE") || has("no such key"));
  }

  void end_transaction(serializable::Transaction& entry, linear::Outcome outcome, const std::string& replies) {
    entry.outcome = outcome;
    entry.end = now();
    if (outcome != linear::Outcome::ok) return entry.reads.clear();
    const std::vector<std::string> lists = absl::StrSplit(replies, '|');
    for (size_t i = 0; i < entry.reads.size(); ++i) entry.reads[i].list = test::element_numbers(lists.at(i));
    counts_.reads += !entry.reads.empty();
    counts_.appends += !entry.appends.empty();
  }

  void check_ring(const std::string& replies) {
    const auto jobs = test::element_numbers(replies);
    const auto gap = std::ranges::adjacent_find(jobs, [](uint64_t a, uint64_t b) { return (a + 1) % kElements != b; });
    if (jobs.size() != kElements || gap != jobs.end()) return world_.violation("a job is lost, repeated or overtaken");
    first_job_ = jobs.front();
    taken_ = test::element_numbers(replies.substr(0, replies.rfind('*'))).size();
  }

  QuorumWorld& world_;
  base::Random& random_;
  Logs logs_;
  std::vector<serializable::Transaction> history_;
  uint64_t elements_ = 0;
  std::array<Moves, 2> moves_{};      // by source queue
  size_t first_job_ = 0, taken_ = 0;  // at the last read: the front of the ring, and the length of queue1
  Counts counts_;
  bool field_ttls_ = false;
};

}  // namespace cantle::sim
