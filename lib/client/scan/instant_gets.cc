#include "lib/client/scan/instant_gets.h"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

#include "lib/client/scan/instant_read.h"
#include "lib/client/scan/table_snapshot.h"

namespace cantle::client {

class InstantGets::Reader : public std::enable_shared_from_this<Reader> {
 public:
  using Keys = std::span<const std::string>;

  Reader(Client& client, std::string table, const ReadOptions& options)
      : client_(client), table_(std::move(table)), options_(options) {
    if (options_.timeout.count() <= 0) options_.timeout = client.default_timeout();
  }

  void get(Keys keys, bool more, const Done<Values>& done) {
    if (keys.empty()) return client_.defer([done] { done(Values()); });
    if (std::exchange(started_, true)) return read_piece(keys, done);
    const ReadDeadline deadline(client_, options_.timeout);
    with_table_map(client_, table_, deadline,
                   std::bind_front(&Reader::begin, shared_from_this(), keys, more, deadline, done));
  }

  void release(const std::function<void()>& done) const {
    if (snapshot_) return snapshot_->release(done);
    if (done) done();
  }

 private:
  static constexpr size_t kPieceKeys = 2000, kPieceBytes = size_t{8} << 20;

  void begin(Keys keys, bool more, const ReadDeadline& deadline, const Done<Values>& done,
             const base::Result<MapPtr>& map) {
    if (!map) return done(base::fail(map.error()));
    if (!reads_one_instant(**map, options_.level)) return read_piece(keys, done);
    if (more) return take_snapshot(keys, deadline, done);
    const auto received = [self = shared_from_this(), keys, deadline, done](base::Result<Values> values) {
      if (!values && values.error().code == base::Code::too_large) return self->take_snapshot(keys, deadline, done);
      done(std::move(values));
    };
    get_many(client_, table_, {keys.begin(), keys.end()}, options_, received, kPieceBytes);
  }

  // Only the first piece can be read again from another snapshot.
  void take_snapshot(Keys keys, const ReadDeadline& deadline, const Done<Values>& done) {
    const auto was_read = [self = shared_from_this(), keys, deadline, done](base::Result<Values> values) {
      if (!values && deadline.allows_restart(values.error())) return self->take_snapshot(keys, deadline, done);
      done(std::move(values));
    };
    TableSnapshot::open(client_, table_, options_.timeout,
                        [self = shared_from_this(), keys, was_read](const base::Result<TableSnapshotPtr>& snapshot) {
                          if (!snapshot) return was_read(base::fail(snapshot.error()));
                          self->snapshot_ = *snapshot;
                          self->read_piece(keys, was_read);
                        });
  }

  void read_piece(Keys keys, const Done<Values>& done) {
    keys = keys.first(std::min(keys.size(), kPieceKeys));
    std::vector<std::string> piece(keys.begin(), keys.end());
    if (snapshot_) return snapshot_->get(std::move(piece), kPieceBytes, options_.timeout, done);
    const auto one = [self = shared_from_this()](const std::string& key, bool bulk, Done<model::GetReply> then) {
      self->client_.get(self->table_, key, {self->options_.level, self->options_.timeout, bulk}, std::move(then));
    };
    get_leading(one, std::move(piece), kPieceBytes, done);
  }

  Client& client_;
  const std::string table_;
  ReadOptions options_;
  TableSnapshotPtr snapshot_;
  bool started_ = false;
};

InstantGets::InstantGets(Client& client, std::string table, const ReadOptions& options)
    : reader_(std::make_shared<Reader>(client, std::move(table), options)) {}

void InstantGets::get(std::span<const std::string> keys, bool more, const Done<Values>& done) {
  reader_->get(keys, more, done);
}

void InstantGets::release(const std::function<void()>& done) { reader_->release(done); }

}  // namespace cantle::client
