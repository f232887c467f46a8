#include "cmd/partd/repair/scrubber.h"

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/log.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {
namespace {

constexpr std::string_view kPath = "scrub";
constexpr size_t kFileBytes = 1024, kHeadBytes = 8;  // CRC-32C and length of the encoded position; zeros follow it
constexpr base::Duration kSaveEvery = std::chrono::seconds(1);
constexpr base::Duration kScrubSettle = std::chrono::seconds(10);
constexpr base::Duration kScrubMeasureEvery = std::chrono::minutes(10);
constexpr base::Duration kScrubSampleEvery = std::chrono::milliseconds(250);

repair::ScrubPosition load(store::Disk& disk) {
  const auto file = disk.read_whole(kPath, kFileBytes);
  if (!file || file->size() < kHeadBytes) return {};
  const auto body = std::string_view(*file).substr(kHeadBytes, base::get_u32_be(file->data() + 4));
  if (base::crc32c(body) != base::get_u32_be(file->data())) return {};
  return wire::decode<repair::ScrubPosition>(body).value_or(repair::ScrubPosition{});
}

base::Status save(store::Disk& disk, const repair::ScrubPosition& position) {
  const auto body = wire::encode(position);
  std::string bytes;
  base::put_u32_be(bytes, base::crc32c(body));
  base::put_u32_be(bytes, static_cast<uint32_t>(body.size()));
  bytes += body;
  bytes.resize(kFileBytes);
  TRY_ASSIGN(const auto file, disk.open(kPath, store::OpenMode::create));
  return file->write(0, bytes);
}

}  // namespace

Scrubber::Scrubber(const RepairParts& parts, PageChecker& checker, repair::ScrubOptions options)
    : loop_(parts.loop),
      engine_(parts.engine),
      disk_(parts.disk),
      checker_(checker),
      schedule_(options, load(disk_)),
      congested_(parts.congested),
      timer_(loop_, [this] { next_page(); }) {
  schedule_.note_load(loop_.now(), 0);
  if (options.rate_kib != 0) timer_.start(schedule_.start_delay());
}

void Scrubber::measure() {
  measure_at_ = loop_.now() + kScrubMeasureEvery;
  uint64_t bytes = 0, records = 0;
  for (const auto& tenure : engine_.replicas().all()) {
    if (tenure.state != store::TenureState::live) continue;
    const auto size = engine_.readers().size(tenure.id.partition);
    bytes += size.bytes;
    records += size.records;
  }
  schedule_.set_size(bytes, records);
}

void Scrubber::sample_load() {
  constexpr uint64_t kBytesPerWrite = 256;
  sample_at_ = loop_.now() + kScrubSampleEvery;
  const auto status = engine_.status();
  schedule_.note_load(loop_.now(), status.reads + status.appended_bytes / kBytesPerWrite);
}

void Scrubber::next_page() {
  if (loop_.now() >= measure_at_) measure();
  if (!schedule_.in_pass()) {
    std::set<model::PartitionId> partitions;
    for (const auto& tenure : engine_.replicas().all())
      if (tenure.state == store::TenureState::live) partitions.insert(tenure.id.partition);
    if (partitions.empty()) return timer_.start(schedule_.start_delay());
    schedule_.begin_pass(std::move(partitions));
  }
  const auto& at = schedule_.position();
  checker_.check({at.partition, at.key, model::RepairMode::repair}, kScrubPage, kScrubSettle,
                 [this](const auto& reply) { checked(reply); });
}

void Scrubber::checked(const base::Result<model::RepairCheckReply>& reply) {
  if (!reply || !reply->skipped.empty()) skipped_++;
  if (reply) bytes_ += reply->bytes;
  const auto pause =
      reply ? schedule_.checked(reply->resume, reply->bytes + reply->sent) : schedule_.failed(reply.error());
  if (loop_.now() >= sample_at_) sample_load();
  timer_.start(schedule_.paced(pause, congested_ && congested_()));
  if (schedule_.in_pass() && loop_.now() < save_at_) return;
  save_at_ = loop_.now() + kSaveEvery;
  if (const auto saved = save(disk_, schedule_.position()); !saved)
    base::log(base::Level::debug, "scrub-position", {{"why", saved.error().text}});
}

void Scrubber::report(model::StatusReply& status) const {
  status.counts.push_back({"scrub_passes", schedule_.passes()});
  status.counts.push_back({"scrub_rate_kib", schedule_.rate_kib()});
  status.counts.push_back({"scrub_bytes", bytes_});
  status.counts.push_back({"scrub_pages_skipped", skipped_});
}

}  // namespace cantle::partd
