#include "lib/common/daemon/cli/app.h"

#include <CLI/CLI.hpp>
#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/cli/deferred.h"
#include "lib/common/daemon/cli/escaped_keys.h"

namespace cantle::cli {
namespace {

Validator share(const CLI::Validator& validator) { return {std::make_shared<CLI::Validator>(validator)}; }

// Rewrites CLI11's "INT in [1 - 9]" or "{a,b}" for an error message.
std::string accepted_values(const CLI::Validator& validator) {
  auto text = validator.get_description();
  if (text.starts_with('{')) return CLI::detail::find_and_replace(text.substr(1, text.size() - 2), ",", " or ");
  const size_t open = text.find('[');
  if (open == std::string::npos) return text;
  return "a number from " + CLI::detail::find_and_replace(text.substr(open + 1, text.size() - open - 2), " - ", " to ");
}

}  // namespace

Validator Range(int min, int max) { return share(CLI::Range(min, max)); }
Validator Range(uint32_t min, uint32_t max) { return share(CLI::Range(min, max)); }
Validator Range(uint64_t min, uint64_t max) { return share(CLI::Range(min, max)); }
Validator Range(double min, double max) { return share(CLI::Range(min, max)); }
Validator IsMember(std::initializer_list<const char*> values) { return share(CLI::IsMember(values)); }
Validator operator|(const Validator& first, const Validator& second) {
  const auto either = *first.wrapped | *second.wrapped;
  const auto expected = accepted_values(*first.wrapped) + ", or " + accepted_values(*second.wrapped);
  const auto check = [either, expected](std::string& value) {
    return either(value).empty() ? "" : base::excerpt(value) + " is not valid; expected " + expected;
  };
  return share(CLI::Validator(check, either.get_description()));
}
const Validator ExistingFile = share(CLI::ExistingFile);
const Validator NonNegativeNumber = share(CLI::NonNegativeNumber);
const Validator PositiveNumber = share(CLI::PositiveNumber);

Option* Option::allow_extra_args(bool allow) {
  option_.allow_extra_args(allow);
  return this;
}
Option* Option::capture_default_str() {
  option_.capture_default_str();
  return this;
}
Option* Option::check(const Validator& validator) {
  option_.check(*validator.wrapped);
  return this;
}
Option* Option::delimiter(char separator) {
  option_.delimiter(separator);
  return this;
}
Option* Option::description(std::string_view text) {
  option_.description(std::string(text));
  return this;
}
Option* Option::each(const std::function<void(std::string)>& callback) {
  option_.each(callback);
  return this;
}
Option* Option::envname(std::string_view variable) {
  option_.envname(std::string(variable));
  return this;
}
Option* Option::excludes(Option* other) {
  option_.excludes(&other->option_);
  return this;
}
Option* Option::excludes(std::string_view name) {
  option_.excludes(std::string(name));
  return this;
}
Option* Option::expected(int min, int max) {
  option_.expected(min, max);
  return this;
}
Option* Option::group(std::string_view title) {
  option_.group(std::string(title));
  return this;
}
Option* Option::join(char separator) {
  option_.join(separator);
  return this;
}
Option* Option::needs(Option* other) {
  option_.needs(&other->option_);
  return this;
}
Option* Option::needs(std::string_view name) {
  option_.needs(std::string(name));
  return this;
}
Option* Option::required() {
  option_.required();
  return this;
}
Option* Option::type_name(std::string_view name) {
  option_.type_name(std::string(name));
  return this;
}
size_t Option::count() const { return option_.count(); }

App::App(std::string_view description) : owned_(make_deferring_app(description)), app_(*owned_) {}
App::App(CLI::App& app) : app_(app) {}
App::~App() = default;

Option* App::wrap(CLI::Option* option) const { return &options_.try_emplace(option, *option).first->second; }

App* App::wrap(CLI::App* subcommand) const {
  auto& wrapper = subcommands_[subcommand];
  if (!wrapper) wrapper = std::make_unique<App>(*subcommand);
  return wrapper.get();
}

std::vector<App*> App::wrap(const std::vector<CLI::App*>& subcommands) const {
  std::vector<App*> wrappers;
  wrappers.reserve(subcommands.size());
  for (auto* subcommand : subcommands) wrappers.push_back(wrap(subcommand));
  return wrappers;
}

Option* App::bind(std::string_view name, Variable variable, std::string_view help) {
  const auto add = [&](auto* target) { return app_.add_option(std::string(name), *target, std::string(help)); };
  return wrap(std::visit(add, variable));
}

template <class T>
Option* App::add_option_function(std::string_view name, const std::function<void(const T&)>& set,
                                 std::string_view help) {
  return wrap(app_.add_option_function<T>(std::string(name), set, std::string(help)));
}
template Option* App::add_option_function(std::string_view, const std::function<void(const std::string&)>&,
                                          std::string_view);
template Option* App::add_option_function(std::string_view, const std::function<void(const uint32_t&)>&,
                                          std::string_view);

Option* App::add_flag(std::string_view name, bool& variable, std::string_view help) {
  return wrap(app_.add_flag(std::string(name), variable, std::string(help)));
}
Option* App::add_escaped_flag(std::initializer_list<const char*> keys) {
  auto* flag = app_.add_flag("--escaped")->description("Keys are percent-encoded: %XX is a byte, and %25 is %");
  const auto decode = [this](std::string& key) -> std::string {
    if (!has_escaped_keys()) {
      note_literal_key(key);
      return "";
    }
    const auto bytes = base::unescape(key);
    if (!bytes) return base::excerpt(key) + ": " + bytes.error().text + "; write % as %25, or omit --escaped";
    key = *bytes;
    return "";
  };
  for (const char* name : keys) app_.get_option(name)->transform(CLI::Validator(decode, ""));
  return wrap(flag);
}
void App::remove_option(Option* option) {
  CLI::Option& removed = *option;
  options_.erase(&removed);
  app_.remove_option(&removed);
}
App* App::add_option_group(std::string_view name, std::string_view help) {
  return wrap(app_.add_option_group(std::string(name), std::string(help)));
}
App* App::add_subcommand(std::string_view name, std::string_view help) {
  return wrap(app_.add_subcommand(std::string(name), std::string(help)));
}

App* App::always_capture_default() {
  app_.option_defaults()->always_capture_default();
  return this;
}
App* App::callback(std::function<void()> call) {
  app_.callback(std::move(call));
  return this;
}
App* App::footer(std::string_view text) {
  app_.footer(std::string(text));
  return this;
}
App* App::preparse_callback(std::function<void(size_t)> call) {
  app_.preparse_callback(std::move(call));
  return this;
}
App* App::require_option(int count) {
  app_.require_option(count);
  return this;
}
App* App::require_subcommand(int count) {
  app_.require_subcommand(count);
  return this;
}

const std::string& App::get_name() const { return app_.get_name(); }
Option* App::get_option(std::string_view name) const { return wrap(app_.get_option(std::string(name))); }
App* App::get_subcommand(std::string_view name) const { return wrap(app_.get_subcommand(std::string(name))); }
std::vector<App*> App::get_subcommands() const { return wrap(app_.get_subcommands()); }
std::vector<App*> App::all_subcommands() const { return wrap(app_.get_subcommands(nullptr)); }

size_t App::count(std::string_view option) const { return app_.count(std::string(option)); }
// CLI11's own would throw for a subcommand that is still deferred.
bool App::got_subcommand(std::string_view name) const {
  return std::ranges::any_of(app_.get_subcommands(), [&](const CLI::App* sub) { return sub->get_name() == name; });
}
bool App::has_escaped_keys() const {
  const auto* flag = app_.get_option_no_throw("--escaped");
  return flag != nullptr && flag->count() > 0 && flag->as<bool>();
}
bool App::parsed() const { return app_.parsed(); }
const std::vector<CLI::Option*>& App::parse_order() const { return app_.parse_order(); }

}  // namespace cantle::cli
