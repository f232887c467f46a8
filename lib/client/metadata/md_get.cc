// MdClient::get: brings the current map here, verified.
#include <algorithm>

#include "lib/client/metadata/md_client_core.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::client {
namespace {

using base::Code;

// Rounds of: read TableConfig (unless stale_ok and the service is away), md.get, md.fetch for what is missing.
struct GetRounds : MdRounds {
  using MapPtr = MdClient::MapPtr;

  std::string table;
  model::TxnSeq at_least;
  base::Duration stall{};  // once a server is delivering the map, only a lack of progress ends the transfer
  bool stale_ok = false;
  // These two belong to the current round.
  std::optional<model::TableConfig> config{};
  std::map<wire::NodeHash, std::string> nodes{};

  // One round. Null: another one is needed.
  io::Task<MapPtr> round() {
    nodes.clear();
    config.reset();
    const auto may_use_last_config = [this] { return stale_ok && core.configs.contains(table); };
    if (core.session.connected() || !may_use_last_config()) {
      auto read = co_await core.read_config(table, std::min(deadline, core.now() + kMdAttempt));
      if (!read && read.error().code != Code::unavailable) co_return base::fail(read.error());
      if (!read && !may_use_last_config()) {
        last = std::move(read).error();
        co_return MapPtr();
      }
      if (read) config = std::move(*read);
    }
    if (const auto* in_hand = config ? cached(config->table_uuid) : nullptr) {
      const auto& map = *in_hand->map;
      const auto txnseq = config->metadata_txnseq;
      if (txnseq < map.txnseq || (txnseq == map.txnseq && config->metadata_txnid != map.txnid))  // S36
        co_return base::fail(Code::regressed, "the coordination service went back to txnseq " + to_string(txnseq) +
                                                  " of table " + table + " from " + to_string(map.txnseq));
      if (config->metadata_txnid == map.txnid && map.txnseq >= at_least) co_return in_hand->map;
    }
    co_return co_await ask(core.order(table, core.configs.at(table).metadata_servers));
  }

  // Asks the servers until one delivers a valid map. A server that has replied is not asked again.
  io::Task<MapPtr> ask(const MdClient::Core::ServerList list) {
    size_t denied = 0;  // servers that refused our credentials
    for (auto unheard = list;;) {
      const auto asked = unheard;
      model::MdGet request;
      request.table = table;
      request.stale_ok = stale_ok;
      request.min_txnseq = config ? std::max(at_least, config->metadata_txnseq) : at_least;
      if (const auto it = core.maps.find(table); it != core.maps.end()) request.have_txnid = it->second.map->txnid;
      base::Result<model::MdGetReply> reply;
      auto hedge = core.hedge(asked, kRpc.md_get, wire::encode(request), deadline);
      hedge.settles = [&](size_t i, const Hedge::Reply& bytes) {
        std::erase(unheard, asked[i]);
        reply = bytes.and_then(wire::decode<model::MdGetReply>);
        if (reply) return true;
        last = std::move(reply).error().wrap(asked[i].name);
        if (last.code == Code::denied) ++denied;
        return false;
      };
      const auto source = co_await ask_hedged(core.timers, std::move(hedge));
      if (!source && denied > 0 && denied == list.size()) co_return base::fail(last);
      if (!source) co_return MapPtr();
      const auto& from = asked[*source];
      auto map = co_await verify(from, std::move(*reply));
      if (map && *map) core.answered[table] = from;
      if (map) co_return *map && (*map)->txnseq >= at_least ? *map : nullptr;
      last = base::Error(Code::unavailable, from.name + " answered with " + map.error().text);
    }
  }

