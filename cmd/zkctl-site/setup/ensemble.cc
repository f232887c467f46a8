#include "cmd/zkctl-site/setup/ensemble.h"

#include <absl/strings/str_replace.h>

#include "lib/common/coord/zookeeper/zk_acl.h"

namespace cantle::zkctl::setup {
namespace {

constexpr const char* kEnsembleConfig =
    R"(# ZooKeeper settings; see cantle-install(7). The unit adds dataDir and the members.
# A silent leader is replaced after syncLimit ticks.
tickTime=250
syncLimit=10
initLimit=120
minSessionTimeout=500
maxSessionTimeout=60000
autopurge.purgeInterval=1
autopurge.snapRetainCount=5
maxClientCnxns=1000
admin.enableServer=false
4lw.commands.whitelist=srvr
standaloneEnabled=false
reconfigEnabled=true
)";

constexpr const char* kEnsembleUnit = R"(# Written by zkctl setup. Use systemctl edit to change it.
[Unit]
Description=ZooKeeper server {id} of a cantle cluster
Documentation=man:cantle-install(7)
# With default dependencies, multi-user.target would wait for this unit's disk and network.
DefaultDependencies=no
Requires=sysinit.target
After=basic.target network-online.target nss-lookup.target
Wants=network-online.target
RequiresMountsFor=%S/cantle-zookeeper/{id}
Conflicts=shutdown.target
Before=shutdown.target mdserver@m{id}.service partd@p{id}.service
StartLimitIntervalSec=0

[Service]
Type=exec
StateDirectory=cantle-zookeeper/{id}
StateDirectoryMode=0750
WorkingDirectory=%S/cantle-zookeeper/{id}
# zoo.sh needs its own copy of /etc/hosts. Reloading updates the copy.
# It is in a private /etc made of links, because a mount on the file would vanish when an editor replaces it.
RuntimeDirectory=cantle-zookeeper
BindReadOnlyPaths=/etc:%t/cantle-zookeeper/system -%t/cantle-zookeeper/etc:/etc
# zoo.mount names the mount point of the data, which need not be in /etc/fstab. The sandbox would hide its absence.
ExecStartPre=+sh -c '[ ! -e "$$0" ] || xargs -a "$$0" -d "\\n" mountpoint' "{config}/zoo.mount"
ExecStartPre=sh -ec 'cd %t/cantle-zookeeper; mkdir etc; find %t/cantle-zookeeper/system -mindepth 1 -maxdepth 1 \
  -name hosts -o -type l -exec cp -P -t etc {} + -o -exec ln -s -t etc {} +'
ExecStart=bash "{config}/zoo.sh" start "{config}" {id} {address}
ExecReload=bash "{config}/zoo.sh" reload "{config}" {id} {address}
SuccessExitStatus=143
Restart=always
RestartSec=3s
User={user}
UMask=0027
LimitNOFILE=65536
LimitCORE=0
NoNewPrivileges=yes
CapabilityBoundingSet=
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes

[Install]
WantedBy=multi-user.target
)";

}  // namespace

std::string ensemble_config(const std::string& credentials) {
  return kEnsembleConfig + ensemble_admin_line(credentials);
}

std::string ensemble_admin_line(const std::string& credentials) {
  return "DigestAuthenticationProvider.superDigest=" + coord::zk::digest_id(credentials) + "\n";
}

std::string ensemble_tls_stage(const Plan& plan) {
  return plan.tls_stage == deploy::kTlsAccepted ? "accept\n"
         : plan.tls_stage == deploy::kTlsUsed   ? "use\n"
                                                : "require\n";
}

std::string ensemble_member(const Plan& plan, const Host& host) {
  return "server." + std::to_string(host.number) + "=" + host.endpoint(kPortZooKeeperQuorum) + ":" +
         std::to_string(kPortZooKeeperElection) + ";" +
         (plan.tls_stage == deploy::kTlsRequired ? Host{"127.0.0.1"}.endpoint(kPortZooKeeperLoopback)
                                                 : host.endpoint(kPortZooKeeper));
}

bool is_misbound(const Plan& plan, const std::string& member) {
  return member.contains(";0.0.0.0:") ||
         member.ends_with(":" + std::to_string(kPortZooKeeperLoopback)) != (plan.tls_stage == deploy::kTlsRequired);
}

std::string ensemble_members(const Plan& plan) {
  std::string text;
  for (const auto& host : plan.current_hosts())
    if (host.metadata) text += ensemble_member(plan, host) + "\n";
  return text;
}

std::string ensemble_unit(const Plan& plan, const Host& host) {
  return absl::StrReplaceAll(kEnsembleUnit, {{"{address}", host.address},
                                             {"{id}", std::to_string(host.number)},
                                             {"{config}", plan.config_dir},
                                             {"{user}", plan.user}});
}

}  // namespace cantle::zkctl::setup
