// MdClient::get: brings the current map here, verified.
#include <algorithm>

#include "lib/client/metadata/md_client_core.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::client {
namespace {

using base::Code;

// Rounds of: read TableConfig (unless stale_ok and the service is away), md.get, md.fetch for what is missing.
struct Get : MdRounds<Get> {
  std::string table;
  model::TxnSeq at_least;
  base::Duration stall{};  // once a server is delivering the map, only a lack of progress ends the transfer
  bool stale_ok = false;
  MdClient::Done<MdClient::MapPtr> done;

  std::optional<model::TableConfig> config;
  std::set<model::ServerId> replied;  // in this round
  model::ServerId source;
  size_t denied = 0;  // servers that refused our credentials in this round
  model::MdGetReply reply;
  wire::NodeHash root{};
  std::map<wire::NodeHash, std::string> nodes;

  void fail(base::Error error) { done(base::fail(std::move(error))); }

  void begin() {
    const auto c = core.lock();
    if (!c) return;
    nodes.clear();
    config.reset();
    denied = 0;
    replied.clear();
    const auto known = c->configs.find(table);
    if (stale_ok && !c->session.connected() && known != c->configs.end()) {
      list = c->order(table, known->second.metadata_servers);
      return next();
    }
    c->read_config(
        table, std::min(deadline, c->now() + kMdAttempt),
        [self = shared_from_this()](base::Result<model::TableConfig> read) {
          const auto again = self->core.lock();
          if (!again) return;
          if (!read) {
            const auto last_known = again->configs.find(self->table);
            if (self->stale_ok && read.error().code == Code::unavailable && last_known != again->configs.end()) {
              self->list = again->order(self->table, last_known->second.metadata_servers);
              return self->next();
            }
            if (read.error().code != Code::unavailable) return self->fail(std::move(read).error());
            self->last = std::move(read).error();
            return self->wait();
          }
          self->got_config(*again, std::move(*read));
        });
  }

  void got_config(MdClient::Core& c, model::TableConfig read) {
    const auto in_hand = c.maps.find(table);
    if (in_hand != c.maps.end() && in_hand->second.map->table == read.table_uuid) {
      const auto& map = *in_hand->second.map;
      const bool behind =
          read.metadata_txnseq < map.txnseq || (read.metadata_txnseq == map.txnseq && read.metadata_txnid != map.txnid);
      if (behind)  // S36
        return fail(base::Error(Code::regressed, "the coordination service went back to txnseq " +
                                                     to_string(read.metadata_txnseq) + " of table " + table + " from " +
                                                     to_string(map.txnseq)));
      if (read.metadata_txnid == map.txnid && map.txnseq >= at_least) return done(in_hand->second.map);
    }
    list = c.order(table, read.metadata_servers);
    config = std::move(read);
    next();
  }

  void next() {
    const auto c = core.lock();
    if (!c) return;
    auto others = list;
    std::erase_if(others, [&](const auto& server) { return replied.contains(server); });
    model::MdGet request;
    request.table = table;
    request.stale_ok = stale_ok;
    request.min_txnseq = config ? std::max(at_least, config->metadata_txnseq) : at_least;
    if (const auto it = c->maps.find(table); it != c->maps.end()) request.have_txnid = it->second.map->txnid;
    auto hedge = c->hedge(others, kRpc.md_get, wire::encode(request), deadline);
    hedge.settles = [this, others](size_t i, const Hedge::Reply& bytes) { return settles(others[i], bytes); };
    hedge.exhausted = [self = shared_from_this()] {
      self->denied > 0 && self->denied == self->list.size() ? self->fail(self->last) : self->wait();
    };
    run_hedged(c->timers, std::move(hedge));
  }
  bool settles(const model::ServerId& from, const Hedge::Reply& bytes) {
    replied.insert(from);
    auto r = bytes ? wire::decode<model::MdGetReply>(*bytes) : base::fail(bytes.error());
    if (!r) {
      last = std::move(r).error().wrap(from.name);
      if (last.code == Code::denied) ++denied;
      return false;
    }
    source = from;
    got(from, std::move(*r));
    return true;
  }

