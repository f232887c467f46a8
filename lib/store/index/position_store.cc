#include "lib/store/index/position_store.h"

#include <absl/cleanup/cleanup.h>
#include <unistd.h>

#include "lib/common/base/bytes.h"
#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"
#include "lib/store/disk/position.h"
#include "lib/store/index/lmdb/lmdb_index.h"
#include "lib/common/wire/codec.h"

namespace cantle::store {
namespace {

using base::Code;

std::string key_of(const PositionKey& key) {
  std::string bytes(key.own.view());
  return bytes += key.target.view();
}

std::string encode(const Position& position) {
  const auto body = wire::encode(position);
  std::string out;
  base::put_u32_be(out, base::crc32c(body));
  return out += body;
}

base::Result<Position> decode(std::string_view bytes) {
  if (bytes.size() < 4 || base::get_u32_be(bytes.data()) != base::crc32c(bytes.substr(4)))
    return base::fail(Code::corrupt, "positions: wrong checksum");
  auto position = wire::decode<Position>(bytes.substr(4));
  if (!position) return base::fail(Code::corrupt, "positions: " + position.error().text);
  return position;
}

}  // namespace

struct PositionStore::Impl {
  std::unique_ptr<Index> owned;
  Index* index = nullptr;
  std::unique_ptr<Reader> reader;
  std::string dir, identity;  // of a file that another process writes, and may replace
};

base::Result<std::unique_ptr<PositionStore>> PositionStore::open(const std::string& data_dir, bool write) {
  const auto dir = data_dir + "/" + std::string(kPositionsDir);
  const auto open_checked = [&]() -> base::Result<std::unique_ptr<PositionStore>> {
    const auto identity = lmdb_identity(dir);
    // replpush also maps the index, which needs most of a small address space.
    const LmdbOptions options{.write = write, .map_bytes = kIndexMapBytes / 64, .audit = true};
    TRY_ASSIGN(auto index, open_lmdb(dir, options, {Db::positions}));
    auto store = std::make_unique<PositionStore>(*index);
    store->impl_->owned = std::move(index);
    if (write) {
      TRY(store->all());
    } else {
      store->impl_->dir = dir;
      store->impl_->identity = identity;
    }
    return store;
  };
  auto store = open_checked();
  if (store || !write || store.error().code != Code::corrupt) return store;
  // Positions only save work: without them, every record is compared with the targets again.
  base::log(base::Level::error, "positions-reset", {{"dir", dir}, {"why", store.error().text}});
  for (const char* file : {"/data.mdb", "/lock.mdb"}) ::unlink((dir + file).c_str());
  return open_checked();
}

PositionStore::PositionStore(Index& index) : impl_(std::make_unique<Impl>()) {
  impl_->index = &index;
  impl_->reader = index.reader();
}
PositionStore::~PositionStore() { impl_->reader.reset(); }

base::Result<std::optional<Position>> PositionStore::get(const PositionKey& key) {
  TRY(impl_->reader->renew());
  const absl::Cleanup release = [this] { impl_->reader->reset(); };
  TRY_ASSIGN(const auto bytes, impl_->reader->get(Db::positions, key_of(key)));
  if (!bytes) return std::nullopt;
  TRY_ASSIGN(auto position, decode(*bytes));
  return position;
}

base::Status PositionStore::put(const PositionKey& key, const Position& position) { return put({{key, position}}); }

base::Status PositionStore::put(const std::vector<std::pair<PositionKey, Position>>& positions) {
  TRY_ASSIGN(auto txn, impl_->index->begin());
  for (const auto& [key, position] : positions) TRY(txn->put(Db::positions, key_of(key), encode(position)));
  CRASH_POINT("positions.before_commit");
  return txn->commit();
}

base::Status PositionStore::remove(const PositionKey& key) { return remove_all({key}); }

base::Status PositionStore::remove_all(const std::vector<PositionKey>& keys) {
  TRY_ASSIGN(auto txn, impl_->index->begin());
  for (const auto& key : keys) TRY(txn->del(Db::positions, key_of(key)));
  return txn->commit();
}

base::Result<std::map<PositionKey, Position>> PositionStore::all() {
  if (!impl_->dir.empty() && lmdb_identity(impl_->dir) != impl_->identity)
    return base::fail(Code::unavailable, "positions: the file was replaced and must be opened again");
  std::map<PositionKey, Position> out;
  TRY(impl_->reader->renew());
  const absl::Cleanup release = [this] { impl_->reader->reset(); };
    TRY_ASSIGN(auto cursor, impl_->reader->cursor(Db::positions));
    TRY_ASSIGN(auto at, cursor->seek(""));
    while (at) {
      if (at->key.size() != 32) return base::fail(Code::corrupt, "positions: key has the wrong length");
      TRY_ASSIGN(const auto own, model::AssignmentId::from_bytes(at->key.substr(0, 16)));
      TRY_ASSIGN(const auto target, model::AssignmentId::from_bytes(at->key.substr(16)));
      TRY_ASSIGN(out[(PositionKey{own, target})], decode(at->value));
      TRY_ASSIGN(at, cursor->next());
    }
  return out;
}

base::Result<uint64_t> PositionStore::fingerprint() {
  TRY(impl_->reader->renew());
  const absl::Cleanup release = [this] { impl_->reader->reset(); };
    uint64_t checksums = 0;
    TRY_ASSIGN(auto cursor, impl_->reader->cursor(Db::positions));
    TRY_ASSIGN(auto at, cursor->seek(""));
    while (at) {
      if (at->value.size() >= 4) checksums += base::get_u32_be(at->value.data());
      TRY_ASSIGN(at, cursor->next());
    }
    return checksums;
}

}  // namespace cantle::store
