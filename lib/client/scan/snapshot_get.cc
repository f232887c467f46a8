#include "lib/client/scan/snapshot_get.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "lib/client/scan/snapshots.h"
#include "lib/common/model/key_mapping.h"

namespace cantle::client {

namespace {

// A snapshot serves only scans, so each key is read as the first record from its position. Each snapshot is read in
// key order and without an upper bound, because a server of release 0.9.0 drops it when a page ends its range.
class SnapshotGet : public std::enable_shared_from_this<SnapshotGet> {
 public:
  SnapshotGet(Client& client, std::vector<std::string> keys, base::Duration timeout, Done<Values> done)
      : client_(client), keys_(std::move(keys)), timeout_(timeout), done_(std::move(done)), values_(keys_.size()) {}

  void start(base::Result<HeldSnapshots::Ptr> held) {
    if (!held) return done_(base::fail(std::move(held).error()));
    held_ = std::move(*held);
    for (size_t i = 0; i < keys_.size(); i++) wanted_.push_back({mapping().routing_key(keys_[i]), i});
    std::ranges::sort(wanted_, {}, &Wanted::routing_key);
    for (size_t first = 0, end = 0; first < wanted_.size(); first = end) {
      while (end < wanted_.size() && snapshot_of(end) == snapshot_of(first)) end++;
      reading_++;
      read(first, end);
    }
  }

 private:
  struct Wanted {
    std::string routing_key;
    size_t index = 0;
  };

  const model::KeyMapping& mapping() const { return model::key_mapping(*held_->set().map); }
  const ScanSnapshot* snapshot_of(size_t at) const {
    return &*snapshot_at(held_->set().snapshots, {wanted_[at].routing_key, false});
  }

  // The keys from `next` to `end` are in one snapshot.
  void read(size_t next, size_t end) {
    const auto* snapshot = snapshot_of(next);
    model::ScanRequest request;
    request.table = held_->set().map->name;
    request.limit = 1;
    request.level = model::Level::linearizable;
    request.consistent = true;
    request.cursor = model::encode_cursor({false, wanted_[next].routing_key, {}, snapshot->number, snapshot->server});
    client_.scan(std::move(request), timeout_, std::bind_front(&SnapshotGet::receive, shared_from_this(), next, end));
  }

  void receive(size_t next, size_t end, const base::Result<model::ScanReply>& page) {
    if (!page && !error_) error_ = page.error();
    if (error_) return snapshot_ended();
    const auto* record = page->records.empty() ? nullptr : &page->records.front();
    const auto reached = record != nullptr ? mapping().routing_key(record->key) : wanted_[next].routing_key;
    for (; next < end && wanted_[next].routing_key <= reached; next++)
      if (record != nullptr && wanted_[next].routing_key == reached) keep(wanted_[next].index, *record);
    const auto position = model::decode_cursor(page->cursor);
    const bool has_more = position && position->kept != 0;
    next < end&& has_more && !error_ ? read(next, end) : snapshot_ended();
  }

  void keep(size_t index, const model::ScanRecord& record) {
    bytes_ += record.value.size();
    if (const auto fits = check_get_many_bytes(bytes_); !fits)
      error_ = fits.error();
    else
      values_[index] = model::GetReply{record.value, record.version, {}, {}, record.expires_ms};
  }

  void snapshot_ended() {
    if (--reading_ > 0) return;
    held_->release([self = shared_from_this()] {
      if (self->error_) return self->done_(base::fail(*self->error_));
      self->done_(std::move(self->values_));
    });
  }

  Client& client_;
  const std::vector<std::string> keys_;
  const base::Duration timeout_;
  const Done<Values> done_;
  Values values_;
  HeldSnapshots::Ptr held_;
  std::vector<Wanted> wanted_;  // sorted
  std::optional<base::Error> error_;
  size_t reading_ = 0, bytes_ = 0;
};

}  // namespace

void get_from_snapshots(Client& client, const MapPtr& map, std::vector<std::string> keys, const ReadDeadline& deadline,
                        Done<Values> done) {
  const model::Interval range{*std::ranges::min_element(keys), *std::ranges::max_element(keys) + '\0'};
  const auto get = std::make_shared<SnapshotGet>(client, std::move(keys), deadline.timeout(), std::move(done));
  HeldSnapshots::take(client, map, range, deadline, std::bind_front(&SnapshotGet::start, get));
}

}  // namespace cantle::client