  void got(const model::ServerId& from, model::MdGetReply r) {
    const auto c = core.lock();
    const auto hash = wire::node_hash(r.hash);
    if (!hash) return reject(from, "a hash of the wrong length");
    // What TableConfig names is the only valid file with that txnseq; one that is newer is looked up again.
    if (config && r.txnseq == config->metadata_txnseq &&
        (r.txnid != config->metadata_txnid || r.hash != config->metadata_hash))
      return reject(from, "a METADATA file that does not match TableConfig");
    if (config && r.txnseq > config->metadata_txnseq) return wait();
    const auto in_hand = c->maps.find(table);
    if (in_hand != c->maps.end() && in_hand->second.map->table == r.table_uuid &&
        r.txnseq < in_hand->second.map->txnseq)
      return reject(from, "a partition map older than the cached one");
    if (r.unchanged && in_hand != c->maps.end() && in_hand->second.map->txnid == r.txnid)
      return answer(*c, in_hand->second);
    root = *hash;
    for (auto& n : r.nodes) nodes.emplace(wire::hash_of_node(n), std::move(n));
    r.nodes.clear();
    reply = std::move(r);
    fetch(from);
  }

  void reject(const model::ServerId& from, const std::string& why) {
    last = base::Error(Code::unavailable, from.name + " answered with " + why);
    next();
  }

  const wire::MetadataFile* base(MdClient::Core& c) const {
    const auto it = c.maps.find(table);
    return it != c.maps.end() && it->second.map->table == reply.table_uuid ? &it->second : nullptr;
  }

  // The nodes that are missing: neither delivered nor in the map in hand.
  void fetch(const model::ServerId& from) {
    const auto c = core.lock();
    if (!c) return;
    const auto lookup = [this](const wire::NodeHash& h) -> const std::string* {
      const auto it = nodes.find(h);
      return it != nodes.end() ? &it->second : nullptr;
    };
    auto file = wire::decode_metadata(root, lookup, base(*c));
    if (file) return verified(*c, std::move(*file));
    if (file.error().code != Code::not_found) return reject(from, file.error().text);
    auto missing = wire::missing_nodes(root, lookup);
    if (!missing) return reject(from, missing.error().text);
    if (const auto* b = base(*c)) {
      // What the map in hand shares needs not be fetched.
      std::set<wire::NodeHash> shared;
      for (const auto& inner : b->tree->inners)
        if (inner) shared.insert(inner->leaves.begin(), inner->leaves.end()), shared.insert(inner->hash);
      std::erase_if(*missing, [&](const auto& h) { return shared.contains(h); });
      if (missing->empty()) return reject(from, "inconsistent METADATA nodes");
    }
    if (missing->size() > model::kMdFetchNodes) missing->resize(model::kMdFetchNodes);
    model::MdFetch request{table, reply.table_uuid, {}};
    for (const auto& h : *missing) request.hashes.emplace_back(wire::view(h));
    c->query(from, kRpc.md_fetch, wire::encode(request), stall, [self = shared_from_this(), from](const auto& bytes) {
      auto r = bytes ? wire::decode<model::MdFetchReply>(*bytes) : base::fail(bytes.error());
      const auto before = self->nodes.size();
      if (r)
        for (auto& n : r->nodes)
          if (!n.empty()) self->nodes.emplace(wire::hash_of_node(n), std::move(n));
      if (self->nodes.size() == before) return self->reject(from, r ? "none of the requested nodes" : r.error().text);
      self->fetch(from);
    });
  }

  void verified(MdClient::Core& c, wire::MetadataFile file) {
    if (file.map->txnid != reply.txnid || file.map->txnseq != reply.txnseq || file.map->name != table) return wait();
    auto& slot = c.maps[table];
    slot = std::move(file);
    answer(c, slot);
  }

  void answer(MdClient::Core& c, const wire::MetadataFile& file) {
    c.answered[table] = source;
    if (file.map->txnseq < at_least) return wait();
    done(file.map);
  }

  void out_of_time() { done(base::fail(last)); }
};

}  // namespace

void MdClient::get(const std::string& table, model::TxnSeq at_least, base::Duration timeout, Done<MapPtr> done,
                   bool stale_ok) {
  auto get = std::make_shared<Get>();
  get->core = core_;
  get->table = table;
  get->at_least = at_least;
  get->deadline = core_->now() + timeout;
  get->stall = std::min(timeout, kMdAttempt);
  get->stale_ok = stale_ok;
  get->done = std::move(done);
  get->begin();
}

}  // namespace cantle::client
