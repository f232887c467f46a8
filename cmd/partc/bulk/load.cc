#include "cmd/partc/bulk/load.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/printable.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/map/redis_format.h"

namespace cantle::client {

double LoadFigures::seconds(base::Instant now) const {
  return std::chrono::duration<double>((ended.since_boot.count() ? ended : now) - begun).count();
}
double LoadFigures::records_per_second(base::Instant now) const {
  const double s = seconds(now);
  return s > 0 ? static_cast<double>(acknowledged) / s : 0;
}
double LoadFigures::bytes_per_second(base::Instant now) const {
  const double s = seconds(now);
  return s > 0 ? static_cast<double>(bytes) / s : 0;
}

Loader::Loader(Client& client, LoadOptions options, LoadHooks hooks)
    : client_(client),
      options_(std::move(options)),
      hooks_(std::move(hooks)),
      writer_(client,
              {.table = options_.table,
               .write = {.level = options_.level, .timeout = options_.timeout, .ttl_ms = options_.ttl_ms},
               .window = options_.window,
               .group = options_.group,
               .unit = "line"},
              writer_hooks()),
      pacer_(options_.rate, client.loop().now()),
      gaps_(hooks_.gap),
      wake_(client.loop(), [this] { writer_.send(); }) {}
Loader::~Loader() = default;

BulkWriter::Hooks Loader::writer_hooks() {
  BulkWriter::Hooks hooks;
  hooks.changed = [this] { changed(); };
  hooks.allowance = [this] { return allowance(); };
  hooks.sent = [this](const WriteQueue::Group& group) {
    pacer_.spend(group.writes.size());
    gaps_.sent(client_.loop().now());
    ++figures_.requests;
  };
  hooks.stored = [this](const WriteQueue::Group& group, base::Instant sent) {
    const auto now = client_.loop().now();
    gaps_.acknowledged(now);
    figures_.latency.add(now - sent);
    for (const auto& write : group.writes) figures_.acknowledged += 1 + write.replaced.size();
    figures_.bytes += group.bytes;
  };
  hooks.drained = [this] { gaps_.idle(); };
  hooks.rejected = [this](const BulkWrite& write, const base::Error& error) {
    if (error.code == base::Code::condition_failed && options_.existing == Existing::keep) {
      ++figures_.kept;
      return;
    }
    ++figures_.rejected;
    hooks_.rejected({write.number, "key " + base::excerpt(write.key) + ": " + to_string(error)});
  };
  return hooks;
}

void Loader::start() {
  figures_.begun = client_.loop().now();
  client_.with_map(options_.table, {}, lifetime_.guard([this](base::Result<MapPtr> map) {
    if (!map) return stop(map.error());
    pacer_ = Pacer(options_.rate, client_.loop().now());
    figures_.begun = client_.loop().now();
    feed();
  }));
}

void Loader::add(InputFeed::Portion&& portion) {
  asked_ = false;
  figures_.input_bytes = portion.bytes_read;
  figures_.rejected += portion.rejected.size();
  for (const auto& rejected : portion.rejected) hooks_.rejected(rejected);
  if (portion.error) return stop(*portion.error);
  for (auto& e : portion.entries) {
    // The pages that a deleted Redis key has left behind may be of a later value, so they must be replaced.
    const bool only_absent =
        options_.existing != Existing::overwrite && !(options_.has_redis_pages && model::is_redis_tree_key(e.key));
    writer_.add({{e.deleted ? model::Op::del : model::Op::put, std::move(e.key), std::move(e.value), e.expires_ms},
                 e.ttl_ms,
                 e.line,
                 0,
                 only_absent});
  }
  if (portion.last) input_over_ = true;
  writer_.send();
}

void Loader::stop(base::Error why) { writer_.stop(std::move(why)); }

size_t Loader::allowance() {
  const uint64_t allowed = pacer_.allowed(client_.loop().now());
  if (allowed == 0) wake_.start(std::max(pacer_.next() - client_.loop().now(), base::Duration(1)));
  return allowed;
}

void Loader::changed() {
  feed();
  finish_if_over();
}

void Loader::feed() {
  if (asked_ || input_over_ || !writer_.has_room()) return;
  asked_ = true;
  hooks_.hungry();
}

void Loader::finish_if_over() {
  if (finished_ || !writer_.idle() || (!input_over_ && !writer_.error())) return;
  finished_ = true;
  wake_.stop();
  figures_.ended = client_.loop().now();
  figures_.longest_gap = gaps_.longest();
  figures_.longest_gap_end = gaps_.longest_end();
  client_.loop().defer([done = hooks_.finished, failed = writer_.error()] {
    if (failed)
      done(base::fail(*failed));
    else
      done(base::ok());
  });
}

}  // namespace cantle::client
