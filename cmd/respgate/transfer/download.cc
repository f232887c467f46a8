#include "cmd/respgate/transfer/download.h"

#include <algorithm>

#include "cmd/respgate/transfer/redis_client.h"
#include "cmd/respgate/transfer/reply_reader.h"
#include "lib/common/base/log.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/text_input.h"

namespace cantle::respgate::transfer {

namespace {

constexpr size_t kPasswordBytesMax = 16384;

base::Result<std::string> source_password(const std::string& path) {
  if (path.empty()) return "";
  TRY_ASSIGN(auto password, daemon::read_text(path, kPasswordBytesMax));
  password.erase(password.find_last_not_of('\n') + 1);
  if (password.empty()) return base::fail(base::Code::usage, "--source-password-file " + path + " is empty");
  return password;
}

// The header gives either the size, or a random marker that follows the data.
void receive_snapshot(rdb::Input& in, const std::string& header, Spool& spool, Reporter& reporter) {
  const auto marker = header.starts_with("$EOF:") ? header.substr(5) : "";
  auto left = marker.empty() ? parse_integer(header.substr(1)).value_or(0) : INT64_MAX;
  if (!header.starts_with('$') || left <= 0) return in.fail("unexpected reply to SYNC: " + base::excerpt(header));
  std::string held;
  while (left > 0 && in.ok()) {
    const auto bytes = in.some(left);
    held += bytes;
    const auto end = marker.empty() ? std::string::npos : held.find(marker);
    left = end == std::string::npos ? left - std::ssize(bytes) : 0;
    const auto ready = std::min(end, held.size() - std::min(held.size(), marker.size()));
    in.check(spool.append(std::string_view(held).substr(0, ready)));
    held.erase(0, ready);
    reporter.progress("downloaded " + std::to_string(spool.size() >> 20) + " MiB");
  }
}

}  // namespace

base::Result<std::unique_ptr<Spool>> download(const Flags& flags, Reporter& reporter) {
  TRY_ASSIGN(const auto password, source_password(flags.source_password_file));
  TRY_ASSIGN(const auto server, RedisClient::connect({flags.path, flags.source_user, password, flags.source_tls,
                                                      "--source-password-file", flags.timeout}));
  // A server may refuse any of these. The middle two spare it a file on disk and a backlog of later writes. Without a
  // version, Valkey 9 assumes a reader that cannot take field TTLs, and closes the connection if it has any.
  const std::vector<Args> optional{{"info", "cluster"},
                                   {"replconf", "capa", "eof"},
                                   {"replconf", "rdb-only", "1"},
                                   {"replconf", "version", "9.1.0"}};
  TRY_ASSIGN(const auto replies, server->pipeline(optional));
  if (replies[0].text.contains("cluster_enabled:1"))
    base::log(base::Level::warn, "import",
              {{"warning", "the source is one node of a Redis Cluster; import the other primaries too"}});
  reporter.progress("waiting for the source's snapshot", true);
  server->send({"sync"});
  auto& in = server->input();
  std::string header;
  while (header.empty() && in.ok()) header = read_line(in);  // empty lines are heartbeats
  if (header.starts_with('-')) {
    auto error = server->check(Reply::error(header.substr(1))).error();
    error.text += "; if the server does not allow SYNC, import an RDB backup of it";
    return base::fail(error);
  }
  auto spool = std::make_unique<Spool>();
  if (in.ok()) receive_snapshot(in, header, *spool, reporter);
  if (!in.ok()) return base::fail(base::Error(in.status().error()).wrap("downloading from " + server->name()));
  return spool;
}

}  // namespace cantle::respgate::transfer
