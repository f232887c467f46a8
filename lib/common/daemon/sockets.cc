#include "lib/common/daemon/sockets.h"

#include <sys/resource.h>
#include <systemd/sd-daemon.h>

#include <algorithm>
#include <cstdlib>

#include "lib/common/base/log.h"
#include "lib/common/daemon/access/exposure.h"
#include "lib/common/daemon/advertise.h"
#include "lib/common/rpc/server.h"

namespace cantle::daemon {
namespace {

void note(Listening& result, const io::Address& address) {
  base::log(base::Level::info, "listening", {{"at", to_string(address)}});
  if (address.kind == io::Address::Kind::local) {
    if (result.local.empty()) result.local = address.path;
  } else if (result.tcp.empty()) {
    result.tcp = to_string(address);
  }
}

// Of the descriptors that clients cannot take, half are the reserve; the rest are for files and outgoing connections.
void limit_connections(rpc::Server& server, rlim_t clients) {
  constexpr rlim_t kSpareDescriptors = 8192;
  rlimit files{RLIM_INFINITY, RLIM_INFINITY};
  if (::getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < clients + kSpareDescriptors) {
    const rlimit raised{std::min(files.rlim_max, clients + kSpareDescriptors), files.rlim_max};
    if (::setrlimit(RLIMIT_NOFILE, &raised) == 0) files = raised;
  }
  const auto allowed = std::min(clients, files.rlim_cur - std::min(files.rlim_cur / 4, kSpareDescriptors));
  if (allowed < clients)
    base::log(base::Level::warn, "max-connections-lowered",
              {{"to", allowed}, {"fix", "raise the open file limit to " + std::to_string(clients + kSpareDescriptors)}});
  server.limit_connections(allowed, std::min(files.rlim_cur - allowed, kSpareDescriptors) / 2);
}

base::Status listen_passed(rpc::Server& server, const std::vector<PassedSocket>& passed) {
  for (const auto& socket : passed)
    if (auto status = server.listen_fd(socket.fd); !status)
      return base::fail(std::move(status).error().wrap("socket " + socket.name + " from the service manager"));
  return base::ok();
}

base::Status listen_configured(rpc::Server& server, const DaemonFlags& flags, const std::string& role,
                               uint16_t default_port) {
  auto tcp = flags.listen;
  if (tcp.empty() && default_port != 0) tcp.push_back("127.0.0.1:" + std::to_string(default_port));
  for (const auto& text : tcp) {
    TRY_ASSIGN(const auto address, io::parse_address(text));
    TRY(server.listen(address));
  }
  const auto path = flags.socket.empty() ? "/run/cantle/" + role + "-" + flags.id + ".sock" : flags.socket;
  TRY_ASSIGN(const auto local,
             io::parse_address(path.rfind("unix:", 0) == 0 || path[0] == '/' ? path : "unix:" + path));
  if (local.kind != io::Address::Kind::local)
    return base::fail(base::Code::usage, "--socket must be a path, not " + path);
  auto status = server.listen(local);
  // A conflict usually means that this daemon is already running, which another path would only hide.
  if (!status && status.error().code != base::Code::conflict) status.error().text += "; --socket sets another path";
  return status;
}

}  // namespace

std::vector<PassedSocket> take_passed_sockets() {
  std::vector<PassedSocket> sockets;
  char** names = nullptr;
  const int count = sd_listen_fds_with_names(/*unset_environment=*/1, &names);
  for (int i = 0; i < count; ++i) {
    sockets.push_back({SD_LISTEN_FDS_START + i, names[i]});
    std::free(names[i]);
  }
  std::free(names);
  return sockets;
}

base::Result<Listening> listen_all(rpc::Server& server, const DaemonFlags& flags, const std::string& role,
                                   uint16_t default_port) {
  server.set_guard(flags.guard);
  limit_connections(server, flags.max_connections);
  const auto passed = take_passed_sockets();
  if (passed.empty())
    TRY(listen_configured(server, flags, role, default_port));
  else
    TRY(listen_passed(server, passed));
  for (const auto& address : server.addresses()) TRY(check_bound_address(address));
  Listening result;
  for (const auto& address : server.addresses()) note(result, address);
  if (flags.tcp_only && !result.tcp.empty()) result.local.clear();
  if (default_port == 0 && result.tcp.empty()) return result;  // replpush shares --advertise with partd
  if (!flags.advertise.empty())
    result.tcp = flags.advertise;
  else if (passed.empty())
    result.tcp = with_listen_name(result.tcp, flags.listen);
  if (!result.tcp.empty()) {
    TRY_ASSIGN(result.tcp, check_advertised(result.tcp));
  }
  return result;
}

}  // namespace cantle::daemon
