#include "cmd/mdserver/meta/service.h"

#include "cmd/mdserver/meta/chores.h"
#include "cmd/mdserver/meta/hint.h"

namespace cantle::meta {

using base::Code;

Service::Service(Host& host) : host_(host), chores_(std::make_unique<Chores>(host)) {}
Service::~Service() = default;

void Service::start() {
  for (const auto& [uuid, table] : host_.files().tables())
    if (model::validate_table_name(table.name)) (void)open(table.name);
  tick();
}

void Service::on_event(coord::Event event) {
  if (event != coord::Event::expired) {
    if (event == coord::Event::connected) {
      list_tables();
      for (const auto& [name, agent] : tables_) agent->hint();
    }
    return;
  }
  armed_ = false;
  for (const auto& [name, agent] : tables_) agent->session_lost();
}

bool Service::ready() const {
  if (!listed_) return false;
  for (const auto& [name, agent] : tables_)
    if (agent->live() != nullptr && !agent->live()->machine().confirmed() && !agent->live()->machine().regressed())
      return false;
  return true;
}

TableAgent* Service::table(const std::string& name) {
  const auto it = tables_.find(name);
  return it != tables_.end() ? it->second.get() : nullptr;
}

base::Result<TableAgent*> Service::open(const std::string& name) {
  if (auto* there = table(name)) return there;
  TRY(model::validate_table_name(name));
  if (tables_.size() >= kTablesMax)
    return base::fail(Code::overloaded,
                      "too many tables on this metadata server (limit " + std::to_string(kTablesMax) + ")");
  auto& slot = tables_[name];
  slot = std::make_unique<TableAgent>(host_, name);
  slot->hint();
  return slot.get();
}

void Service::tick() {
  host_.timers().after(kAgentTick, lifetime_.guard([this] { tick(); }));
  const auto now = host_.timers().now();
  if (now >= next_list_) list_tables();
  if (now >= next_flush_) {
    next_flush_ = now + kTablesPoll;
    host_.files().flush();
  }
  drop_pruner_.tick();
  const auto primaries = group_primaries(tables_);
  size_t unused = 0;
  for (const auto& [name, agent] : tables_) unused += agent->unused_tables();
  for (auto it = tables_.begin(); it != tables_.end();) {
    auto& agent = *it->second;
    agent.tick();
    agent.forget_unused(unused > kDroppedMapsMax && chores_->driving(it->first).empty());
    const auto primary = primaries.find(it->first);
    chores_->tick(agent, primary != primaries.end() ? table(primary->second) : nullptr);
    if (agent.gone()) {
      chores_->forget(it->first);
      it = tables_.erase(it);
    } else {
      ++it;
    }
  }
}

void Service::list_tables() {
  if (listing_) return;
  listing_ = true;
  next_list_ = host_.timers().now() + kTablesPoll;
  const auto path = host_.layout().distributions();
  host_.session().sync(path, lifetime_.guard([this, path](base::Result<base::Nothing> synced) {
    if (!synced) {
      listing_ = false;
      return;
    }
    auto watch = hint_watch(armed_, lifetime_, [this] { list_tables(); });
    host_.session().children(path, std::move(watch), lifetime_.guard([this](base::Result<coord::Children> names) {
      listing_ = false;
      if (!names) {
        armed_ = false;
        return;
      }
      listed_ = true;
      for (const auto& name : names->names)
        if (const auto d = coord::parse_distribution(name); d && d->keyspace == model::Keyspace::range)
          (void)open(d->table);
    }));
  }));
}

// --- methods ------------------------------------------------------------------------------------------------

template <class Reply>
TableAgent* Service::open_or_fail(const std::string& name, const Done<Reply>& done) {
  const auto agent = open(name);
  if (!agent) done(base::fail(agent.error()));
  return agent.value_or(nullptr);
}

template <class Reply>
void Service::look_up(const std::string& name, std::function<base::Result<Reply>(TableAgent&)> ask, Done<Reply> done) {
  auto* agent = open_or_fail(name, done);
  if (agent == nullptr) return;
  auto first = ask(*agent);
  const bool maybe_later =
      !first && (first.error().code == Code::unavailable || first.error().code == Code::no_such_table);
  if (!maybe_later || !host_.session().connected()) return done(std::move(first));
  // It may have been made, or changed, a moment ago: look before saying no.
  agent->read_config([this, name, ask = std::move(ask), done = std::move(done)](const proto::ConfigAnswer&) {
    auto* again = table(name);
    if (again == nullptr) return done(base::fail(Code::no_such_table, "table " + name + " does not exist"));
    done(ask(*again));
  });
}

void Service::change(const model::MdChange& request, Done<model::MdChangeReply> done) {
  if (auto* agent = open_or_fail(request.table, done)) agent->change(request, std::move(done));
}

void Service::store(const model::MdStore& request, Done<model::MdStoreReply> done) {
  if (auto* agent = open_or_fail(request.table, done)) agent->store(request, std::move(done));
}

void Service::abort(const model::MdAbort& request) {
  if (auto* agent = table(request.table)) agent->abort(request);
}

void Service::outcome(const model::MdOutcome& request, Done<model::MdOutcomeReply> done) {
  if (auto* agent = open_or_fail(request.table, done)) agent->outcome(request, std::move(done));
}

void Service::find(const model::MdFind& request, Done<model::MdFindReply> done) {
  look_up<model::MdFindReply>(
      request.table, [request](TableAgent& a) { return a.find(request); }, std::move(done));
}

void Service::get(const model::MdGet& request, Done<model::MdGetReply> done) {
  look_up<model::MdGetReply>(
      request.table, [request](TableAgent& a) { return a.get(request); }, std::move(done));
}

void Service::discover(const model::MdDiscover& request, Done<model::MdDiscoverReply> done) {
  look_up<model::MdDiscoverReply>(
      request.table, [request](TableAgent& a) { return a.discover(request); }, std::move(done));
}

base::Result<model::MdFetchReply> Service::fetch(const model::MdFetch& request) {
  if (request.hashes.size() > model::kMdFetchNodes)
    return base::fail(Code::too_large, "md.fetch takes at most " + std::to_string(model::kMdFetchNodes) + " hashes");
  model::MdFetchReply reply;
  size_t bytes = 0;
  for (const auto& raw : request.hashes) {
    TRY_ASSIGN(const auto hash, wire::node_hash(raw));
    const auto node = host_.files().has_node(hash) ? host_.files().node(hash) : nullptr;
    if (node && !reply.nodes.empty() && bytes + node->size() > model::kMdFetchBytes) break;
    bytes += node ? node->size() : 0;
    reply.nodes.push_back(node ? *node : std::string());
  }
  return reply;
}

base::Result<model::MdFetchReply> Service::fetch_within_table(const model::MdFetch& request) {
  TRY_ASSIGN(auto reply, fetch(request));
  const auto own = host_.files().nodes_of(request.table);
  for (size_t i = 0; i < reply.nodes.size(); ++i)
    if (!own.contains(*wire::node_hash(request.hashes[i]))) reply.nodes[i].clear();
  return reply;
}

void Service::restore(const model::MdRestore& request, Done<model::MdStoreReply> done) {
  if (auto* agent = open_or_fail(request.table, done)) agent->restore(request.map, std::move(done));
}

void Service::join(const model::MdJoin& request, Done<model::MdMembersReply> done) {
  if (auto* agent = open_or_fail(request.table, done)) agent->join(std::move(done));
}

void Service::leave(const model::MdLeave& request, Done<model::MdMembersReply> done) {
  if (auto* agent = open_or_fail(request.table, done)) agent->leave(request.server, std::move(done));
}

std::vector<model::MdTableStatus> Service::status() const {
  std::vector<model::MdTableStatus> out;
  for (const auto& [name, agent] : tables_) {
    if (agent->live() == nullptr) continue;
    auto s = agent->status();
    s.driving = chores_->driving(name);
    out.push_back(std::move(s));
  }
  return out;
}

}  // namespace cantle::meta
