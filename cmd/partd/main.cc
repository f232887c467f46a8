// partd: holds partition replicas. Flags here; `run` is service.h, the verbs on a data directory are offline.h.
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>

#include "cmd/partd/admission/memory_use.h"
#include "cmd/partd/monitoring/monitor.h"
#include "cmd/partd/offline.h"
#include "cmd/partd/requests/zkctl_runner.h"
#include "cmd/partd/service.h"
#include "lib/common/base/log.h"
#include "lib/common/base/ownership.h"
#include "lib/common/daemon/access/access_control.h"
#include "lib/common/daemon/await_addresses.h"
#include "lib/common/daemon/cli/escaped_keys.h"
#include "lib/common/daemon/program.h"
#include "lib/common/daemon/supervisor.h"
#include "lib/store/disk/lane_monitor.h"
#include "lib/store/index/lmdb/prefetcher.h"

namespace {

using namespace cantle;

constexpr uint32_t kMemoryMibMax = 1 << 24;

// The state of hundreds of replicas spans more pages than the TLB holds. tcmalloc serves later allocations from the
// freed block, which takes no memory until it is used.
void put_heap_in_huge_pages(uint64_t budget) {
  constexpr size_t kHugePage = size_t{2} << 20, kHeapBytes = size_t{64} << 20;
  if (budget != 0 && budget < 8 * kHeapBytes) return;  // the kernel would refill the parts that are released
  void* heap = std::aligned_alloc(kHugePage, kHeapBytes);
  if (heap != nullptr) ::madvise(heap, kHeapBytes, MADV_HUGEPAGE);
  std::free(heap);
}

// `flag` is "auto" or a valid number.
void set_memory_budget(partd::Config& config, const std::string& flag, bool has_overlay_flag) {
  using proto::admission::kMemoryMibMin;
  auto memory_mib = static_cast<uint32_t>(std::strtoul(flag.c_str(), nullptr, 0));
  if (const uint64_t limit = flag == "auto" ? store::cgroup_memory_limit() : 0; limit != 0)
    memory_mib = static_cast<uint32_t>(std::clamp<uint64_t>(limit >> 20, kMemoryMibMin, kMemoryMibMax));
  if (memory_mib == 0) return;
  config.memory = proto::admission::plan_memory(memory_mib);
  if (has_overlay_flag) config.memory.memtable = UINT64_MAX;
  config.memory_used = [budget = config.memory.budget] { return partd::trim_and_measure_memory(budget); };
}

base::Status check(partd::Config& config, const daemon::GlobalFlags& flags) {
  TRY_ASSIGN(config.token, daemon::prepare_server(flags, config.own));
  config.coord = flags.coord;
  config.cluster = flags.cluster;
  if (!config.pusher.empty() && !io::parse_address(config.pusher)) {
    config.pusher = "unix:" + config.pusher;  // a relative path, as with --socket
    if (const auto address = io::parse_address(config.pusher); !address)
      return base::fail(base::Code::usage, "--pusher: " + address.error().text);
  }
  if (::mkdir(config.own.data_dir.c_str(), 0750) != 0 && errno != EEXIST)
    return base::fail(base::errno_error("data directory " + config.own.data_dir, errno));
  return base::ok();
}

base::Result<int> serve(const daemon::GlobalFlags& flags, partd::Config& config, const metrics::Flags& monitoring) {
  TRY(check(config, flags));
  TRY(daemon::load_access(flags, config.own));
  daemon::await_addresses(config.own.listen, monitoring.listen);
  put_heap_in_huge_pages(config.memory.budget);
  config.zkctl_command = [&flags] { return partd::zkctl_command(flags); };
  io::Loop loop;
  partd::Service service(loop, config);
  TRY(service.open());
  partd::Monitor monitor(loop, service);
  TRY(monitor.start(monitoring));
  const auto apply = [&]() -> base::Status {
    monitor.set_slow_ms(monitoring.slow_request_ms);
    return service.set_placement(config.rack, config.weight);
  };
  const auto reload = [&] {
    return daemon::reload_server(flags, config.own, {"rack", "weight", "slow-request-ms"}, apply);
  };
  store::LaneMonitor threads{{store::Lane::journal, "journal"}, {store::Lane::apply, "index"}};
  daemon::Supervisor life(loop, {.name = "partd " + config.own.id,
                                 .drain = [&](auto done) { service.drain(std::move(done)); },
                                 .reload = reload,
                                 .status = [&] { return service.status_line(); },
                                 .healthy = [&] { return service.healthy() && threads.check(service.executor()); },
                                 .drain_limit = std::chrono::seconds(config.own.drain_seconds)});
  service.start([&] { life.ready(); }, [&](base::Error error) { life.fail(std::move(error)); });
  TRY(life.run());
  return daemon::kExitDone;
}

using OfflineCommand = base::Result<int> (*)(const partd::Offline&);

base::Result<int> run_offline(OfflineCommand command, const daemon::GlobalFlags& flags, const partd::Config& config,
                              partd::Offline offline) {
  if (config.own.data_dir.empty()) return base::fail(base::Code::usage, "--data-dir is required");
  offline.data_dir = config.own.data_dir;
  offline.index_dir = config.index_dir;
  offline.index_map_bytes = uint64_t{config.index_map_mib} << 20;
  offline.format = flags.format;
  TRY(partd::resolve_partition(offline));
  return command(offline);
}

void add_run_flags(cli::App& app, partd::Config& config) {
  app.add_option("--rack", config.rack, "Rack name; replicas of a partition are placed in different racks");
  app.add_option("--weight", config.weight, "Share of the data relative to other servers")
      ->check(cli::Range(1, 100000))
      ->capture_default_str();
  app.add_option("--overlay-mib", config.overlay_mib, "Memtable size: memory for records not yet in the index")
      ->check(cli::Range(1, 65536))
      ->capture_default_str();
  app.add_option("--retention-hours", config.retention_hours, "How long to keep the journal for lagging replicas")
      ->check(cli::Range(0, 8760))
      ->capture_default_str();
  app.add_option("--retention-mib", config.retention_mib,
                 "Journal size to keep for lagging replicas; 0: 10% of the disk, up to 64 GiB")
      ->capture_default_str();
  app.add_option("--index-dir", config.index_dir, "Index directory; default: DATA-DIR/index");
  app.add_option("--index-map-mib", config.index_map_mib, "Maximum size of the index; default: the size of its disk")
      ->check(cli::Range(16, 1 << 25));
  app.add_option("--cache-mib", config.cache_mib,
                 "Largest index to preload into the page cache; 0: half of the memory budget or the available memory")
      ->check(cli::Range(0, 1 << 24))
      ->capture_default_str();
  app.add_option("--runs-from-mib", config.runs_from_mib,
                 "Index size from which scattered writes go to sorted runs; 0: all writes do")
      ->check(cli::Range(0, 1 << 24))
      ->capture_default_str();
  app.add_option("--trash-hours", config.trash_hours, "How long to keep dropped replicas and truncated log blocks")
      ->check(cli::Range(0, 8760))
      ->capture_default_str();
  app.add_option("--pusher", config.pusher, "Unix socket of this server's replpush, for wake-up notifications");
  app.add_option("--read-threads", config.read_threads, "Number of threads for disk reads")
      ->check(cli::Range(1, 64))
      ->capture_default_str();
  app.add_option("--scrub-rate-kib", config.scrub.rate_kib,
                 "KiB per second that the scrubber checks; 0: off; default: one pass a week, at least 1024")
      ->each([&config](const std::string&) { config.scrub.follows_size = false; });
  app.add_option("--scrub-interval-seconds", config.scrub.interval_s, "Pause between passes of the scrubber")
      ->check(cli::Range(1, 31536000))
      ->capture_default_str();
  daemon::add_session_flag(app, config.session_ms);
}

void describe(cli::App& app) {
  daemon::set_common_uses(
      app, {{"Run a partition server",
             "partd run --id p1 --data-dir /var/lib/cantle/p1 --coord zk://z1:2181,z2:2181,z3:2181"},
            {"Show the settings, and where each comes from", "partd config"},
            {"Check a data directory for damage", "partd verify --data-dir /var/lib/cantle/p1"}});
  daemon::group_options(app, "Storage options",
                        "--index-dir --index-map-mib --retention-hours --retention-mib --trash-hours");
  daemon::group_options(app, "Tuning options",
                        "--overlay-mib --cache-mib --runs-from-mib --read-threads --scrub-rate-kib "
                        "--scrub-interval-seconds");
  daemon::group_options(app, "Connection options", "--pusher");
}

}  // namespace

