#include "cmd/zkctl-site/setup/host_layout.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <cctype>

#include "lib/common/base/printable.h"
#include "lib/control/zkctl/command_line.h"

namespace cantle::zkctl::setup {
namespace {

constexpr size_t kServerMemoryMibMin = 128;  // as in partd

std::string without_final_slash(const std::string& path) { return path.substr(0, path.find_last_not_of('/') + 1); }

std::vector<std::string> disks_of(const HostLayout& layout) {
  std::vector<std::string> disks;
  for (const auto& server : layout.current())
    if (std::ranges::count(disks, server.disk) == 0) disks.push_back(server.disk);
  return disks;
}

// The servers in `before` may still be running, so their ports are skipped.
void add_host_server(HostLayout& layout, const std::string& disk, const std::vector<HostServer>& before) {
  do {
    HostServer server{layout.servers.size(), disk};
    server.removed = std::ranges::count(before, server.port_offset(), &HostServer::port_offset) > 0;
    layout.servers.push_back(server);
  } while (layout.servers.back().removed);
}

base::Status validate_disk(const std::string& disk) {
  const auto plain = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '/' || c == '.' || c == '_' || c == '-';
  };
  if (!disk.starts_with('/') || !std::ranges::all_of(disk, plain))
    return base::fail(base::Code::usage,
                      "--disks needs absolute paths of letters, digits and ._-, not " + base::excerpt(disk));
  for (const char* hidden : {"/dev/", "/home/", "/root/", "/tmp/", "/var/tmp/"})
    if ((disk + "/").starts_with(hidden))
      return base::fail(base::Code::usage, "the units cannot use " + disk + "; mount the disk below /srv or /mnt");
  return base::ok();
}

}  // namespace

std::string HostServer::id(size_t host) const {
  return "p" + std::to_string(host) + (index == 0 ? "" : "-" + std::to_string(index + 1));
}

std::vector<HostServer> HostLayout::current() const {
  auto list = servers;
  std::erase_if(list, [](const HostServer& server) { return server.removed; });
  return list;
}

HostLayout HostLayout::for_new_host() const {
  HostLayout layout{{}, gateways, memory_mib};
  for (const auto& server : current()) add_host_server(layout, server.disk, {});
  return layout;
}

base::Status HostLayout::spread(size_t count, std::vector<std::string> disks) {
  const auto before = current();
  if (disks.empty()) disks = disks_of(*this);
  for (auto& disk : disks) disk = without_final_slash(disk);
  if (count == 0) count = std::max(before.size(), disks.size());
  if (count < disks.size() || count > kHostServersMax)
    return base::fail(base::Code::usage, "a host needs a server for each disk, and can have " +
                                             std::to_string(kHostServersMax) + "; change --servers or --disks");
  // The disks that have the most servers keep any odd ones.
  std::ranges::stable_sort(disks, std::greater(),
                           [&](const auto& disk) { return std::ranges::count(before, disk, &HostServer::disk); });
  std::vector<std::string> places;
  while (places.size() < count) places.push_back(disks[places.size() % disks.size()]);
  for (const auto& server : before) {
    if (const auto place = std::ranges::find(places, server.disk); place != places.end())
      places.erase(place);
    else
      servers[server.index].removed = true;
  }
  for (const auto& disk : places) add_host_server(*this, disk, before);
  return base::ok();
}

base::Status HostLayout::replace_disk(const std::string& disk) {
  const auto before = current();
  const auto path = without_final_slash(disk);
  if (std::ranges::count(before, path, &HostServer::disk) == 0)
    return base::fail(base::Code::not_found, "the host has no disk " + base::excerpt(disk) + "; name one of " +
                                                 absl::StrJoin(disks_of(*this), ", "));
  for (const auto& server : before) {
    if (server.disk != path) continue;
    servers[server.index].removed = true;
    add_host_server(*this, path, before);
  }
  return base::ok();
}

base::Status HostLayout::validate() const {
  const size_t count = current().size();
  for (const auto& server : servers) TRY(validate_disk(server.disk));
  if (count == 0 || count > kHostServersMax || gateways == 0 || gateways > kHostGatewaysMax)
    return base::fail(base::Code::usage, "a host needs 1 to " + std::to_string(kHostServersMax) + " servers and 1 to " +
                                             std::to_string(kHostGatewaysMax) + " gateways");
  if (memory_mib != 0 && memory_mib / count < kServerMemoryMibMin)
    return base::fail(base::Code::usage, "--memory-mib must be at least " + std::to_string(kServerMemoryMibMin) +
                                             " for each of a host's " + std::to_string(count) + " servers");
  return base::ok();
}

void HostLayout::write(cantle::coord::Lines& lines, const std::string& prefix) const {
  for (const auto& server : servers) {
    const auto key = prefix + "-server" + std::to_string(server.index + 1);
    if (servers.size() > 1 || server.disk != kDefaultDisk) lines.add(key, server.disk);
    if (server.removed) lines.word(key + "-removed");
  }
  if (gateways != 1) lines.add(prefix + "-gateways", gateways);
  if (memory_mib != 0) lines.add(prefix + "-memory-mib", memory_mib);
}

base::Result<HostLayout> HostLayout::read(const cantle::coord::Lines& lines, const std::string& prefix) {
  HostLayout layout{{}};
  const auto key = [&] { return prefix + "-server" + std::to_string(layout.servers.size() + 1); };
  while (const auto* disk = lines.find(key()))
    layout.servers.push_back({layout.servers.size(), *disk, lines.has_word(key() + "-removed")});
  if (layout.servers.empty()) layout.servers.emplace_back();
  TRY_ASSIGN(layout.gateways, lines.number_or(prefix + "-gateways", 1));
  TRY_ASSIGN(layout.memory_mib, lines.number_or(prefix + "-memory-mib", 0));
  TRY(layout.validate());
  return layout;
}

}  // namespace cantle::zkctl::setup
