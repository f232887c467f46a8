#include "cmd/partd/engine/log/log_trash.h"

#include <cstdlib>
#include <functional>

#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"
#include "lib/common/wire/block.h"
#include "lib/store/journal/recovery.h"

namespace cantle::store {

using base::Code;
using base::ok;

namespace {

constexpr std::string_view kCutPrefix = "cut-", kCutEnd = ".blocks";
constexpr base::Duration kExpireEvery = std::chrono::minutes(1);

base::Status write_blocks(Disk& disk, const std::string& path, const std::vector<TailBlock>& blocks) {
  CRASH_POINT("trash.before_write");
  TRY(disk.make_dir(kTrashDir));
  TRY(disk.sync_dir(""));
  const std::string aside = path + ".new";
  {
    TRY_ASSIGN(auto file, disk.open(aside, OpenMode::create));
    uint64_t at = 0;
    for (const auto& block : blocks) {
      const auto size = wire::kBlockHeaderSize + block.frame.header.length;
      // As it lies there, right or not: it is for a person to look at.
      TRY_ASSIGN(const auto bytes, block.file->read(block.frame.at.offset + kFrameSize, size));
      TRY(file->write(at, bytes));
      at += size;
    }
    TRY(file->truncate(at));
    TRY(file->sync());
  }
  TRY(disk.rename(aside, path));
  TRY(disk.sync_dir(kTrashDir));
  CRASH_POINT("trash.after_write");
  return ok();
}

}  // namespace

void LogTrash::put_aside(Log& log, const Frame& truncate, std::vector<TailBlock> blocks) {
  if (blocks.empty()) return;
  cut_blocks_ += blocks.size();
  auto path = cut_path(log.row().partition, truncate);
  base::log(base::Level::warn, "log-cut",
            {{"partition", model::to_string(log.row().partition)},
             {"after_lsn", truncate.header.prev_lsn.value},
             {"blocks", blocks.size()},
             {"kept_in", path}});
  log.quorum()->trash().add(std::move(path), std::move(blocks));
  if (journal_.durable().sequence != 0) write_cut_offs();
}

void LogTrash::write_cut_offs() {
  for (const auto& [partition, log] : catalog_.live())
    if (log->quorum()) log->quorum()->trash().start_writes(std::bind_front(&LogTrash::write_file, this, partition));
}

void LogTrash::write_file(const model::PartitionId& partition, const std::string& path,
                          const std::vector<TailBlock>& blocks) {
  auto result = std::make_shared<base::Status>(ok());
  auto task = [path, blocks, result, &disk = env_.disk] { *result = write_blocks(disk, path, blocks); };
  auto written = [this, partition, path, result] {
    Log* log = catalog_.find_log(partition);
    if (health_.failed() || log == nullptr || !log->quorum()) return;
    const bool retry = !*result && result->error().code == Code::no_space;  // on a later tick
    if (log->quorum()->end_trash_write(path, retry) && !*result)
      base::log(base::Level::error, "log-cut-lost", {{"file", path}, {"error", base::to_string(result->error())}});
  };
  env_.executor.run(Lane::background, std::move(task), env_.lifetime.guard(std::move(written)));
}

// They lie there for the trash time; how old one is its name tells.
std::string cut_path(const model::PartitionId& partition, const Frame& truncate) {
  return std::string(kTrashDir) + "/" + std::string(kCutPrefix) + model::to_string(partition) + "-" +
         std::to_string(truncate.at.sequence) + "-" + std::to_string(truncate.header.leader_ms) + std::string(kCutEnd);
}

bool is_log_trash(std::string_view file_name) {
  return (file_name.starts_with(kCutPrefix) && file_name.ends_with(kCutEnd)) ||
         (file_name.starts_with(kLostPrefix) && file_name.ends_with(kLostEnd));
}

void LogTrash::expire_cut_offs(bool all) {
  const auto now = env_.clock.now();
  if (!all && now - last_sweep_ < kExpireEvery) return;
  last_sweep_ = now;
  const uint64_t kept = static_cast<uint64_t>(base::to_ms(env_.config.trash_time)), now_ms = health_.expiry_ms();
  auto task = [all, kept, now_ms, &disk = env_.disk] {
    const auto names = disk.list(kTrashDir);
    if (!names) return;
    for (const auto& name : *names) {
      const auto dash = name.rfind('-');
      if (!is_log_trash(name)) continue;
      const uint64_t since = std::strtoull(name.c_str() + dash + 1, nullptr, 10);
      if (all || since + kept < now_ms) (void)disk.remove(std::string(kTrashDir) + "/" + name);
    }
  };
  env_.executor.run(Lane::background, std::move(task), nullptr);
}

}  // namespace cantle::store
