#include "cmd/respgate/transfer/source.h"

#include <algorithm>
#include <chrono>
#include <filesystem>

#include <memory>
#include "cmd/respgate/data/hyperloglog.h"
#include "cmd/respgate/rdb/aof.h"
#include "cmd/respgate/transfer/redis_client.h"
#include "cmd/respgate/transfer/reply_reader.h"
#include "cmd/respgate/transfer/reporter.h"
#include "cmd/respgate/transfer/spool.h"
#include "cmd/respgate/transfer/transfer.h"
#include "lib/common/base/log.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/decompress.h"
#include "lib/common/daemon/text_input.h"

namespace cantle::respgate::transfer {

namespace {

using FilePath = std::filesystem::path;
using FilePaths = std::vector<FilePath>;
using LoadedSource = base::Result<std::unique_ptr<Dataset>>;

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

// Downloads a snapshot from a running server, as a replica does.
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

constexpr size_t kManifestBytesMax = size_t{1} << 20;
constexpr int64_t kTimeResolutionMs = 1000;  // of snapshot headers and tar archives
constexpr const char* kIgnoreAofAdvice = ", or use --ignore-aof to import only this file";

std::filesystem::file_status status_at(const FilePath& path) {
  std::error_code error;
  return std::filesystem::status(path, error);
}

int64_t last_write_ms(const FilePaths& files) {
  int64_t latest = 0;
  for (const auto& file : files) {
    std::error_code error;
    if (const auto time = std::filesystem::last_write_time(file, error); !error)
      latest = std::max<int64_t>(
          latest, std::chrono::file_clock::to_sys(time).time_since_epoch() / std::chrono::milliseconds(1));
  }
  return latest;
}

struct RedisFiles {
  FilePaths manifests{}, logs{}, snapshots{};

