// The part of CLI11 that the programs use to declare their command lines. CLI11 is header-only, so every file that
// includes it compiles its parser and help formatter again; with this header, only lib/common/daemon does.
//
//   cli::App app("Move data between servers.");
//   app.add_option("--threads", threads, "Number of threads")->check(cli::Range(1, 64))->capture_default_str();
//   daemon::add_daemon_flags(app, own);   // converts to CLI::App&
//
// Each method forwards to CLI11's method of the same name; add one when a program needs it. An App owns the
// subcommands and options that it returns. Not thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace CLI {
class App;
class Option;
class Validator;
}  // namespace CLI

namespace cantle::cli {

// What an option with accepts_stdin() receives for a "-" before "--". No argument can contain a NUL byte.
inline constexpr std::string_view kStdinArgument{"\0", 1};

struct Validator {
  std::shared_ptr<const CLI::Validator> wrapped;
};

Validator Range(int min, int max);
Validator Range(uint32_t min, uint32_t max);
Validator Range(uint64_t min, uint64_t max);
Validator Range(double min, double max);
Validator IsMember(std::initializer_list<const char*> values);
Validator operator|(const Validator& first, const Validator& second);
extern const Validator ExistingFile, NonNegativeNumber, PositiveNumber;

class Option {
 public:
  explicit Option(CLI::Option& option) : option_(option) {}
  operator CLI::Option&() const { return option_; }

  Option* accepts_stdin() { return type_name("TEXT:stdin"); }
  Option* allow_extra_args(bool allow);
  Option* capture_default_str();
  Option* check(const Validator& validator);
  Option* delimiter(char separator);
  Option* description(std::string_view text);
  Option* each(const std::function<void(std::string)>& callback);
  Option* envname(std::string_view variable);
  Option* excludes(Option* other);
  Option* excludes(std::string_view name);
  template <class First, class Second, class... Rest>
  Option* excludes(First first, Second second, Rest... rest) {
    return excludes(first)->excludes(second, rest...);
  }
  Option* expected(int min, int max);
  Option* group(std::string_view title);
  Option* join(char separator);
  Option* needs(Option* other);
  Option* needs(std::string_view name);
  Option* required();
  Option* type_name(std::string_view name);

  size_t count() const;

 private:
  CLI::Option& option_;
};

class App {
 public:
  explicit App(std::string_view description);
  // Does not own `app`.
  explicit App(CLI::App& app);
  App(const App&) = delete;
  App& operator=(const App&) = delete;
  ~App();
  operator CLI::App&() const { return app_; }

  template <class T>
  Option* add_option(std::string_view name, T& variable, std::string_view help) {
    return bind(name, &variable, help);
  }
  // T is std::string or uint32_t.
  template <class T>
  Option* add_option_function(std::string_view name, const std::function<void(const T&)>& set, std::string_view help);
  Option* add_flag(std::string_view name, bool& variable, std::string_view help);
  // Adds --escaped, with which each %XX in the values of the options `keys` is decoded to a byte.
  Option* add_escaped_flag(std::initializer_list<const char*> keys);
  void remove_option(Option* option);
  App* add_option_group(std::string_view name, std::string_view help);
  App* add_subcommand(std::string_view name, std::string_view help);

  // Shows the defaults of the options that are added later.
  App* always_capture_default();
  App* callback(std::function<void()> call);
  App* footer(std::string_view text);
  App* preparse_callback(std::function<void(size_t)> call);
  App* require_option(int count);
  App* require_subcommand(int count);

  const std::string& get_name() const;
  Option* get_option(std::string_view name) const;
  App* get_subcommand(std::string_view name) const;
  // Those on the command line.
  std::vector<App*> get_subcommands() const;
  std::vector<App*> all_subcommands() const;

  size_t count(std::string_view option) const;
  bool got_subcommand(std::string_view name) const;
  bool has_escaped_keys() const;
  bool parsed() const;
  const std::vector<CLI::Option*>& parse_order() const;

 private:
  // The types that an option can set.
  using Variable = std::variant<std::string*, std::vector<std::string>*, double*, int*, int64_t*, uint32_t*, uint64_t*,
                                std::optional<int>*, std::optional<uint32_t>*, std::optional<uint64_t>*>;

  Option* bind(std::string_view name, Variable variable, std::string_view help);
  Option* wrap(CLI::Option* option) const;
  App* wrap(CLI::App* subcommand) const;
  std::vector<App*> wrap(const std::vector<CLI::App*>& subcommands) const;

  std::unique_ptr<CLI::App> owned_;
  CLI::App& app_;
  mutable std::map<CLI::Option*, Option> options_;
  mutable std::map<CLI::App*, std::unique_ptr<App>> subcommands_;
};

}  // namespace cantle::cli
