#include "cmd/partd/engine/log/checkpoints.h"

#include <algorithm>
#include <utility>

namespace cantle::store {

using base::Code;
using base::ok;

void Checkpoints::maybe_checkpoint(base::Instant now) {
  const bool moved = catalog_.index_applied() != checkpointed_ || image_due();
  // A segment can be reused only when both roots are past it, so the older root must catch up after writes stop.
  const Root* older = superblock_.roots().older();
  const bool behind = older != nullptr && older->applied.segment < catalog_.index_applied().segment;
  const bool frees_segment = health_.wants_space() && older != nullptr && (behind || image_due());
  const bool due = frees_segment || ((moved || behind) && now - last_checkpoint_ >= env_.config.checkpoint_interval);
  if (due && !superblock_.checkpointing() && !health_.closing()) checkpoint(false, nullptr);
}

void Checkpoints::final_checkpoint(const Done& done) {
  if (!superblock_.checkpointing()) return checkpoint(true, done);
  after_checkpoint_ = [this, done] { checkpoint(true, done); };
}

// The slot about to be overwritten is in the journal, durable, before it is.
void Checkpoints::checkpoint(bool clean, Done done) {
  superblock_.set_checkpointing(true);
  last_checkpoint_ = env_.clock.now();
  if (image_due()) write_images(nullptr);
  RootImage image;
  const uint64_t generation =
      superblock_.roots().newest() == nullptr ? 1 : superblock_.roots().newest()->generation + 1;
  if (const auto& old = superblock_.roots().slot[generation % 2]) image.slot = encode_root(*old);
  queue_.add_local(
      model::BlockKind::root_image, {}, {}, encode_image(image),
      [this, clean, done = std::move(done)](const base::Status&) {
        Root root = superblock_.next_root(journal_.durable());
        root.clean = clean;
        const auto applied = catalog_.index_applied();
        auto result = std::make_shared<base::Status>(ok());
        env_.executor.run(
            Lane::background, [root, result, &disk = env_.disk] { *result = write_root(disk, root); },
            env_.lifetime.guard([this, root, applied, result, done] {
              superblock_.set_checkpointing(false);
              if (health_.failed()) return;
              if (!*result && result->error().code != Code::no_space) return health_.fail(result->error());
              if (*result) {  // a full disk: the one before still holds, and the next checkpoint tries again (S65)
                superblock_.root_written(root);
                checkpointed_ = applied;
              }
              if (done) done(*result);
              if (after_checkpoint_) std::exchange(after_checkpoint_, nullptr)();
            }));
      });
}

bool Checkpoints::image_due() const { return image_wanted_ || image_segment_ != journal_.durable().segment; }

void Checkpoints::write_images_soon(Done done) {
  image_waiters_.push_back(std::move(done));
  if (!std::exchange(image_in_flight_, true))
    env_.executor.defer(env_.lifetime.guard([this] { write_waiting_images(); }));
}

void Checkpoints::write_waiting_images() {
  image_in_flight_ = !image_waiters_.empty();
  if (!image_in_flight_ || health_.failed()) return;
  const auto waiters = std::make_shared<std::vector<Done>>(std::exchange(image_waiters_, {}));
  write_images([this, waiters](const base::Status& s) {
    for (const auto& done : *waiters)
      if (done) done(s);
    env_.executor.defer(env_.lifetime.guard([this] { write_waiting_images(); }));
  });
}

void Checkpoints::write_images(Done done) {
  std::vector<TenureRow> rows;
  for (const auto& [partition, log] : catalog_.live()) {
    rows.push_back(log->row());
    if (expecting_snapshot_.contains(log->id())) rows.back().hollow = true;
    if (!log->quorum()) continue;
    rows.back().quorum = tails_.quorum_row(*log);
    rows.back().quorum->promised = log->quorum()->promise().promised();  // stands before this in the journal
  }
  for (const auto& id : catalog_.aside()) rows.push_back(catalog_.others().at(id));
  std::vector<RootImage> images(1);
  size_t bytes = 0;
  for (auto& row : rows) {
    const size_t more = encode_row(row).size();
    auto& last = images.back().tenures;
    if (!last.empty() &&
        (last.size() == kImageTenures || bytes + more > std::min(kImageBytes, journal_.payload_max() / 2))) {
      images.emplace_back();
      bytes = 0;
    }
    bytes += more;
    images.back().tenures.push_back(std::move(row));
  }
  const auto parts_n = static_cast<uint32_t>(images.size());
  image_wanted_ = false;
  auto first = std::make_shared<uint64_t>(0);
  for (uint32_t i = 0; i < parts_n; i++) {
    auto& image = images[i];
    image.has_tenures = true;
    image.part = i;
    image.parts = parts_n;
    Done then = [this, done, first, is_first = i == 0, is_last = i + 1 == parts_n](const base::Status& s) {
      if (is_first) *first = journal_.durable().segment;
      if (!is_last) return;
      if (s) image_segment_ = *first;  // all of its parts are needed
      if (done) done(s);
    };
    queue_.add_local(model::BlockKind::root_image, {}, {}, encode_image(image), std::move(then));
  }
}

}  // namespace cantle::store
