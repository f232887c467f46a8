// App: what every program of this project does before and after its own work: flags that all share, the
// configuration file, the log level, the exit status.
//
// A main() uses it through daemon::Program (program.h).
//
// run() adds --version, --list-crash-points and the verb `config`, parses, sets the log level, ignores
// SIGPIPE, raises the descriptor limit, calls `body`, prints its error on stderr and returns the exit status.
//
// Precedence: command line, environment, configuration file, default. The variable of --data-dir is
// CANTLE_DATA_DIR. The file (CLI11's TOML subset) has the same names as the flags: at the top for every
// program, in [partd] for partd alone; a key that nobody knows is an error (exit 78).
// Flags given to the app (not to a subcommand) can stand before or after the subcommand.
//
// The app is a cli::App (cli/app.h), which compiles faster, or a CLI::App.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/daemon/exit.h"
#include "lib/common/daemon/output.h"
#include "lib/common/io/tls_settings.h"

namespace CLI {
class App;
}

namespace cantle::rpc {
class Guard;
}

namespace cantle::daemon {

constexpr const char* kDefaultConfig = "/etc/cantle/cantle.conf";

struct GlobalFlags {
  std::string config = kDefaultConfig;
  std::string coord;  // URL; a verb that needs it says so through need_coord()
  std::string cluster = "cantle";
  std::string log_level = "info";
  std::string output = "table";
  bool json = false;
  Format format = Format::table;  // of --output and --json
  std::string token_file;         // holds the cluster's shared secret; empty: none
  // Set by run() while its body runs; call it from Life::reload. Re-reads the configuration file, applies log-level,
  // and updates the variables bound to the named options, which the caller applies on success.
  std::function<base::Status(std::set<std::string> options)> reload{};
  io::TlsSettings tls{};                       // run() applies them to every loop, and reload() reads their files again
  std::string coord_auth_file{}, audit_log{};  // see access/access_control.h
};

struct DaemonFlags {
  std::string id;
  std::string data_dir;
  std::vector<std::string> listen;  // host:port
  std::string advertise;            // host:port that others use; default: the first that was bound
  std::string socket;               // Unix socket path; default: /run/cantle/<role>-<id>.sock
  uint32_t drain_seconds = 30;
  bool tcp_only = false;  // do not advertise the Unix socket
  std::string roles_file{};
  // From load_access() and read_coord_auth(). listen_all() installs the guard.
  std::shared_ptr<rpc::Guard> guard{};
  std::vector<std::string> coord_auth{};
  uint32_t max_connections = 10000;  // of clients
};

void add_global_flags(CLI::App& app, GlobalFlags& flags);
void add_daemon_flags(CLI::App& app, DaemonFlags& flags);

// A verb's own exit status, or an error that is printed and mapped (exit.h).
using Body = std::function<base::Result<int>()>;
int run(CLI::App& app, int argc, char** argv, GlobalFlags& flags, const Body& body);

// Prints one error line on stderr, as run() does. For errors that do not end the program.
void print_error(const std::string& program, const base::Error& error, Format format);

// The URL, or `usage` with what to do.
base::Result<std::string> need_coord(const GlobalFlags& flags);
// The secret in token_file, without the newline; empty when there is none. identity: cannot be read.
base::Result<std::string> read_token(const GlobalFlags& flags);

}  // namespace cantle::daemon
