#include "cmd/partc-backup/storage/rclone_log.h"

#include <algorithm>
#include <array>

#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"

namespace cantle::storage {

constexpr size_t kMessageCharacters = 500;

std::string rclone_message(std::string_view log) {
  // A message starts with "2026/03/01 14:05:00 " and can have several lines.
  constexpr size_t kTimeBytes = 20;
  std::string text;
  while (!log.empty()) {
    const auto line = base::take_until(log, '\n');
    if (line.size() > kTimeBytes && line[4] == '/' && line[7] == '/' && line[13] == ':')
      text = line.substr(kTimeBytes);
    else if (const auto start = line.find_first_not_of(" \t"); start != std::string_view::npos)
      text.append(text.empty() ? "" : " ").append(line.substr(start));
  }
  for (auto at = text.find("://"); at != std::string::npos; at = text.find("://", at)) {
    at += 3;
    const auto url = text.substr(at, text.find_first_of(" \"", at) - at);
    const auto host = url.rfind('@') + 1, query = url.find('?');
    text.replace(at, url.size(), query < host ? "" : url.substr(host, query - host));
  }
  return base::printable(base::first_characters(text, kMessageCharacters));
}

bool is_refusal(std::string_view message) {
  constexpr std::array kRefusals{
      "Unauthorized",          "Forbidden",    "AccessDenied",      "InvalidAccessKeyId",
      "SignatureDoesNotMatch", "NoSuchBucket", "permission denied", "unable to authenticate"};
  return std::ranges::any_of(kRefusals, [&](const char* text) { return message.contains(text); });
}

}  // namespace cantle::storage