  // The map that `reply` describes, or null if the round must be repeated. An error's text says what is wrong with it.
  io::Task<MapPtr> verify(model::ServerId from, model::MdGetReply reply) {
    const auto root = wire::node_hash(reply.hash);
    if (!root) co_return reject("a hash of the wrong length");
    // What TableConfig names is the only valid file with that txnseq; one that is newer is looked up again.
    if (config && reply.txnseq == config->metadata_txnseq &&
        (reply.txnid != config->metadata_txnid || reply.hash != config->metadata_hash))
      co_return reject("a METADATA file that does not match TableConfig");
    if (config && reply.txnseq > config->metadata_txnseq) co_return MapPtr();
    if (const auto* file = cached(reply.table_uuid); file && reply.txnseq < file->map->txnseq)
      co_return reject("a partition map older than the cached one");
    if (const auto it = core.maps.find(table);
        reply.unchanged && it != core.maps.end() && it->second.map->txnid == reply.txnid)
      co_return it->second.map;
    for (auto& n : reply.nodes) nodes.emplace(wire::hash_of_node(n), std::move(n));
    CO_TRY_ASSIGN(auto file, co_await fetch(from, reply.table_uuid, *root));
    if (file.map->txnid != reply.txnid || file.map->txnseq != reply.txnseq || file.map->name != table)
      co_return MapPtr();
    co_return (core.maps[table] = std::move(file)).map;
  }

  // Decodes the file, and first fetches the nodes that are missing: neither delivered nor in the map in hand.
  io::Task<wire::MetadataFile> fetch(model::ServerId from, model::TableUuid uuid, wire::NodeHash root) {
    const auto lookup = [this](const wire::NodeHash& h) -> const std::string* {
      const auto it = nodes.find(h);
      return it != nodes.end() ? &it->second : nullptr;
    };
    for (;;) {
      auto file = wire::decode_metadata(root, lookup, cached(uuid));
      if (file || file.error().code != Code::not_found) co_return file;
      CO_TRY_ASSIGN(auto missing, wire::missing_nodes(root, lookup));
      if (const auto* b = cached(uuid)) {
        // What the map in hand shares needs not be fetched.
        std::set<wire::NodeHash> shared;
        for (const auto& inner : b->tree->inners)
          if (inner) shared.insert(inner->leaves.begin(), inner->leaves.end()), shared.insert(inner->hash);
        std::erase_if(missing, [&](const auto& h) { return shared.contains(h); });
        if (missing.empty()) co_return reject("inconsistent METADATA nodes");
      }
      if (missing.size() > model::kMdFetchNodes) missing.resize(model::kMdFetchNodes);
      model::MdFetch request{table, uuid, {}};
      for (const auto& h : missing) request.hashes.emplace_back(wire::view(h));
      CO_TRY_ASSIGN(const auto bytes, co_await core.query(from, kRpc.md_fetch, wire::encode(request), stall));
      CO_TRY_ASSIGN(auto reply, wire::decode<model::MdFetchReply>(bytes));
      const auto before = nodes.size();
      for (auto& n : reply.nodes)
        if (!n.empty()) nodes.emplace(wire::hash_of_node(n), std::move(n));
      if (nodes.size() == before) co_return reject("none of the requested nodes");
    }
  }

  static std::unexpected<base::Error> reject(const char* why) { return base::fail(Code::unavailable, why); }

  // The map in hand, if it is of this table and not of an earlier one with the same name.
  const wire::MetadataFile* cached(const model::TableUuid& uuid) const {
    const auto it = core.maps.find(table);
    return it != core.maps.end() && it->second.map->table == uuid ? &it->second : nullptr;
  }
};

io::Task<MdClient::MapPtr> get_in_rounds(GetRounds rounds) {
  for (;;) {
    CO_TRY_ASSIGN(auto map, co_await rounds.round());
    if (map) co_return map;
    CO_TRY(co_await rounds.pause());
  }
}

}  // namespace

void MdClient::get(const std::string& table, model::TxnSeq at_least, base::Duration timeout, Done<MapPtr> done,
                   bool stale_ok) {
  GetRounds rounds{{*core_, core_->now() + timeout}, table, at_least, std::min(timeout, kMdAttempt), stale_ok};
  core_->tasks.run(get_in_rounds(std::move(rounds)), std::move(done));
}

}  // namespace cantle::client
