#include "lib/common/metrics/flags.h"

#include "lib/common/daemon/cli/app.h"
#include "lib/common/daemon/help.h"
#include "lib/common/daemon/output.h"
#include "lib/common/metrics/catalog.h"

namespace cantle::metrics {
namespace {

void print_catalog(const std::string& program, daemon::Format format) {
  daemon::Printer out(format, {"name", "type", "labels", "description"});
  for (const auto& metric : catalog()) {
    if (!metric.programs.empty() && !metric.programs.contains(program)) continue;
    std::string labels;
    for (const auto label : metric.labels)
      if (!label.empty()) labels.append(labels.empty() ? "" : ",").append(label);
    const char* type = metric.type == Type::counter ? "counter" : metric.type == Type::gauge ? "gauge" : "histogram";
    out.row({metric.name, type, labels, metric.help});
  }
}

}  // namespace

void add_flags(CLI::App& app, Flags& flags, const std::string& program) {
  cli::App(app).add_option("--metrics-listen", flags.listen,
                           "host:port where the daemon serves Prometheus metrics; see cantle-monitoring(7)");
  daemon::add_listing_flag(app, "--list-metrics", "Describe the daemon's metrics and exit",
                           [program](daemon::Format format) { print_catalog(program, format); });
  daemon::group_options(app, "Monitoring options", "--metrics-listen --list-metrics");
}

void add_slow_request_flag(CLI::App& app, Flags& flags) {
  cli::App(app)
      .add_option("--slow-request-ms", flags.slow_request_ms, "Log requests that take at least this long; 0: off")
      ->capture_default_str()
      ->group("Monitoring options");
}

}  // namespace cantle::metrics
