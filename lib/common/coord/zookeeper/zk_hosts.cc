#include "lib/common/coord/zookeeper/zk_hosts.h"

#include <algorithm>
#include <list>

#include "lib/common/base/integer.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/base/text.h"
#include "lib/common/coord/path.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/resolver.h"

namespace cantle::coord::zk {

using base::Code;
using base::fail;

namespace {

base::Result<std::pair<std::string, std::string>> parse_server(std::string_view text) {
  std::string host, port = "2181";
  const auto colon = text.rfind(':');
  if (text.starts_with('[')) {
    const auto end = text.find(']');
    if (end == text.npos) return fail(Code::invalid, "zk://: missing ] in " + std::string(text));
    host = text.substr(1, end - 1);
    if (end + 1 < text.size() && text[end + 1] == ':') port = text.substr(end + 2);
  } else {
    host = text.substr(0, colon);
    if (colon != text.npos) port = text.substr(colon + 1);
  }
  const auto n = base::parse_integer<uint16_t>(port).value_or(0);
  if (n == 0) return fail(Code::invalid, "zk://: bad port in " + std::string(text));
  if (host.empty()) return fail(Code::invalid, "zk://: no host in \"" + std::string(text) + "\"");
  return std::pair(host, port);
}

// Once there is an address, the remaining names get this long. The name of a lost host may never resolve.
constexpr base::Duration kLateNames = std::chrono::seconds(1);

class Resolution {
 public:
  Resolution(io::Loop& loop, const Target& target, std::function<void(base::Result<std::string>)> done,
             HostNames* names)
      : done_(std::move(done)), outstanding_(target.servers.size()), timer_(loop, [this] { finish(); }) {
    for (const auto& server : target.servers) {
      const auto found = [this, server, names](const io::Resolved& ips) {
        if (ips && names != nullptr)
          for (const auto& ip : *ips) (*names)[ip + ":" + server.second] = server.first;
        add(ips, server.second);
      };
      if (io::is_numeric_host(server.first))
        loop.defer(lifetime_.guard([found, ip = server.first] { found(std::vector{ip}); }));
      else
        lookups_.emplace_back(loop, server.first, found);
    }
  }

 private:
  void add(const io::Resolved& ips, const std::string& port) {
    if (!ips) last_error_ = ips.error().text;
    if (ips && addresses_.empty()) timer_.start(kLateNames);
    for (const auto& ip : ips.value_or(std::vector<std::string>{})) addresses_.push_back(ip + ":" + port);
    if (--outstanding_ == 0) finish();
  }
  void finish() {
    const auto done = std::exchange(done_, nullptr);
    if (!done) return;
    if (addresses_.empty()) return done(fail(Code::unavailable, "zk://: " + last_error_));
    done(odd_list(addresses_));
  }

  std::function<void(base::Result<std::string>)> done_;
  size_t outstanding_;
  std::vector<std::string> addresses_;
  std::string last_error_;
  std::list<io::Lookup> lookups_;
  io::Timer timer_;
  base::Lifetime lifetime_;
};

}  // namespace

base::Result<Target> parse_target(std::string_view text) {
  Target target;
  const auto slash = text.find('/');
  if (slash != text.npos && slash + 1 < text.size()) {
    target.chroot = text.substr(slash);
    TRY(validate_path(target.chroot));
  }
  for (const auto item : base::split(text.substr(0, slash), ',')) {
    TRY_ASSIGN(target.servers.emplace_back(), parse_server(item));
  }
  return target;
}

base::Result<Target> parse_url(std::string_view url) {
  if (!is_zookeeper_url(url)) return fail(Code::invalid, "a ZooKeeper URL must start with zk:// or zks://");
  TRY_ASSIGN(auto target, parse_target(url.substr(url.find("//") + 2)));
  target.tls = url.starts_with("zks://");
  return target;
}

std::string odd_list(std::vector<std::string> addresses) {
  std::sort(addresses.begin(), addresses.end());
  addresses.erase(std::unique(addresses.begin(), addresses.end()), addresses.end());
  if (addresses.size() % 2 == 0 && !addresses.empty()) addresses.push_back(addresses.front());
  std::string list;
  for (const auto& a : addresses) list.append(list.empty() ? "" : ",").append(a);
  return list;
}

std::shared_ptr<void> resolve(io::Loop& loop, const Target& target,
                              std::function<void(base::Result<std::string>)> done, HostNames* names) {
  return std::make_shared<Resolution>(loop, target, std::move(done), names);
}

}  // namespace cantle::coord::zk
