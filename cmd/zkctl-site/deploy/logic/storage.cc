#include "cmd/zkctl-site/deploy/logic/storage.h"

#include <sstream>

namespace cantle::deploy {
namespace {

constexpr const char* kDefaultDataPath = "/var/lib/cantle";
constexpr const char *kSettingsPath = "/etc/cantle", *kDeployStatePath = "/var/lib/cantle-deploy",
                     *kSoftwarePath = "/usr";
constexpr size_t kFilesMib = 8;
constexpr size_t kJavaMib = 400;
constexpr size_t kStoreMib = 512;  // partd's reserve of 256 MiB, and its first journal segments

struct Volume {
  std::string mount{};  // empty: the host did not report it
  size_t free_mib = 0;
};

// The facts are PATH FREE-MIB MOUNT-POINT.
Volume volume_of(const HostState& host, const std::string& path) {
  Volume volume;
  for (const auto& fact : host.facts.about("storage", path)) {
    std::istringstream words(fact);
    std::getline(words >> volume.free_mib >> std::ws, volume.mount);
  }
  return volume;
}

std::string zookeeper_directory(const HostState& host) {
  return "/var/lib/cantle-zookeeper/" + std::to_string(host.number);
}

// Whether each data directory has yet to be created.
std::map<std::string, bool> data_directories(const HostState& host) {
  std::map<std::string, bool> found;
  for (const auto& path : host.other_directories) found[path] = false;
  for (const auto& id : host.partds) found[host.disks.at(id) + "/" + id] = host.facts.has("missing", id);
  if (host.metadata) found[kDefaultDataPath + ("/" + host.mdserver())] = host.facts.has("missing", host.mdserver());
  if (host.has_zookeeper()) found[zookeeper_directory(host)] = !host.facts.has("installed", "zookeeper-data");
  return found;
}

// Of the servers that have a disk from --disks.
std::map<std::string, std::string> mounts_by_server(const HostState& host) {
  std::map<std::string, std::string> mounts;
  for (const auto& id : host.partds)
    if (const auto& disk = host.disks.at(id); disk != kDefaultDataPath)
      mounts[id] = volume_of(host, disk + "/" + id).mount;
  return mounts;
}

void check_mounted(const State& state, const HostState& host, StorageFindings& found) {
  for (const auto& mount : host.facts.all("unmounted"))
    found.problems.push_back(mount + " is in /etc/fstab, but is not mounted; mount it");
  if (const auto mount = host.facts.one("zookeeper-unmounted");
      host.has_zookeeper() && !mount.empty() && !host.facts.has("unmounted", mount) &&
      !host.facts.has("installed", "zookeeper-data") && host.number != state.reset_zookeeper)
    found.problems.push_back("ZooKeeper's data is on " + mount +
                             ", which is not mounted; mount it, or give up that disk with --reset-zookeeper " +
                             host.address);
  found.unmounted = !found.problems.empty();
  for (const auto& mount : host.facts.all("unlisted"))
    found.advice.push_back(mount + " is not in /etc/fstab; add it, so that the units wait for it at boot");
}

void check_disks(const State& state, const HostState& host, StorageFindings& found) {
  std::set<std::string> named;
  for (const auto& [id, mount] : mounts_by_server(host)) {
    const auto& disk = host.disks.at(id);
    const bool is_new = host.facts.has("missing", id);
    if (mount != "/" || (is_new && state.cluster.known.contains(id)) || !named.insert(disk).second) continue;
    const auto text = disk + " is on the root file system";
    if (is_new)
      found.problems.push_back(text + "; mount its disk, or a bind mount if you mean to use the root disk");
    else
      found.advice.push_back(text + ", so " + id + " can fill that; check that no disk should be mounted there");
  }
}

void check_space(const State& state, const HostState& host, StorageFindings& found) {
  const size_t package_mib = state.needs_package(host) ? state.package_mib : 0;
  const size_t java_mib = host.has_zookeeper() && !host.facts.has("installed", "zookeeper") ? kJavaMib : 0;
  std::map<std::string, size_t> needed{{kSettingsPath, kFilesMib}, {kDeployStatePath, kFilesMib + package_mib}};
  if (package_mib + java_mib != 0) needed[kSoftwarePath] = package_mib + java_mib;
  for (const auto& [path, is_new] : data_directories(host)) needed[path] = is_new ? kStoreMib : 0;
  struct Use {
    size_t free_mib = 0, needed_mib = 0;
  };
  std::map<std::string, Use> uses;
  for (const auto& [path, mib] : needed) {
    const auto volume = volume_of(host, path);
    if (volume.mount.empty()) continue;
    uses[volume.mount].free_mib = volume.free_mib;
    uses[volume.mount].needed_mib += mib;
  }
  for (const auto& [mount, use] : uses) {
    const auto text = "the file system on " + mount + " has " + std::to_string(use.free_mib) + " MiB free";
    if (host.facts.has("read-only", mount))
      found.problems.push_back("the file system on " + mount + " is read-only; repair it and mount it for writing");
    else if (use.free_mib < use.needed_mib)
      found.problems.push_back(text + ", but this deploy needs " + std::to_string(use.needed_mib) + " MiB; free space");
    else if (use.free_mib < kStoreMib)
      found.advice.push_back(text + "; add space, because servers stop writing on a full disk");
  }
}

}  // namespace

Words storage_paths(const HostState& host) {
  Words paths{kSettingsPath, kDeployStatePath, kSoftwarePath};
  for (const auto& entry : data_directories(host)) paths.push_back(entry.first);
  return paths;
}

StorageFindings check_storage(const State& state, const HostState& host) {
  StorageFindings found;
  check_mounted(state, host, found);
  if (found.unmounted) return found;  // the other checks would describe the wrong file system
  check_disks(state, host, found);
  check_space(state, host, found);
  return found;
}

std::string zookeeper_mount(const HostState& host) {
  const auto mount = volume_of(host, zookeeper_directory(host)).mount;
  return mount == "/" ? "" : mount;
}

}  // namespace cantle::deploy
