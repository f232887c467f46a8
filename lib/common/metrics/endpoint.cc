#include "lib/common/metrics/endpoint.h"

#include <dirent.h>
#include <sys/resource.h>
#include <unistd.h>

#include <ctime>
#include <fstream>

#include "lib/common/base/log.h"
#include "lib/common/base/version.h"
#include "lib/common/http/host.h"
#include "lib/common/http/server.h"
#include "lib/common/io/tls.h"

namespace cantle::metrics {
namespace {

constexpr size_t kScrapersMax = 16;
constexpr size_t kScrapeBodyMax = 4096;

void collect_process(Scrape& scrape) {
  scrape.add("process_cpu_seconds_total", static_cast<double>(std::clock()) / CLOCKS_PER_SEC);
  if (rlimit files{}; ::getrlimit(RLIMIT_NOFILE, &files) == 0) scrape.add("process_max_fds", files.rlim_cur);
  if (int64_t mapped = 0, resident = 0; std::ifstream("/proc/self/statm") >> mapped >> resident)
    scrape.add("process_resident_memory_bytes", resident * ::sysconf(_SC_PAGESIZE));
  if (DIR* directory = ::opendir("/proc/self/fd")) {
    int entries = 0;
    while (::readdir(directory) != nullptr) entries++;
    ::closedir(directory);
    scrape.add("process_open_fds", entries - 3);  // without ".", ".." and the directory's own descriptor
  }
}

void collect_certificates(Scrape& scrape, const io::Tls& tls) {
  if (const auto at = tls.expiry()) scrape.add("cantle_certificate_expiry_timestamp_seconds", *at, {"own"});
  if (const auto at = tls.ca_expiry()) scrape.add("cantle_certificate_expiry_timestamp_seconds", *at, {"ca"});
}

}  // namespace

Endpoint::Endpoint(io::Loop& loop, std::string program, std::function<void(Scrape&)> collect)
    : loop_(loop), program_(std::move(program)), collect_(std::move(collect)) {}
Endpoint::~Endpoint() = default;

base::Status Endpoint::listen(const Flags& flags, const std::shared_ptr<io::Tls>& fallback) {
  if (flags.listen.empty()) return base::ok();
  const auto address = io::parse_address(flags.listen);
  if (!address) return base::fail(base::Code::usage, "--metrics-listen: " + address.error().text);
  const auto serve = [this, name = address->host](const http::ExchangePtr& exchange) {
    const auto& request = exchange->request();
    // On loopback, the likely stranger is a web page in the user's browser.
    if (io::is_loopback(server_->address()) && !loop_.tls() && !http::is_known_host(http::host_of(request), {name}))
      return exchange->respond({403, "text/plain", "Unknown host name; use the address in --metrics-listen\n"});
    if (request.path() != "/metrics") return exchange->respond({404, "text/plain", "Not found; use /metrics\n"});
    if (request.method != "GET" && request.method != "HEAD")
      return exchange->respond({405, "text/plain", "Method not allowed; use GET\n", "Allow: GET, HEAD\r\n"});
    exchange->respond({200, "text/plain; version=0.0.4; charset=utf-8", text()});
  };
  server_ = std::make_unique<http::Server>(
      loop_, http::Options{.connections_max = kScrapersMax, .body_bytes_max = kScrapeBodyMax}, serve);
  const bool has_certificate = loop_.tls() && loop_.tls()->has_certificate();
  if (auto status = server_->listen(*address, fallback && !has_certificate ? fallback : loop_.tls()); !status)
    return base::fail(std::move(status).error().wrap("--metrics-listen"));
  base::log(base::Level::notice, "metrics", {{"address", to_string(server_->address())}});
  return base::ok();
}

std::string Endpoint::text() const {
  Scrape scrape;
  scrape.add("cantle_build_info", 1, {program_, CANTLE_VERSION});
  scrape.add("process_start_time_seconds", started_ms_ / 1000);
  collect_process(scrape);
  if (loop_.tls()) collect_certificates(scrape, *loop_.tls());
  collect_(scrape);
  return scrape.text();
}

}  // namespace cantle::metrics
