#include "lib/common/daemon/app.h"

#include <sys/resource.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <memory>

#include "lib/common/base/log.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/testing.h"
#include "lib/common/base/version.h"
#include "lib/common/daemon/access/exposure.h"
#include "lib/common/daemon/arguments.h"
#include "lib/common/daemon/cli/deferred.h"
#include "lib/common/daemon/cli/misspelt_variables.h"
#include "lib/common/daemon/config.h"
#include "lib/common/daemon/help.h"
#include "lib/common/daemon/interrupt.h"
#include "lib/common/daemon/json.h"
#include "lib/common/daemon/cli/reload.h"
#include "lib/common/io/held_signal.h"
#include "lib/common/io/init_process.h"
#include "lib/common/io/standard_descriptors.h"
#include "lib/common/io/tls.h"
#include "lib/common/model/map/metadata.h"

namespace cantle::daemon {
namespace {

constexpr rlim_t kDescriptorsWanted = 65536;

void prepare_process() {
  io::reserve_standard_descriptors();
  // A peer that closes is an error of that one write, never the end of the process.
  std::signal(SIGPIPE, SIG_IGN);
  for (const int number : io::kEndingSignals) io::emulate_default_action(number);
  rlimit files{};
  if (getrlimit(RLIMIT_NOFILE, &files) != 0) return;
  const auto wanted = std::min<rlim_t>(files.rlim_max, kDescriptorsWanted);
  if (files.rlim_cur >= wanted) return;
  files.rlim_cur = wanted;
  (void)setrlimit(RLIMIT_NOFILE, &files);
}

std::string error_line(const std::string& program, const base::Error& error, Format format) {
  if (format != Format::json)
    return program + ": " + base::printable(error.text) + " (" + std::string(base::code_name(error.code)) + ")\n";
  Json json;
  json.object().member("program", program).member("code", base::code_name(error.code)).member("error", error.text);
  if (!error.detail.empty()) json.member("detail", error.detail);
  if (error.retry_after_ms != 0) json.member("retry_after_ms", error.retry_after_ms);
  return json.end().str() + "\n";
}

// Errors go to people, or to the journal, which wants a severity in front.
void say(const std::string& program, base::Error error) {
  if (std::getenv("NOTIFY_SOCKET") != nullptr && error.text.find(std::strerror(EROFS)) != std::string::npos)
    error.text += "; if the disk is writable, add the path to the unit's ReadWritePaths; see cantle-install(7)";
  if (std::getenv("JOURNAL_STREAM") != nullptr || std::getenv("NOTIFY_SOCKET") != nullptr)
    return base::log(base::Level::fatal, "exit",
                     {{"program", program}, {"code", base::code_name(error.code)}, {"error", error.text}});
  const auto line = error_line(program, error, Format::table);
  (void)!::write(STDERR_FILENO, line.data(), line.size());
}

void allow_globals_anywhere(CLI::App& app) {
  for (auto* sub : app.get_subcommands([](CLI::App*) { return true; })) {
    sub->fallthrough();
    allow_globals_anywhere(*sub);
  }
}

void give_variables(CLI::App& app) {
  for (auto* option : app.get_options())
    if (option->get_configurable() && !option->get_lnames().empty())
      option->envname(variable_of(option->get_lnames().front()));
}

// The options of the program and of all its subcommands.
std::vector<CLI::Option*> all_options(CLI::App& app) {
  auto options = app.get_options();
  for (auto* sub : app.get_subcommands(nullptr))
    for (auto* option : all_options(*sub)) options.push_back(option);
  return options;
}

// CLI11 2.4 silently drops a variable that fails validation. This applies it again, which throws the error.
void apply_dropped_variables(CLI::App& app) {
  for (auto* option : all_options(app)) {
    const char* value = std::getenv(option->get_envname().c_str());
    if (option->count() == 0 && value != nullptr && *value != '\0') option->add_result(value)->run_callback();
  }
}

// If a usage error mentions an option that was set in the environment, or quotes its value, names the variable.
void name_variables(base::Error& error, CLI::App& app, const std::vector<std::string>& arguments) {
  if (error.code != base::Code::usage) return;
  const auto text = error.text + " ";
  const auto mentions = [&](const std::string& part) { return text.find(part) != std::string::npos; };
  std::set<std::string> notes;
  for (const auto* option : all_options(app)) {
    if (source_of(*option, arguments) != Source::environment) continue;
    const auto name = option->get_name(), variable = option->get_envname();
    if (mentions(name + ":") || mentions(name + " ") || mentions("'" + std::string(std::getenv(variable.c_str())) + "'"))
      notes.insert("; " + name + " comes from " + variable);
  }
  for (const auto& note : notes) error.text += note;
}

std::set<std::string> known_variables(CLI::App& app) {
  std::set<std::string> names;
  for (const auto* option : all_options(app))
    if (!option->get_envname().empty()) names.insert(option->get_envname());
  return names;
}

void list_crash_points() {
  for (const auto name : base::crash_points()) print_line(name);
}

std::string verbs_of(const CLI::App& app) {
  std::string list;
  for (const auto* sub : app.get_subcommands([](const CLI::App* s) { return !s->get_name().empty(); }))
    list += (list.empty() ? "" : ", ") + sub->get_name();
  return list;
}

// The word that stands where a verb should, and which verbs there are. Empty: something else is wrong.
std::string wrong_verb(const CLI::App& app, const std::vector<std::string>& arguments) {
  const CLI::App* at = &app;
  for (size_t i = 0; i < arguments.size(); ++i) {
    const auto& word = arguments[i];
    if (word.starts_with('-')) {
      const auto* option = app.get_option_no_throw(word);
      if (option != nullptr && option->get_items_expected_max() > 0) ++i;  // its value
      continue;
    }
    const auto named = at->get_subcommands([&](const CLI::App* s) { return s->get_name() == word; });
    const auto* sub = named.empty() ? nullptr : named.front();
    if (sub == nullptr)
      return at->get_require_subcommand_min() > 0
                 ? "unknown subcommand '" + word + "'; expected one of: " + verbs_of(*at)
                 : "";
    at = sub;
  }
  return at->get_require_subcommand_min() > 0 ? "a subcommand is required: " + verbs_of(*at) : "";
}

// What went wrong with the command line, or with the file.
base::Error parse_failure(const CLI::ParseError& error, const CLI::App& app, const std::vector<std::string>& arguments,
                          const ConfigFile& file, const GlobalFlags& flags) {
  std::string text = error.what();
  if (error.get_exit_code() == static_cast<int>(CLI::ExitCodes::FileError))
    return {base::Code::identity, "configuration " + text};  // which names the file
  if (error.get_exit_code() == static_cast<int>(CLI::ExitCodes::RequiredError))
    if (const auto verb = wrong_verb(app, arguments); !verb.empty()) return {base::Code::usage, verb + "; try --help"};
  bool in_file = error.get_exit_code() == static_cast<int>(CLI::ExitCodes::ConfigError);
  // CLI11 does not say whence a bad value came; the file wins only where the command line said nothing.
  for (const auto& [name, line] : file.taken()) {
    if (in_file || text.find("--" + name) == std::string::npos) continue;
    in_file = true;
    text.insert(0, "line " + std::to_string(line) + ": ");
  }
  if (!in_file) return {base::Code::usage, text + "; try --help"};
  const auto* config = app.get_config_ptr();
  const auto path = config != nullptr && config->count() == 1 ? config->as<std::string>() : flags.config;
  return {base::Code::identity, "configuration " + path + ": " + text};
}

// Also works after a usage error, when CLI11 has stopped before reading all arguments, the file or the environment.
bool wants_json(const CLI::App& app, const std::vector<std::string>& arguments) {
  const auto setting = [&](const std::string& name) -> std::string {
    const auto* option = app.get_option_no_throw("--" + name);
    if (option != nullptr && option->count() > 0) return option->results().back();
    const char* value = std::getenv(variable_of(name).c_str());
    return value != nullptr ? value : "";
  };
  for (size_t i = 0; i < arguments.size() && arguments[i] != "--"; ++i) {
    const auto& word = arguments[i];
    if (word == "--json" || word == "-ojson" || word == "--output=json") return true;
    if (word == "json" && i > 0 && (arguments[i - 1] == "-o" || arguments[i - 1] == "--output")) return true;
  }
  bool json = false;
  return setting("output") == "json" ||
         (!setting("json").empty() && CLI::detail::lexical_cast(setting("json"), json) && json);
}

base::Status apply(GlobalFlags& flags) {
  base::Level level{};
  if (!base::parse_level(flags.log_level, &level))
    return base::fail(base::Code::usage, "log level '" + flags.log_level +
                                             "' must be one of panic, fatal, error, warn, notice, info, debug");
  base::set_log_level(level);
  TRY_ASSIGN(flags.format, parse_format(flags.json ? "json" : flags.output));
  return base::ok();
}

}  // namespace

void print_error(const std::string& program, const base::Error& error, Format format) {
  if (format != Format::json) return say(program, error);
  const auto line = error_line(program, error, format);
  (void)!::write(STDERR_FILENO, line.data(), line.size());
}

int run(CLI::App& app, int argc, char** argv, GlobalFlags& flags, const Body& body) {
  prepare_process();
  const auto program = std::filesystem::path(argc > 0 ? argv[0] : "cantle").filename().string();
  const std::vector<std::string> arguments(argv + std::min(argc, 1), argv + argc);
  const auto refuse = [&](base::Error error) {
    name_variables(error, app, arguments);
    print_error(program, error, wants_json(app, arguments) ? Format::json : Format::table);
    return exit_status(error);
  };

  cli::add_needed_subcommands(app, arguments);
  app.name(program);
  app.set_version_flag("-V,--version", program + " " + CANTLE_VERSION + " (cluster formats " +
                                           std::to_string(model::kFormatMin) + " to " +
                                           std::to_string(model::kFormatMax) + ")");
  bool crash_points = false;
  auto* list = app.add_flag("--list-crash-points", crash_points, "List the crash points in this build");
  list->configurable(false);
  if (base::crash_points().empty()) list->group("");  // there are none: not in the help
  auto* config_verb = app.add_subcommand("config", "Print the effective settings and the source of each");
  config_verb->footer("example: " + program + " config");
  app.set_help_all_flag("--help-all", "Print the help with every description")->group("Output options");
  allow_globals_anywhere(app);
  if (!arguments.empty() && arguments[0] == "__complete") {
    print_completions(app, {arguments.begin() + 1, arguments.end()});
    return kExitDone;
  }
  for (auto* option : all_options(app))
    if (option->get_default_str() == "{}") option->default_str("[]");  // an empty list, as CLI11 2.1 writes it
  const bool help = asks_for_help(app, arguments);
  if (help) show_inherited_options(app);
  // Before the configuration is read, because a pipe can be read only once.
  if (const auto started = cli::exec_subprogram(app, help ? "" : first_subcommand(app, arguments), argv); !started)
    return refuse(started.error());
  for (auto* option : {app.get_help_ptr(), app.get_version_ptr()}) option->group("Output options");
  give_variables(app);
  app.allow_config_extras(CLI::config_extras_mode::error);
  const auto file = std::make_shared<ConfigFile>(app, program);
  app.config_formatter(file);
  if (auto* config = app.get_config_ptr(); config != nullptr) {
    config->configurable(false);
    if (help) {
      app.set_config();  // a broken file does not stand between a person and the help
      app.add_option("-c,--config", flags.config, "Configuration file")->configurable(false)->capture_default_str();
    } else if (std::getenv("CANTLE_CONFIG") != nullptr)
      config->required(flags.config != kDefaultConfig);
  }

  try {
    if (arguments.size() == 1 && arguments[0] == "--list-crash-points") {
      list_crash_points();
      return kExitDone;
    }
    parse_arguments(app, arguments);
    apply_dropped_variables(app);
    if (const auto* config = app.get_config_ptr(); config != nullptr && config->count() > 1)
      throw CLI::ArgumentMismatch::AtMost("--config", 1, config->count());  // CLI11 2.4 takes the last
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) return app.exit(error);  // help and version
    cli::add_remaining_subcommands(app);  // the error may list them
    return refuse(parse_failure(error, app, arguments, *file, flags));
  }
  // The value of a list, as in `--host -h`, can have looked like a request for help.
  for (const auto* sub : app.get_subcommands())
    if (const auto started = cli::exec_subprogram(app, sub->get_name(), argv); !started) return refuse(started.error());
  if (auto* config = app.get_config_ptr(); config != nullptr && config->count() > 0)
    flags.config = config->as<std::string>();
  if (crash_points) {
    list_crash_points();
    return kExitDone;
  }
  if (const auto status = apply(flags); !status) return refuse(status.error());
  warn_of_misspelt_variables(known_variables(app));
  apply_network_flags(app);
  if (config_verb->parsed()) {
    print_config(app, *file, arguments, flags.format);
    const auto allowed = check_exposure(app, flags);
    return allowed ? kExitDone : refuse(allowed.error());
  }
  // A daemon may take minutes to recover before it handles reload requests.
  for (const auto* sub : app.get_subcommands())
    if (sub->get_name() == "run") io::hold_signal(SIGHUP);
  const auto tls = io::Tls::load(flags.tls);
  if (!tls) return refuse(tls.error());
  for (const auto* sub : app.get_subcommands())
    if (const auto& name = sub->get_name(); name == "run" || name == "watch" || name == "auto")
      if (const auto allowed = check_exposure(app, flags); !allowed) return refuse(allowed.error());
  io::set_default_tls(*tls);
  Reloader reloader(app, flags.config, arguments);
  flags.reload = [&](std::set<std::string> options) -> base::Status {
    options.insert("log-level");
    if (*tls) options.insert({"tls-ca", "tls-cert", "tls-key"});
    TRY(reloader.reload(options));
    if (*tls) TRY((*tls)->reload(flags.tls));
    return apply(flags);
  };
  const char* erase_progress = ::isatty(STDERR_FILENO) == 1 ? "\r\033[K" : "";
  enable_interrupt_reports([program, erase_progress, format = flags.format](const std::string& text) {
    return erase_progress + error_line(program, {base::Code::cancelled, text}, format);
  });
  const auto result = body();
  set_interrupt_note("");
  flags.reload = nullptr;
  io::set_default_tls(nullptr);
  return result ? *result : refuse(result.error());
}

}  // namespace cantle::daemon
