// Keeps the files that root creates in a service's directories usable by that service.
//
// For any other user these do nothing. They are best effort, and change only files that root owns: never the target
// of a symbolic link, nor a file with several hard links.
#pragma once

#include <ctime>
#include <filesystem>

namespace cantle::base {

// Gives `path` to the owner of the directory that contains it.
void inherit_owner(const std::filesystem::path& path);

// Creates `path` and its missing parents, each with inherit_owner().
void create_inheriting_directories(const std::filesystem::path& path);

// On destruction, applies inherit_owner() to everything below `directory` that has changed since construction.
class OwnershipScope {
 public:
  explicit OwnershipScope(std::filesystem::path directory) : directory_(std::move(directory)) {}
  ~OwnershipScope();
  OwnershipScope(const OwnershipScope&) = delete;
  OwnershipScope& operator=(const OwnershipScope&) = delete;

 private:
  std::filesystem::path directory_;
  std::time_t began_ = std::time(nullptr);
};

}  // namespace cantle::base
