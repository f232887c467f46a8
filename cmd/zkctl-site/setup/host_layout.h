// HostLayout: the partition servers and gateways of one host.
//
// A server's position in the list gives its ID and port, so removed servers stay listed.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/coord/layout.h"

namespace cantle::zkctl::setup {

constexpr const char* kDefaultDisk = "/var/lib/cantle";
constexpr size_t kServerPorts = 64;

struct HostServer {
  size_t index = 0;
  std::string disk = kDefaultDisk;
  bool removed = false;

  std::string id(size_t host) const;  // p3, p3-2, p3-3, ...
  std::string directory(size_t host) const { return disk + "/" + id(host); }
  size_t port_offset() const { return index % kServerPorts; }
};

struct HostLayout {
  std::vector<HostServer> servers{HostServer()};
  size_t gateways = 1;    // of each kind that the site has
  size_t memory_mib = 0;  // of all its partition servers; 0: as in cantle.conf

  std::vector<HostServer> current() const;
  HostLayout for_new_host() const;
  // Keeps as many servers as it can. A `count` of 0 and empty `disks` mean as before.
  base::Status spread(size_t count, std::vector<std::string> disks);
  base::Status replace_disk(const std::string& disk);
  base::Status validate() const;

  // Defaults are left out.
  void write(cantle::coord::Lines& lines, const std::string& prefix) const;
  static base::Result<HostLayout> read(const cantle::coord::Lines& lines, const std::string& prefix);
};

}  // namespace cantle::zkctl::setup