int main(int argc, char** argv) {
  daemon::GlobalFlags flags;
  daemon::Program app("Store partition replicas and serve client requests.", flags);
  partd::Config config;
  partd::Offline offline;
  daemon::add_daemon_flags(app, config.own);
  daemon::add_roles_flag(app, config.own.roles_file);
  daemon::add_admin_flags(app, flags);
  add_run_flags(app, config);
  std::string memory_mib = "auto";
  app.add_option("--memory-mib", memory_mib, "Memory budget of the server, or auto for its cgroup's limit")
      ->check(cli::Range(proto::admission::kMemoryMibMin, kMemoryMibMax) | cli::IsMember({"auto"}))
      ->capture_default_str();
  metrics::Flags monitoring;
  metrics::add_flags(app, monitoring, "partd");
  metrics::add_slow_request_flag(app, monitoring);
  const auto run = [&] {
    set_memory_budget(config, memory_mib, app.count("--overlay-mib") != 0);
    return serve(flags, config, monitoring);
  };
  app.add_command("run", "Run the daemon",
                  "example: partd run --id p1 --data-dir /var/lib/cantle/p1 --coord file:///var/lib/cantle/coord", run);
  const auto verb = [&](const char* name, OfflineCommand command, const char* says, const char* example) {
    return app.add_command(name, says, std::string("example: ") + example,
                           [&, command] { return run_offline(command, flags, config, offline); });
  };
  auto* hash = verb("hash", partd::hash, "Count and hash the records of each replica in the index",
                    "partd hash --data-dir /var/lib/cantle/p1");
  verb("verify", partd::verify, "Check the journal, superblocks and index of a data directory",
       "partd verify --data-dir /var/lib/cantle/p1");
  auto* dump = verb("dump-journal", partd::dump_journal, "List the blocks of the journal",
                    "partd dump-journal --data-dir /var/lib/cantle/p1 --records");
  auto* snapshot = verb("snapshot", partd::snapshot, "Write a snapshot of one partition to stdout",
                        "partd snapshot --data-dir /var/lib/cantle/p1 --partition 3f2a >FILE");
  auto* report = verb("report", partd::report, "Print the quorum log positions of a stopped server, for zkctl quorum",
                      "partd report --data-dir /var/lib/cantle/p1 --partition 3f2a >FILE");
  auto* restore = verb("restore", partd::restore, "Restore a snapshot from stdin into a partition of a stopped server",
                       "partd restore --data-dir /var/lib/cantle/p1 --partition 3f2a <FILE");
  for (auto* sub : {hash, dump, report, snapshot, restore})
    sub->add_option("--partition", offline.partition, "Partition: ID (at least four digits) or '#REGION'");
  for (auto* sub : {hash, snapshot})
    sub->add_flag("--index-only", offline.index_only, "Accept an index that lacks the journal's last writes");
  dump->add_flag("--records", offline.records, "Also list the records, one per line");
  snapshot->get_option("--partition")->required();
  restore->get_option("--partition")->required();
  restore->add_flag("--include-old", offline.include_old,
                    "Also restore records whose tombstones may have been collected");
  snapshot->add_option("--after", offline.after, "Resume after this key");
  snapshot->add_escaped_flag({"--after"});
  describe(app);
  return app.run(argc, argv, [&]() -> base::Result<int> {
    TRY(cli::refuse_escaped_binary(cli::suspect_key().text));
    const base::OwnershipScope data_files(config.own.data_dir), index_files(config.index_dir);
    return app.run_command();
  });
}
