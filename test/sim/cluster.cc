#include "test/sim/cluster.h"

#include "test/sim/daemons.h"

namespace cantle::sim {

namespace {

// Watches the effects of one run of a partd.
class EffectObserver {
 public:
  EffectObserver(Watchers& watchers, Host& host) : watchers_(watchers), host_(host) {}

  void operator()(const proto::push::Effect& effect) {
    if (!host_.partd.alive()) return;
    if (host_.number.value == 0) {
      host_.number = host_.partd_node->identity().number;
      host_.wiped = false;
    }
    if (const auto* drop = std::get_if<proto::push::Drop>(&effect))
      watchers_.dropping(host_, {drop->partition, drop->assignment}, drop->why);
    if (const auto* reply = std::get_if<proto::push::Reply>(&effect)) ends(requests_, reply->request);
    if (const auto* forward = std::get_if<proto::push::Forward>(&effect)) ends(requests_, forward->request);
    if (const auto* answer = std::get_if<proto::push::Answer>(&effect)) ends(calls_, answer->call);
  }

 private:
  void ends(std::set<uint64_t>& ended, uint64_t id) {
    if (!ended.insert(id).second) watchers_.violation(host_.id.name + " answered a request twice");
  }

  Watchers& watchers_;
  Host& host_;
  std::set<uint64_t> requests_, calls_;
};

}  // namespace

Host::Host(Scheduler& scheduler, const std::string& name)
    : id{name},
      clock(std::make_shared<HostClock>()),
      medium(scheduler, name),
      partd(scheduler, name, "partd", clock),
      push(scheduler, name, "push", clock) {}
Host::~Host() = default;

Cluster::Cluster(uint64_t seed)
    : scheduler(seed), network(scheduler), coord(scheduler), maps(scheduler, network, coord, {"m1", "m2", "m3"}) {}
Cluster::~Cluster() = default;

Host& Cluster::add_host(const std::string& name) {
  auto& slot = hosts[name];
  slot = std::make_unique<Host>(scheduler, name);
  Host& host = *slot;
  // Dead at first, so that every start is a restart. A death is followed by a burial, on an event of its own: the
  // code that was running when the process died may still be on the stack.
  host.partd.kill();
  host.push.kill();
  host.medium.on_power_loss([this, &host] { power_cut(host); });
  host.partd.on_death([this, &host] {
    if (watchers.partd_dying && host.partd_node) watchers.partd_dying(host);
    scheduler.after(0ns, [&host, life = host.partd.life()] {
      if (!host.partd.alive() && host.partd.life() == life) host.partd_node.reset();
    });
  });
  host.push.on_death([this, &host] {
    scheduler.after(0ns, [&host, life = host.push.life()] {
      if (!host.push.alive() && host.push.life() == life) host.push_node.reset();
    });
  });
  return host;
}

HostParts Cluster::parts(Host& host, Process& process) {
  return {process, network, coord, times, host.medium, host.index, &host.positions};
}

void Cluster::start_partd(Host& host) {
  if (host.partd.alive() || host.gone) return;
  host.partd_node.reset();
  ++host.starts;
  host.partd.restart();
  partd::Config config;
  config.engine = engine;
  config.timing = timing;
  config.scrub = {scrub ? 1024U : 0U, 1};
  config.on_push_effect = EffectObserver(watchers, host);
  const auto failed = [this, &host](const base::Error& error) {
    if (error.code == base::Code::identity) host.exit_text = error.text;
    if (error.code == base::Code::cancelled) watchers.violation(host.id.name + ": " + error.text);
  };
  host.partd_node = std::make_unique<PartdNode>(parts(host, host.partd), std::move(config), failed);
  if (const auto* opened = host.partd_node->engine()) watchers.recovered(host, opened->report());
}

void Cluster::start_push(Host& host) {
  if (host.push.alive() || host.gone) return;
  host.push_node.reset();
  host.push.restart();
  host.push_node = std::make_unique<PushNode>(parts(host, host.push));
}

void Cluster::kill_partd(Host& host) { host.partd.kill(); }
void Cluster::kill_push(Host& host) { host.push.kill(); }

Host* Cluster::with_number(model::ServerNumber number) {
  for (auto& [name, h] : hosts)
    if (h->number == number) return h.get();
  return nullptr;
}

void Cluster::wipe(Host& host) {
  host.partd_node.reset();
  host.push_node.reset();
  host.wiped = true;
  host.wiped_at = scheduler.now();
  host.number = {};
  host.medium.wipe();
  host.index.clear();
  host.positions.clear();
  host.last_held.clear();
}

void Cluster::power_cut(Host& host) {
  host.partd.kill();
  host.push.kill();
  // After the burial, which closes files and drops what was in memory.
  scheduler.after(1ns, [&host] {
    if (!host.partd.alive() && !host.push.alive()) host.medium.power_cut();
  });
}

}  // namespace cantle::sim
