// Decides whether the process behind an advertised Unix socket may be given a token.
#pragma once

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <optional>
#include <string>

namespace cantle::rpc {

// Root and the caller's own user can read the token anyway. Another user is trusted only in a directory that root has
// assigned to it, such as /run/cantle. Below /tmp, anybody could have taken the path.
inline bool may_receive_token(const std::string& socket_path, std::optional<uint32_t> listener) {
  if (!listener) return false;
  const auto is_trusted = [](uid_t user) { return user == 0 || user == ::geteuid(); };
  if (is_trusted(*listener)) return true;
  std::error_code error;
  const auto target = std::filesystem::canonical(socket_path, error);
  if (error) return false;
  // Both the path as advertised and the one that its symbolic links lead to.
  for (auto path : {std::filesystem::path(socket_path), target})
    while (path.has_relative_path()) {
      path = path.parent_path();
      struct stat st {};
      if (::stat(path.c_str(), &st) != 0 || (st.st_mode & (S_IWGRP | S_IWOTH)) != 0) return false;
      if (!is_trusted(st.st_uid) && st.st_uid != *listener) return false;
    }
  return true;
}

}  // namespace cantle::rpc
