#include "lib/client/scan/instant_gets.h"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

#include "lib/client/scan/instant_read.h"
#include "lib/client/scan/table_snapshot.h"
#include "lib/common/io/task.h"

namespace cantle::client {

class InstantGets::Reader {
 public:
  using Keys = std::span<const std::string>;

  Reader(Client& client, std::string table, const ReadOptions& options)
      : client_(client), table_(std::move(table)), options_(options) {
    if (options_.timeout.count() <= 0) options_.timeout = client.default_timeout();
  }

  io::Task<Values> get(Keys keys, bool more) {
    if (keys.empty()) {
      co_await return_to_loop(client_);
      co_return Values();
    }
    if (std::exchange(started_, true)) co_return co_await read_piece(keys);
    const ReadDeadline deadline(client_, options_.timeout);
    CO_TRY_ASSIGN(const auto map, co_await table_map(client_, table_, deadline));
    if (!reads_one_instant(*map, options_.level)) co_return co_await read_piece(keys);
    if (!more) {
      auto values = co_await io::await_result<Values>([&](const auto& done) {
        get_many(client_, table_, {keys.begin(), keys.end()}, options_, done, kPieceBytes);
      });
      if (values || values.error().code != base::Code::too_large) co_return values;
    }
    // Only the first piece can be read again from another snapshot.
    for (;;) {
      auto values = co_await read_new_snapshot(keys);
      if (values || !deadline.allows_restart(values.error())) co_return values;
    }
  }

  void release(const std::function<void()>& done) const {
    if (snapshot_) return snapshot_->release(done);
    if (done) done();
  }

 private:
  static constexpr size_t kPieceKeys = 2000, kPieceBytes = size_t{8} << 20;

  io::Task<Values> read_new_snapshot(Keys keys) {
    CO_TRY_ASSIGN(snapshot_, co_await TableSnapshot::take(client_, table_, options_.timeout));
    co_return co_await read_piece(keys);
  }

  io::Task<Values> read_piece(Keys keys) {
    keys = keys.first(std::min(keys.size(), kPieceKeys));
    std::vector<std::string> piece(keys.begin(), keys.end());
    const auto one = [this](const std::string& key, bool bulk, Done<model::GetReply> then) {
      client_.get(table_, key, {options_.level, options_.timeout, bulk}, std::move(then));
    };
    co_return co_await io::await_result<Values>([&](const auto& done) {
      if (snapshot_) return snapshot_->get(std::move(piece), kPieceBytes, options_.timeout, done);
      get_leading(one, std::move(piece), kPieceBytes, done);
    });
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
  // The callback keeps the reader alive for its task.
  io::spawn(reader_->get(keys, more),
            [reader = reader_, done](base::Result<Values> values) { done(std::move(values)); });
}

void InstantGets::release(const std::function<void()>& done) { reader_->release(done); }

}  // namespace cantle::client
