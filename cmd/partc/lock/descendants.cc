#include "cmd/partc/lock/descendants.h"

#include <charconv>
#include <filesystem>
#include <fstream>
#include <map>
#include <string>
#include <vector>

#include "lib/common/base/integer.h"

namespace cantle::partc {
namespace {

// Returns 0 if the process is gone.
pid_t parent_process(const std::filesystem::path& directory) {
  std::string stat;  // "PID (NAME) STATE PARENT ..."; the name may contain any character
  std::getline(std::ifstream(directory / "stat"), stat, '\0');
  const size_t name_end = stat.rfind(')');
  pid_t parent = 0;
  if (name_end != std::string::npos && name_end + 4 < stat.size())
    std::from_chars(&stat[name_end + 4], stat.data() + stat.size(), parent);
  return parent;
}

}  // namespace

std::set<pid_t> descendants_of(pid_t root, const std::set<pid_t>& except) {
  std::multimap<pid_t, pid_t> children;
  std::error_code error;
  for (std::filesystem::directory_iterator entry("/proc", error), end; !error && entry != end; entry.increment(error))
    if (const auto pid = base::parse_integer<pid_t>(entry->path().filename().native()))
      children.emplace(parent_process(entry->path()), *pid);
  std::set<pid_t> found;
  for (std::vector<pid_t> parents{root}; !parents.empty();) {
    const auto [first, last] = children.equal_range(parents.back());
    parents.pop_back();
    for (auto it = first; it != last; ++it)
      if (it->second != root && !except.contains(it->second) && found.insert(it->second).second)
        parents.push_back(it->second);
  }
  return found;
}

}  // namespace cantle::partc
