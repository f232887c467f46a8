#include "lib/common/daemon/cli/removed.h"

#include <array>

namespace cantle::daemon {
namespace {

struct RemovedWord {
  std::string_view program, word, step;
};

constexpr std::array kRemovedWords{
    RemovedWord{"partc", "--literal", "keys are always literal, so delete it"},
    RemovedWord{"partc", "--hex", "use --escaped, and write each byte as %XX"},
    RemovedWord{"zkctl", "profile", "every cluster has the defaults of profile 1, so delete the call"},
    RemovedWord{"zkctl", "--scale-out",
                "new tables always grow with the cluster; delete it, or choose with --option, --buckets and --hash"},
    RemovedWord{"", "--from-cluster", "no setting depends on the cluster, so delete it"}};

}  // namespace

std::string upgrade_step(std::string_view program, const std::vector<std::string>& arguments) {
  for (const auto& argument : arguments)
    for (const auto& [owner, word, step] : kRemovedWords)
      if ((owner.empty() || owner == program) && argument.substr(0, argument.find('=')) == word)
        return std::string(word) + " was removed: " + std::string(step) + "; see cantle-upgrade(7)";
  return {};
}

}  // namespace cantle::daemon
