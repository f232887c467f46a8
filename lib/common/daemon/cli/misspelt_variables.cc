#include "lib/common/daemon/cli/misspelt_variables.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_replace.h>
#include <unistd.h>

#include <string_view>

#include "lib/common/base/log.h"

namespace cantle::daemon {
namespace {

constexpr std::string_view kVariablePrefix = "CANTLE_";
constexpr size_t kOneTypoFrom = 4, kTwoTyposFrom = 8;  // letters of the known name

// "CANTLE_Data_Dir" gives "DATADIR".
std::string letters_of(std::string_view variable) {
  const std::string name(variable.substr(kVariablePrefix.size()));
  return absl::AsciiStrToUpper(absl::StrReplaceAll(name, {{"_", ""}, {"-", ""}}));
}

// A typo is a letter that is added, missing, wrong or swapped with the next one.
bool within_typos(std::string_view a, std::string_view b, size_t typos) {
  while (!a.empty() && !b.empty() && a.front() == b.front()) {
    a.remove_prefix(1);
    b.remove_prefix(1);
  }
  if (a.empty() || b.empty()) return a.size() + b.size() <= typos;
  if (typos == 0) return false;
  const auto skipping = [&](size_t in_a, size_t in_b) {
    return within_typos(a.substr(in_a), b.substr(in_b), typos - 1);
  };
  const bool swapped = a.size() > 1 && b.size() > 1 && a[0] == b[1] && a[1] == b[0];
  return skipping(1, 0) || skipping(0, 1) || skipping(1, 1) || (swapped && skipping(2, 2));
}

// Empty if no known name is close.
std::string closest_variable(std::string_view variable, const std::set<std::string>& known) {
  const auto given = letters_of(variable);
  for (const size_t typos : {0, 1, 2}) {
    for (const auto& name : known) {
      const auto letters = letters_of(name);
      const size_t allowed = letters.size() >= kTwoTyposFrom ? 2 : letters.size() >= kOneTypoFrom ? 1 : 0;
      // The first letter tells httpgate's READ_TIMEOUT from routegen's DEAD_TIMEOUT.
      if (typos <= allowed && given[0] == letters[0] && within_typos(given, letters, typos)) return name;
    }
  }
  return "";
}

}  // namespace

void warn_of_misspelt_variables(std::set<std::string> known) {
  // These belong to no option.
  known.insert({"CANTLE_CONFIG", "CANTLE_LOCK_TOKEN", "CANTLE_LOCAL_DIR", "CANTLE_LOCAL_TOKEN",
                "CANTLE_LOCAL_READY_SECONDS", "CANTLE_LOCAL_STOP_SECONDS"});
  for (char** entry = environ; entry != nullptr && *entry != nullptr; ++entry) {
    const std::string_view setting = *entry;
    const std::string name(setting.substr(0, setting.find('=')));
    if (!name.starts_with(kVariablePrefix) || known.contains(name) || setting.size() <= name.size() + 1) continue;
    if (const auto meant = closest_variable(name, known); !meant.empty())
      base::log(base::Level::warn, "unknown-variable", {{"ignored", name}, {"did_you_mean", meant}});
  }
}

}  // namespace cantle::daemon
