#include "cmd/zkctl/rebuild/inventory.h"

#include <filesystem>
#include <sstream>

#include "lib/common/base/newer_format.h"
#include "lib/common/daemon/output_file.h"
#include "lib/common/wire/codec.h"
#include "lib/control/meta/file_store.h"
#include "lib/store/index/lmdb/lmdb_index.h"
#include "lib/store/index/rows.h"
#include "lib/store/journal/offline_log.h"

namespace cantle::rebuild {
namespace {

constexpr std::string_view kInventoryMagic = "cantle-inventory 1\n";
constexpr size_t kInventoryBytesMax = size_t{1} << 30;

base::Status read_maps(const std::string& directory, Inventory& out) {
  TRY_ASSIGN(const auto index, store::open_lmdb(directory, {.write = false}, {store::Db::records, store::Db::meta}));
  TRY_ASSIGN(const auto files, meta::FileStore::open(*index, nullptr));
  for (const auto& [uuid, table] : files->tables()) {
    KnownTable known{uuid, table.seen_txnseq, table.seen_txnid, {}};
    model::TxnSeq newest;
    for (const auto& [txnid, file] : table.files) newest = std::max(newest, file.txnseq);
    for (const auto& [txnid, file] : table.files) {
      if (file.txnseq.next() < newest) continue;
      TRY_ASSIGN(const auto loaded, files->load(file));
      known.maps.push_back(wire::encode_whole_map(*loaded.map));
    }
    out.tables.push_back(std::move(known));
  }
  return base::ok();
}

base::Status read_partd_state(store::Disk& disk, Inventory& out) {
  TRY_ASSIGN(const auto text, disk.read_whole("partd", kInventoryBytesMax));
  std::istringstream words(text);
  for (std::string word; words >> word;) {
    if (word == "instance:") words >> out.instance;
    if (word != "seen:" && word != "quorum-seen:") continue;
    auto& table = out.tables.emplace_back();
    words >> word >> table.seen.value;
    TRY_ASSIGN(table.uuid, model::parse_id<model::TableUuid>(word));
  }
  return base::ok();
}

base::Status read_replicas(store::Disk& disk, const std::string& index_dir, const store::Identity& identity,
                           Inventory& out) {
  TRY_ASSIGN(const auto logs, store::read_offline_logs(disk, index_dir, identity));
  for (const auto& [log, damaged] : logs)
    out.replicas.push_back({log.table, log.assignment, token_of(log.end),
                            std::max({log.end.epoch, log.highest, log.promised}), log.whole});
  TRY_ASSIGN(const auto index, store::open_lmdb(index_dir, {.write = false}));
  const auto reader = index->reader();
  TRY(reader->renew());
  TRY_ASSIGN(const auto rows, store::read_tenures(*reader));
  for (const auto& row : rows) {
    if (row.state == store::RowState::live && !row.quorum)
      out.replicas.push_back({row.table, row.assignment, {}, {}, true});
    if (row.state == store::RowState::aside) out.replicas.push_back({row.table, {}, {}, {}, true});
  }
  return base::ok();
}

}  // namespace

base::Result<Inventory> take_inventory(const std::string& data_dir, const std::string& index_dir) {
  store::RealDisk disk(data_dir);
  const auto identity = store::DataDir::read(disk);
  if (!identity && identity.error().code == base::Code::not_found)
    return base::fail(base::Code::not_found, "not the data directory of a partd or mdserver: it has no id file");
  if (!identity) return base::fail(identity.error());
  const auto lock = disk.lock("id.lock");
  if (!lock) return base::fail(base::Code::conflict, lock.error().text + "; stop all servers first");
  Inventory out;
  out.server = identity->server;
  out.cluster = identity->cluster;
  out.format = identity->format;
  out.number = identity->number;
  TRY_ASSIGN(const bool has_maps, disk.exists("meta/data.mdb"));
  if (has_maps) {
    out.role = coord::Role::mdserver;
    TRY(read_maps(data_dir + "/meta", out));
    return out;
  }
  TRY(read_partd_state(disk, out));
  const auto read = read_replicas(disk, index_dir.empty() ? data_dir + "/index" : index_dir, *identity, out);
  if (read) return out;
  return base::fail(read.error().code,
                    read.error().text +
                        "; use zkctl inventory --index-dir if the index is elsewhere, or rebuild with --lost " +
                        out.server.name);
}

base::Status save_inventory(const Inventory& inventory, const std::string& path) {
  const auto body = wire::encode(inventory);
  std::string header(kInventoryMagic);
  base::put_u32_be(header, base::crc32c(body));
  return daemon::replace_file(path, header + body);
}

base::Result<Inventory> load_inventory(const std::string& path) {
  std::error_code ignored;  // the read reports it
  if (std::filesystem::is_directory(path, ignored)) return take_inventory(path, "");
  const auto file = std::filesystem::absolute(path, ignored);
  TRY_ASSIGN(const auto bytes,
             store::RealDisk(file.parent_path()).read_whole(file.filename().string(), kInventoryBytesMax));
  const auto body = std::string_view(bytes).substr(std::min(bytes.size(), kInventoryMagic.size() + 4));
  if (body.empty() || !bytes.starts_with(kInventoryMagic) ||
      base::get_u32_be(&bytes[kInventoryMagic.size()]) != base::crc32c(body))
    return base::fail(base::Code::corrupt, "not an intact inventory file; create it with zkctl inventory");
  TRY_ASSIGN(auto inventory, wire::decode<Inventory>(body));
  TRY(model::validate_server_id(inventory.server.name));
  TRY(base::from_hex(inventory.instance));
  if (inventory.format > model::kFormatMax)
    return base::fail(base::newer_format("the inventory", inventory.format, model::kFormatMax));
  return inventory;
}

}  // namespace cantle::rebuild
