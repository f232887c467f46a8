// respgate-transfer: runs respgate's subcommands import and export. respgate executes it.
//
// It is in respgate's folder because an import replays append-only files through the gateway's command engine.
#include <string>

#include "cmd/respgate/command_line.h"
#include "lib/common/daemon/cli/deferred.h"
#include "lib/common/daemon/program.h"

int main(int argc, char** argv) {
  using namespace cantle;
  respgate::CommandLine flags;
  daemon::Program app("Copy keys between Redis and a cantle gateway.", flags.global);
  cli::act_as(app, "respgate", argv);
  respgate::add_shared_flags(app, flags);
  respgate::add_transfer_commands(app, flags);
  return app.run(argc, argv, [&]() -> base::Result<int> {
    const auto on_command_line = [&](const std::string& name) {
      return app.source(name) == daemon::Source::command_line;
    };
    for (const std::string name : {"--table", "--listen", "--endpoints", "--coord", "--cluster"})
      if (on_command_line(name))
        return base::fail(base::Code::usage, name + " applies only to run; select the table with --gateway");
    const bool importing = app.got_subcommand("import");
    auto& copy = importing ? flags.import_flags : flags.export_flags;
    if (on_command_line("--timeout") && app.get_subcommands()[0]->count("--timeout") == 0) copy.timeout = flags.timeout;
    return (importing ? respgate::transfer::run_import : respgate::transfer::run_export)(flags.global, copy);
  });
}
