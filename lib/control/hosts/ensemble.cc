#include "lib/control/hosts/ensemble.h"

#include <algorithm>
#include <sstream>

#include "lib/common/coord/zookeeper/zk_hosts.h"
#include "lib/common/io/conn.h"
#include "lib/common/io/loop.h"
#include "lib/control/hosts/server_hosts.h"

namespace cantle::hosts {
namespace {

constexpr size_t kSrvrReplyMax = 4096;

void add_server(std::vector<EnsembleServer>& servers, const std::string& host, uint16_t port) {
  io::Address address;
  address.host = canonical_name(host);
  address.port = port;
  if (std::ranges::count(servers, address, &EnsembleServer::address) == 0) servers.push_back({address});
}

// A voter's line is server.N=HOST:PORT:PORT:participant[;CLIENT-ADDRESS]. The client address is never a TLS-only port.
Ensemble configured_voters(std::string_view config, uint16_t default_port, bool tls) {
  Ensemble ensemble;
  std::istringstream lines{std::string(config)};
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with("server.") || !line.contains(":participant")) continue;
    ++ensemble.voters;
    const auto value = line.substr(line.find('=') + 1);
    const auto host = value.substr(0, value.find(':', value.starts_with('[') ? value.find(']') : 0));
    const size_t semicolon = value.find(';');
    const auto client = io::parse_address(semicolon == std::string::npos || tls ? "" : value.substr(semicolon + 1));
    add_server(ensemble.servers, client && !io::is_wildcard(*client) ? client->host : host,
               client ? client->port : default_port);
    std::istringstream ports(value.substr(host.size()));
    char colon = 0;
    if (uint16_t quorum = 0, election = 0; ports >> colon >> quorum >> colon >> election) {
      ensemble.servers.back().quorum_address = host + ":" + std::to_string(quorum);
      ensemble.servers.back().election_address = host + ":" + std::to_string(election);
    }
  }
  return ensemble;
}

}  // namespace

Ensemble find_ensemble(std::string_view url, std::string_view config) {
  const auto target = coord::zk::parse_url(url);
  if (!target) return {};
  std::vector<EnsembleServer> listed;
  for (const auto& [host, port] : target->servers) add_server(listed, host, static_cast<uint16_t>(std::stoul(port)));
  auto ensemble = configured_voters(config, listed.front().address.port, target->tls);
  ensemble.tls = target->tls;
  for (auto& server : listed)
    for (const auto& voter : ensemble.servers)
      if (voter.address == server.address) server = voter;
  if (ensemble.servers.size() <= listed.size()) ensemble.servers = std::move(listed);
  return ensemble;
}

route::HostQuorum ensemble_quorum(const Ensemble& ensemble) {
  route::HostQuorum quorum;
  std::set<std::string> names;
  for (const auto& server : ensemble.servers) {
    if (server.mode == "observer") continue;
    names.insert(server.address.host);
    quorum.members.push_back({{server.address.host}, server.mode.empty() ? server.name() + " " + server.error : ""});
  }
  const size_t voters = ensemble.voters != 0 ? ensemble.voters : quorum.members.size();
  // A server that is joining or has been removed also calls itself a follower, but has no vote.
  const size_t serving = std::ranges::count(quorum.members, std::string(), &route::QuorumMember::problem);
  quorum.needed = model::majority(voters) + serving - std::min(serving, voters);
  quorum.designed = route::designed_failures(voters, names.size());
  return quorum;
}

class EnsembleProbe::Request final : io::ConnHandler {
 public:
  Request(io::Loop& loop, EnsembleServer& server, bool tls)
      : server_(server), conn_(io::Conn::connect(loop, server.address, *this, tls ? loop.tls() : nullptr)) {
    server_.error = "does not answer: timed out";
  }
  bool done() const { return !conn_; }

 private:
  void on_connected(io::Conn& conn) override { conn.write("srvr"); }
  void on_bytes(io::Conn&, std::string_view bytes) override {
    reply_.append(bytes);
    if (reply_.size() > kSrvrReplyMax) finish("");
  }
  void on_eof(io::Conn&) override { finish("it closed the connection"); }
  void on_closed(io::Conn&, const base::Error& why) override { finish(why.text); }

  void finish(const std::string& failure) {
    const auto mode = coord::Lines::parse(reply_).get("Mode");
    const bool serves = mode == "leader" || mode == "follower" || mode == "observer" || mode == "standalone";
    server_.answered = !reply_.empty();
    server_.mode = serves ? mode : "";
    server_.error = serves ? "" : server_.answered ? "is not serving requests" : "does not answer: " + failure;
    conn_.reset();
  }

  EnsembleServer& server_;
  std::string reply_;
  std::unique_ptr<io::Conn> conn_;
};

EnsembleProbe::EnsembleProbe(io::Loop& loop, Ensemble ensemble, base::Duration timeout)
    : ensemble_(std::move(ensemble)), deadline_(loop, [this] { requests_.clear(); }) {
  for (auto& server : ensemble_.servers) requests_.emplace_back(loop, server, ensemble_.tls);
  deadline_.start(timeout);
}

EnsembleProbe::~EnsembleProbe() = default;

bool EnsembleProbe::done() const { return std::ranges::all_of(requests_, &Request::done); }

}  // namespace cantle::hosts