  const FilePaths& aofs() const { return manifests.empty() ? logs : manifests; }
};

// Manifests can also be one level down. Hidden files and the temporary files of Redis do not count.
base::Result<RedisFiles> find_redis_files(const FilePath& directory, bool descend = true) {
  RedisFiles found;
  FilePaths nested;
  std::error_code error;
  for (std::filesystem::directory_iterator at(directory, error), end; !error && at != end; at.increment(error)) {
    const auto& path = at->path();
    const auto name = path.filename().string();
    if (name.starts_with("temp-") || name.starts_with('.')) continue;
    if (descend && is_directory(status_at(path))) {
      const auto inner = find_redis_files(path, false);
      if (inner) nested.insert(nested.end(), inner->manifests.begin(), inner->manifests.end());
      if (name != "appendonlydir") continue;
      TRY(inner);
      found.logs.insert(found.logs.end(), inner->logs.begin(), inner->logs.end());
    }
    const auto extension = (name.ends_with(".gz") || name.ends_with(".zst") ? path.stem() : path).extension();
    if (name.ends_with(".manifest")) found.manifests.push_back(path);
    if (extension == ".aof") found.logs.push_back(path);
    if (extension == ".rdb" && !name.ends_with(".base.rdb")) found.snapshots.push_back(path);
  }
  if (error) return base::fail(base::errno_error("cannot list " + directory.string(), error.value()));
  if (found.manifests.empty()) found.manifests = std::move(nested);
  return found;
}

// The files that a manifest lists, or any other file by itself.
base::Result<FilePaths> data_files(const FilePath& path) {
  if (path.extension() != ".manifest") return FilePaths{path};
  TRY_ASSIGN(const auto text, daemon::read_text(path, kManifestBytesMax));
  auto names = rdb::parse_manifest(text);
  if (!names) return base::fail(std::move(names).error().wrap(path.string()));
  FilePaths files;
  for (const auto& name : *names) files.push_back((path.has_parent_path() ? path.parent_path() : ".") / name);
  // When Redis 7 adopts an old AOF, it writes the manifest before it moves the file.
  if (const auto unmoved = path.parent_path() / ".." / names->front();
      files.size() == 1 && !exists(status_at(files[0])) && exists(status_at(unmoved)))
    files[0] = unmoved;
  return files;
}

LoadedSource load_files(const FilePath& path, Reporter& reporter, bool allow_part = false) {
  TRY_ASSIGN(const auto files, data_files(path));
  auto dataset = std::make_unique<Dataset>(reporter);
  for (const auto& file : files) {
    TRY_ASSIGN(auto bytes, Spool::open(file));
    dataset->add(daemon::input_name(file), std::move(bytes));
  }
  TRY(dataset->load());
  const auto named = [&](const char* part) { return path.filename().string().contains(part); };
  if (!allow_part && files[0] == path && (dataset->is_bare_aof_base() || named(".base.aof") || named(".incr.aof")))
    return base::fail(base::Code::invalid,
                      daemon::input_name(path) +
                          " is only one part of an append-only file, so writes may be missing; import its manifest" +
                          kIgnoreAofAdvice);
  return dataset;
}

// Removes what can differ between a server's snapshot and the replay of its log.
void add_logged_state(rdb::Digest& digest, rdb::Item item) {
  if (std::holds_alternative<rdb::GroupConsumer>(item)) return;
  if (auto* group = std::get_if<Stream::Group>(&item)) group->entries_read = 0;
  if (auto* entry = std::get_if<rdb::GroupPending>(&item)) entry->pending = {entry->pending.id};
  if (auto* chunk = std::get_if<rdb::Chunk>(&item); chunk != nullptr && HyperLogLog::has_header(chunk->bytes))
    if (HyperLogLog sketch; sketch.merge(chunk->bytes)) chunk->bytes = std::to_string(sketch.count());
  digest.add(item);
}

base::Result<base::Hash128> fingerprint_of(Dataset& dataset, int64_t now_ms) {
  base::Hash128 sum;
  const auto add = [&](rdb::RecordReader& reader) -> base::Status {
    const auto& record = reader.record();
    rdb::Digest digest;
    TRY(reader.read_value([&](const rdb::Item& item) {
      add_logged_state(digest, item);
      return base::ok();
    }));
    auto bytes = record.text + digest.bytes();
    rdb::put_little(bytes, record.db, 8);
    rdb::put_little(bytes, record.expiry_ms.value_or(0), 8);
    if (record.unsupported.empty() && record.expiry_ms.value_or(INT64_MAX) > now_ms) sum += base::hash128(bytes);
    return base::ok();
  };
  TRY(dataset.each(add));
  return sum;
}

base::Result<bool> has_same_data(Dataset& dataset, const FilePath& path, Reporter& reporter) {
  const auto now_ms = static_cast<int64_t>(base::SystemClock().wall_ms());
  TRY_ASSIGN(const auto other, load_files(path, reporter, true));
  TRY_ASSIGN(const auto expected, fingerprint_of(*other, now_ms));
  TRY_ASSIGN(const auto found, fingerprint_of(dataset, now_ms));
  return found == expected;
}

// The latest time of the data in a snapshot. Copying changes the file's time, but not the time in its header.
int64_t snapshot_time_ms(const FilePath& path) {
  const auto written_ms = last_write_ms({path});
  const auto bytes = Spool::open(path);
  if (!bytes) return written_ms;
  rdb::FileReader file(daemon::decompressed((*bytes)->read()));
  const auto created_ms = file.next() ? file.properties().created_ms : 0;
  return created_ms == 0 ? written_ms : std::min(written_ms, created_ms + kTimeResolutionMs);
}

// A snapshot is newer than the AOF after a clean shutdown, but also after appendonly was turned off.
base::Status check_aof_is_current(const FilePath& aof, Dataset& replayed, const FilePath& snapshot,
                                  Reporter& reporter) {
  TRY_ASSIGN(const auto files, data_files(aof));
  if (snapshot_time_ms(snapshot) < last_write_ms(files)) {
    reporter.warn("ignoring " + snapshot.string() + ", which seems older than " + aof.string() +
                  "; if Redis ran with appendonly no, import the snapshot with --ignore-aof instead");
    return base::ok();
  }
  TRY_ASSIGN(const bool same, has_same_data(replayed, snapshot, reporter));
  if (same) return base::ok();
  return base::fail(base::Code::invalid, "the snapshot differs from the append-only file and may be newer; import " +
                                             aof.string() + " if Redis ran with appendonly yes, and otherwise " +
                                             snapshot.string());
}

LoadedSource load_directory(const FilePath& directory, Reporter& reporter) {
  TRY_ASSIGN(const auto found, find_redis_files(directory));
  const auto& choices = found.aofs().empty() ? found.snapshots : found.aofs();
  if (choices.empty())
    return base::fail(
        base::Code::invalid,
        directory.string() + " has no .manifest, .aof or .rdb file to start from; name the file to import");
  if (choices.size() > 1)
    return base::fail(base::Code::invalid, "found both " + choices[0].string() + " and " + choices[1].string() +
                                               "; name the file to import");
  TRY_ASSIGN(auto dataset, load_files(choices[0], reporter));
  if (!found.aofs().empty())
    for (const auto& snapshot : found.snapshots) TRY(check_aof_is_current(choices[0], *dataset, snapshot, reporter));
  return dataset;
}

// Returns the manifest that lists the file, or else the file.
base::Result<FilePath> find_whole_source(const FilePath& file, Reporter& reporter) {
  const auto directory = file.has_parent_path() ? file.parent_path() : ".";
  const auto found = find_redis_files(directory);
  if (!found) {
    reporter.warn("cannot look for an append-only file with later writes: " + found.error().text);
    return file;
  }
  const bool has_default_name = file.filename() == "dump.rdb" || file.filename() == "appendonly.aof";
  for (const auto& aof : found->aofs()) {
    if (aof.filename() == file.filename()) continue;
    const auto parts = data_files(aof).value_or(FilePaths{aof});
    if (std::ranges::count(parts, directory / file.filename()) != 0) {
      reporter.warn(file.string() + " is part of an append-only file; importing all of " + aof.string());
      return aof;
    }
    if (last_write_ms(parts) < snapshot_time_ms(file) - kTimeResolutionMs) continue;
    // A file with another name may be a backup, and an AOF with another name may belong to another server.
    if (!has_default_name || !aof.filename().string().starts_with("appendonly")) {
      reporter.warn("ignoring " + aof.string() + "; if it is from the same server, it may have later writes");
      continue;
    }
    TRY_ASSIGN(const auto named, load_files(file, reporter, true));
    if (!has_same_data(*named, aof, reporter).value_or(false))
      return base::fail(base::Code::invalid, file.string() + " may lack later writes of the append-only file; import " +
                                                 aof.string() + kIgnoreAofAdvice);
  }
  return file;
}

}  // namespace

base::Result<std::unique_ptr<Dataset>> open_source(const Flags& flags, Reporter& reporter) {
  FilePath path = flags.path;
  const auto status = path == "-" ? std::filesystem::file_status() : status_at(path);
  const bool one_file = !is_url(flags.path) && !is_directory(status) && path.extension() != ".manifest";
  if (flags.ignore_aof && !one_file)
    return base::fail(base::Code::usage, "--ignore-aof needs a single file, not a URL, directory or manifest");
  if (is_url(flags.path)) {
    TRY_ASSIGN(auto bytes, download(flags, reporter));
    auto dataset = std::make_unique<Dataset>(reporter);
    dataset->add(flags.path, std::move(bytes));
    TRY(dataset->load());
    return dataset;
  }
  if (is_directory(status)) return load_directory(path, reporter);
  if (one_file && is_regular_file(status) && !flags.ignore_aof) {
    TRY_ASSIGN(path, find_whole_source(path, reporter));
  }
  return load_files(path, reporter, flags.ignore_aof);
}

}  // namespace cantle::respgate::transfer
