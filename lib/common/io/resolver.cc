#include "lib/common/io/resolver.h"

#include <netdb.h>
#include <pthread.h>
#include <uv.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <mutex>
#include <set>
#include <system_error>
#include <thread>
#include <utility>

#include "lib/common/base/check.h"
#include "lib/common/io/loop.h"

namespace cantle::io {
namespace {

constexpr base::Duration kSlowLookup = std::chrono::milliseconds(100);
constexpr size_t kAnswersKept = 4096;

Resolved unresolved(const std::string& host, const std::string& why) {
  return base::fail(base::Code::unavailable, "cannot resolve host name " + host + ": " + why);
}

bool is_ipv4(const std::string& ip) { return !ip.contains(':'); }

// Sets `rc` to the result of getaddrinfo().
Resolved look_up(const std::string& host, int& rc) {
  if (is_numeric_host(host)) return std::vector{host};
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* list = nullptr;
  if (rc = getaddrinfo(host.c_str(), nullptr, &hints, &list); rc != 0)
    return unresolved(host, rc == EAI_SYSTEM ? std::strerror(errno) : gai_strerror(rc));
  std::vector<std::string> ips;
  for (const auto* entry = list; entry != nullptr; entry = entry->ai_next) {
    char ip[INET6_ADDRSTRLEN] = "";
    if (uv_ip_name(entry->ai_addr, ip, sizeof ip) == 0 && std::count(ips.begin(), ips.end(), ip) == 0)
      ips.emplace_back(ip);
  }
  freeaddrinfo(list);
  if (ips.empty()) return unresolved(host, "it has no IP address");
  std::stable_partition(ips.begin(), ips.end(), is_ipv4);
  return ips;
}

}  // namespace

Resolved resolve_host(const std::string& host) {
  int rc = 0;
  return look_up(host, rc);
}

std::optional<Address> tcp_address(const sockaddr_storage& address) {
  char ip[INET6_ADDRSTRLEN] = "";
  if (uv_ip_name(reinterpret_cast<const sockaddr*>(&address), ip, sizeof ip) != 0) return std::nullopt;
  static_assert(offsetof(sockaddr_in, sin_port) == offsetof(sockaddr_in6, sin6_port));
  Address result;
  result.host = ip;
  result.port = ntohs(reinterpret_cast<const sockaddr_in*>(&address)->sin_port);
  return result;
}

sockaddr_storage ip_socket_address(const std::string& ip, uint16_t port) {
  sockaddr_storage result{};
  const int rc = is_ipv4(ip) ? uv_ip4_addr(ip.c_str(), port, reinterpret_cast<sockaddr_in*>(&result))
                             : uv_ip6_addr(ip.c_str(), port, reinterpret_cast<sockaddr_in6*>(&result));
  CHECK(rc == 0);
  return result;
}

// The lookups of this process. Threads share ownership, because they may outlive main().
struct Lookup::Pending {
  std::mutex mutex;
  std::map<std::string, std::set<const Lookup*>> waiting;  // one entry for each running thread
  std::map<std::string, std::vector<std::string>> answers;

  // Never destroyed, because a global client may need it at exit. A forked child has none of the threads, so it
  // starts with a new one.
  static std::shared_ptr<Pending> instance() {
    static const std::shared_ptr<Pending>* current = nullptr;
    static std::once_flag once;
    std::call_once(once, [] {
      const auto renew = [] { current = new std::shared_ptr<Pending>(std::make_shared<Pending>()); };
      renew();
      pthread_atfork(nullptr, nullptr, renew);
    });
    return *current;
  }

  void resolve(const std::string& host) {
    int rc = 0;
    auto result = look_up(host, rc);
    const std::lock_guard lock(mutex);
    const auto last = answers.extract(host);
    if (last && rc == EAI_AGAIN) result = last.mapped();
    if (answers.size() == kAnswersKept) answers.erase(answers.begin());
    if (result) answers[host] = *result;
    for (const auto* lookup : waiting[host]) lookup->post(result);
    waiting.erase(host);
  }
};

Lookup::Lookup(Loop& loop, std::string host, std::function<void(const Resolved&)> done)
    : loop_(loop),
      host_(std::move(host)),
      done_(std::make_shared<std::function<void(const Resolved&)>>(std::move(done))),
      pending_(Pending::instance()) {
  const std::lock_guard lock(pending_->mutex);
  if (const auto last = pending_->answers.find(host_); last != pending_->answers.end())
    fallback_.emplace(loop, [this, ips = last->second] { post(ips); }).start(kSlowLookup);
  const bool running = pending_->waiting.contains(host_);
  if (!running && pending_->waiting.size() >= kLookupsMax) {
    post(unresolved(host_, "too many lookups in progress (limit " + std::to_string(kLookupsMax) + ")"));
    return;
  }
  try {
    if (!running) std::thread(&Pending::resolve, pending_, host_).detach();
    pending_->waiting[host_].insert(this);
  } catch (const std::system_error& error) {
    post(unresolved(host_, error.what()));
  }
}

Lookup::~Lookup() {
  const std::lock_guard lock(pending_->mutex);
  if (const auto found = pending_->waiting.find(host_); found != pending_->waiting.end()) found->second.erase(this);
}

bool Lookup::in_progress(const std::string& host) {
  const auto pending = Pending::instance();
  const std::lock_guard lock(pending->mutex);
  return pending->waiting.contains(host);
}

void Lookup::post(const Resolved& result) const {
  loop_.post([weak = std::weak_ptr(done_), result] {
    if (const auto done = weak.lock(); done && *done) std::exchange(*done, nullptr)(result);
  });
}

}  // namespace cantle::io
