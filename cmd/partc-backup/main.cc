// partc-backup: runs partc's subcommands backup, restore, archive and mirror. partc executes it.
#include <csignal>
#include <optional>

#include "cmd/partc-backup/commands.h"
#include "lib/common/base/log.h"
#include "lib/common/daemon/access/token_reload.h"
#include "lib/common/daemon/cli/deferred.h"
#include "lib/common/daemon/interrupt.h"
#include "lib/common/daemon/program.h"
#include "lib/common/io/signal.h"

namespace {

using namespace cantle;

// What SIGINT or SIGTERM leaves behind. Empty for short commands and for those that run until they are stopped.
const char* interrupt_note(const cli::App& app, const partc::SharedFlags& f) {
  if (f.restore.check || f.archive.verify) return "the check is incomplete";
  if (app.got_subcommand("backup") || f.archive.once) return "completed backups remain usable; run the command again";
  if (app.got_subcommand("restore")) return "the tables may be incomplete; run the command again to resume";
  if (app.got_subcommand("mirror") && f.mirror.action != "status" && (f.mirror.action != "run" || f.mirror.once))
    return "see partc mirror status, and run the command again to finish";
  return "";
}

// Other commands end when their terminal hangs up.
bool runs_unattended(const cli::App& app, const partc::SharedFlags& f) {
  if (app.got_subcommand("archive")) return !f.archive.list && !f.archive.verify;
  return f.mirror.action == "run" || !f.backup.job.name.empty();
}

// Reloads the log level, the TLS files and an adopted token, as the daemons do.
void reload(const daemon::GlobalFlags& global) {
  if (const auto status = daemon::reload_with_token(global, {}); !status)
    return base::log(base::Level::error, "reload-refused", {{"error", status.error().text}});
  base::log(base::Level::notice, "reloaded");
}

}  // namespace

int main(int argc, char** argv) {
  partc::SharedFlags flags;
  daemon::Program app("Back up, restore, archive and mirror the tables of a cantle cluster.", flags.global, "warn");
  cli::act_as(app, "partc", argv);
  partc::add_shared_flags(app, flags);
  partc::add_backup_commands(app, flags);
  partc::Tool tool(flags.global);
  return app.run(argc, argv, [&]() -> base::Result<int> {
    TRY(partc::apply_endpoints(tool, app, flags));
    std::optional<io::Signal> hangup;
    if (runs_unattended(app, flags)) {
      // A mirror's two sites may share a token today and not tomorrow, so replacing it takes a restart.
      if (flags.mirror.action != "run") TRY(daemon::adopt_token(flags.global));
      hangup.emplace(tool.loop(), SIGHUP, [&] { reload(flags.global); });
    }
    daemon::set_interrupt_note(interrupt_note(app, flags));
    auto status = app.got_subcommand("backup")    ? backup::run_backup(tool, flags.backup)
                  : app.got_subcommand("restore") ? backup::run_restore(tool, flags.restore)
                  : app.got_subcommand("archive") ? backup::run_archive(tool, flags.archive)
                                                  : mirror::run_mirror(tool, flags.mirror);
    if (status || status.error().code != base::Code::corrupt) return status;
    daemon::print_error("partc", status.error(), flags.global.format);
    return daemon::kExitFindings;
  });
}
