// The verbs of partc: each takes its flags, prints its answer on stdout and returns the exit status.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cmd/partc/arguments.h"
#include "cmd/partc/input.h"
#include "lib/control/partc/tool.h"

namespace cantle::partc {

// --- records.cc
struct GetFlags : CommonFlags, KeyListFlags {
  bool raw = false;    // print only the value, in any format and on a terminal
  std::string direct;  // a data directory of this host
  bool index_only = false;
};
base::Result<int> get(Tool& tool, const GetFlags& flags);

struct PutFlags : CommonFlags, ValueFlags {
  std::string key;
  bool keep_ttl = false, must_exist = false;
};
base::Result<int> put(Tool& tool, const PutFlags& flags);

struct DeleteFlags : CommonFlags, KeyListFlags {
  std::optional<std::string> prefix{}, begin{}, end{}, box{};
  bool must_exist = false, dry_run = false, progress = false;
};
base::Result<int> remove(Tool& tool, const DeleteFlags& flags);

struct BatchFlags : CommonFlags, InputFlags {
  std::string file = "-";
  bool per_partition = false;
};
base::Result<int> batch(Tool& tool, const BatchFlags& flags);

// --- update.cc: quorum tables only
struct CasFlags : CommonFlags, ValueFlags {
  std::string key;
  std::optional<std::string> expect_value{}, expect_version{};
  bool expect_absent = false, remove = false, keep_ttl = false;
};
base::Result<int> cas(Tool& tool, const CasFlags& flags);
base::Result<int> touch(Tool& tool, const CasFlags& flags);
base::Result<int> put_existing(Tool& tool, const PutFlags& flags);  // put --must-exist

struct AppendFlags : CommonFlags, ValueFlags {
  std::string key;
};
base::Result<int> append(Tool& tool, const AppendFlags& flags);

struct IncrFlags : CommonFlags {
  std::string key;
  int64_t by = 1;
};
base::Result<int> incr(Tool& tool, const IncrFlags& flags);

// --- scan.cc
struct ScanFlags : CommonFlags {
  std::string begin, end, prefix, after, direct;
  bool reverse = false, keys_only = false, consistent = false, index_only = false;
  uint64_t limit = 0;
  std::optional<std::string> box{};
  bool stats = false, progress = false;
};
base::Result<int> scan(Tool& tool, const ScanFlags& flags);
base::Result<int> count_records(Tool& tool, const ScanFlags& flags);
base::Result<int> remove_range(Tool& tool, const DeleteFlags& flags);

struct DumpFlags : ScanFlags {
  std::string file = "-", format = "jsonl";
};
base::Result<int> dump(Tool& tool, const DumpFlags& flags);

// --- load.cc
struct LoadFlags : CommonFlags, InputFlags {
  std::string file = "-", gap_log, existing = "overwrite";
  double rate = 0;
  uint64_t window = 2048, batch = 64;
  uint64_t show_rejected = 20;
  bool progress = false, keep_going = false;
};
base::Result<int> load(Tool& tool, const LoadFlags& flags);

// --- verify.cc
struct VerifyFlags : CommonFlags, InputFlags {
  std::string against;
  uint64_t show_differences = 20;
  bool progress = false;
  bool deep = false, quick = false;  // only the records; only the stored hashes
};
base::Result<int> verify(Tool& tool, const VerifyFlags& flags);
base::Result<int> hash(Tool& tool, const CommonFlags& flags);

// --- cluster.cc
struct RouteFlags : CommonFlags {
  std::string key;
};
base::Result<int> route(Tool& tool, const RouteFlags& flags);

base::Result<int> tables(Tool& tool, const CommonFlags& flags);

struct StatusFlags : CommonFlags {
  std::string at, server, wait = "0s";
  bool ready = false;
};
base::Result<int> status(Tool& tool, const StatusFlags& flags);

// --- bench.cc
struct BenchFlags : CommonFlags {
  std::string workload;
  uint64_t connections = 1, in_flight = 1, records = 100000, count = 0;
  uint64_t key_size = 16, value_size = 100, seed = 1;
  double read_share = 0.5, rate = 0;
  std::string duration = "10s", direct, history, gap_log;
  bool keep_going = false;
  std::string value_fill = "constant";
};
base::Result<int> bench(Tool& tool, const BenchFlags& flags);

}  // namespace cantle::partc
