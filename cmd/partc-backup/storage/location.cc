#include "cmd/partc-backup/storage/location.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <string_view>

#include "cmd/partc-backup/storage/rclone_process.h"
#include "lib/common/io/loop.h"

namespace cantle::storage {
namespace {

constexpr std::string_view kRclonePrefix = "rclone:";

// A common storage scheme, or a remote in rclone's configuration.
bool names_remote(const std::string& name) {
  constexpr std::array kSchemes{"azure", "b2", "gcs", "gs", "s3", "sftp"};
  if (std::ranges::count(kSchemes, name) != 0) return true;
  io::Loop loop;
  const auto remotes = open_descriptor("/dev/null", O_RDONLY).and_then([&](const Descriptor& nothing) {
    return run_rclone({"listremotes"}, nothing, {loop, std::chrono::seconds(10), {}}, base::ok);
  });
  return remotes && ("\n" + remotes->read(0, remotes->size).value_or("")).contains("\n" + name + ":");
}

// Also true for REMOTE:PATH, HOST:/PATH and USER@HOST:PATH, but not for a name with a time of day or for a directory
// that exists.
bool looks_remote(const std::string& text) {
  const auto colon = text.find(':');
  if (colon >= text.find('/')) return false;
  if (text.compare(colon, 3, "://") == 0) return true;
  const auto digit = [&](size_t at) { return std::isdigit(static_cast<unsigned char>(text[at])) != 0; };
  if (colon >= 2 && digit(colon - 2) && digit(colon - 1) && digit(colon + 1)) return false;
  if (::access(text.substr(0, text.find('/')).c_str(), F_OK) == 0) return false;
  return text[colon + 1] == '/' || text.find('@') < colon || names_remote(text.substr(0, colon));
}

}  // namespace

base::Result<Location> parse_location(const std::string& text) {
  if (text.empty()) return base::fail(base::Code::usage, "the directory name is empty");
  if (!text.starts_with(kRclonePrefix)) {
    if (!looks_remote(text)) return Location{false, text};
    return base::fail(base::Code::usage,
                      "unsupported URL: use rclone:REMOTE:PATH for remote storage (see cantle-recovery(7)), or start "
                      "a local path with ./");
  }
  auto path = text.substr(kRclonePrefix.size());
  const auto remote = path.substr(0, path.find(':'));
  const auto plain = [](unsigned char c) { return std::isalnum(c) != 0 || c == '_' || c == '-' || c == '.'; };
  if (remote.empty() || remote == path || remote[0] == '-' || !std::all_of(remote.begin(), remote.end(), plain) ||
      path.contains("://"))
    return base::fail(base::Code::usage,
                      "use rclone:REMOTE:PATH, where REMOTE is a name in rclone's configuration; put options and "
                      "credentials there");
  while (path.ends_with('/') && !path.ends_with(":/")) path.pop_back();
  return Location{true, std::move(path)};
}

base::Status require_local(const std::string& text, const std::string& what) {
  if (!text.starts_with(kRclonePrefix) && !looks_remote(text)) return base::ok();
  return base::fail(base::Code::usage, what + " must be a local path, not a URL; if it is one, start it with ./");
}

}  // namespace cantle::storage
