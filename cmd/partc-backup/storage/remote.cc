// Storage on an rclone remote. Whole objects pass through temporary files, and one process handles many small ones.
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <optional>

#include "cmd/partc-backup/storage/lease.h"
#include "cmd/partc-backup/storage/rclone_log.h"
#include "cmd/partc-backup/storage/rclone_process.h"
#include "lib/common/base/backoff.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/text.h"
#include "lib/common/io/loop.h"

namespace cantle::storage {
namespace {

constexpr uint64_t kRcloneRetriesMin = 2;
constexpr size_t kListingBytesMax = size_t{64} << 20;
constexpr const char* kFetchPrefix = "cantle-fetch-";

// rclone needs a named directory to download several objects. It is locked while in use.
class FetchDirectory {
 public:
  FetchDirectory() = default;
  FetchDirectory(const FetchDirectory&) = delete;
  FetchDirectory& operator=(const FetchDirectory&) = delete;
  ~FetchDirectory() {
    if (lock_) discard(path_);
  }

  base::Status create() {
    const auto parent = temporary_directory() + "/";
    for (const auto& name : list_directory(parent).value_or(Names{}))
      if (name.starts_with(kFetchPrefix) && is_abandoned(parent + name)) discard(parent + name);
    path_ = parent + kFetchPrefix + "XXXXXX";
    if (::mkdtemp(path_.data()) == nullptr)
      return base::fail(base::errno_error("cannot create a directory in " + parent, errno));
    TRY_ASSIGN(lock_, open_descriptor(path_, O_RDONLY | O_DIRECTORY));
    return ::flock(*lock_, LOCK_SH) == 0 ? base::ok() : base::fail(base::errno_error("cannot lock " + path_, errno));
  }
  const std::string& path() const { return path_; }

 private:
  // An empty directory may be about to be locked.
  static bool is_abandoned(const std::string& directory) {
    const auto fd = open_descriptor(directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    struct stat found {};
    return fd && ::fstat(**fd, &found) == 0 && found.st_uid == ::geteuid() &&
           !list_directory(directory).value_or(Names{}).empty() && ::flock(**fd, LOCK_EX | LOCK_NB) == 0;
  }
  static void discard(const std::string& directory) {
    std::error_code ignored;  // the next download tries again
    std::filesystem::remove_all(directory, ignored);
  }

  std::string path_;
  Descriptor lock_;
};

class RemoteUpload final : public Upload {
 public:
  using Send = std::function<base::Status(uint64_t size)>;
  RemoteUpload(Descriptor spool, Send send) : spool_(std::move(spool)), send_(std::move(send)) {}

  WriteAt writer() override { return file_writer(*spool_, name_); }
  base::Status commit(uint64_t size) override {
    if (::ftruncate(*spool_, static_cast<off_t>(size)) != 0)
      return base::fail(base::errno_error("cannot write " + name_, errno));
    return send_(size);
  }

 private:
  Descriptor spool_;
  Send send_;
  std::string name_ = "a temporary file in " + temporary_directory();
};

struct RemoteFeatures {
  bool has_rename = false;
  std::string hash{};  // rclone's name of a checksum that the remote computes from the stored bytes; empty: none
};

// `json` is the output of rclone backend features.
RemoteFeatures parse_features(const std::string& json) {
  RemoteFeatures features{.has_rename = json.contains("\"Move\": true")};
  // Object stores and wrappers such as chunker report a checksum from the upload, which does not show later damage.
  // SlowHash alone is not enough, because a union has it if any of its remotes does.
  const bool reads_files = json.contains("\"IsLocal\": true") || json.contains("\"String\": \"sftp://");
  if (!reads_files || !json.contains("\"SlowHash\": true")) return features;
  const auto begin = std::min(json.find("\"Hashes\": ["), json.size());
  const auto hashes = json.substr(begin, json.find(']', begin) - begin);
  for (const std::string hash : {"md5", "sha1", "sha256"})
    if (features.hash.empty() && hashes.contains('"' + hash + '"')) features.hash = hash;
  return features;
}

// Passes each line of a listing to `take`, as the text before the first semicolon and the name after it.
void for_each_entry(std::string_view listing, const std::function<void(std::string_view, std::string_view)>& take) {
  while (!listing.empty()) {
    const auto line = base::take_until(listing, '\n');
    take(line.substr(0, line.find(';')), line.substr(line.find(';') + 1));
  }
}

// Shared by all folders of a storage.
struct RemoteSession {
  RemoteOptions options;
  base::Duration retry_for{};
  int processes = 0;  // running; a tick can start another
  std::weak_ptr<Lease> lease{};
  std::optional<RemoteFeatures> features{};
};

class RemoteStorage final : public Storage, public std::enable_shared_from_this<RemoteStorage> {
 public:
  RemoteStorage(std::string name, const Storage* parent, std::shared_ptr<RemoteSession> session)
      : Storage(std::move(name), parent), session_(std::move(session)) {}

  base::Result<std::unique_ptr<Upload>> put(const std::string& name) override {
    TRY_ASSIGN(const auto spool, open_scratch_file(temporary_directory()));
    return std::make_unique<RemoteUpload>(spool, [self = shared_from_this(), spool, name](uint64_t size) {
      return self->upload(name, spool, size).transform_error([&](base::Error error) {
        if (is_damage(error)) error.code = base::Code::io_error;
        return std::move(error).wrap("cannot write " + self->path_of(name));
      });
    });
  }

  base::Result<Object> get(const std::string& name) override {
    if (auto found = fetched_.extract(name)) return std::move(found.mapped());
    auto object = run_on({name}, {"cat", target()});
    // cat also prints nothing for a missing object.
    const auto exists = object && object->size == 0 ? run_on({name}, {"lsf", target()}) : object;
    if (!exists) return base::fail(base::Error(exists.error()).wrap("cannot read " + path_of(name)));
    if (exists->size == 0) return base::fail(base::Code::not_found, path_of(name) + " is missing");
    return object;
  }

  base::Status prefetch(const Names& names) override {
    fetched_.clear();
    if (names.size() < 2) return base::ok();
    FetchDirectory directory;
    TRY(directory.create());
    auto copied = run_on(names, {"copy", target(), directory.path(), "--transfers=8", "--ignore-times"});
    if (!copied && is_damage(copied.error())) return base::ok();  // get() names the object
    if (!copied) return base::fail(std::move(copied).error().wrap("cannot read from " + path()));
    TRY_ASSIGN(const auto found, list_directory(directory.path()));
    for (const auto& name : found) {
      TRY_ASSIGN(fetched_[name], file_object(directory.path() + "/" + name));
    }
    return base::ok();
  }

  base::Result<Names> list() override { return list_sizes().transform(names_in); }

  base::Result<Sizes> list_sizes() override {
    auto text = output_of({"lsf", target(), "--dir-slash=false", "--format=sp", "--separator=;"});
    if (!text && text.error().code == base::Code::not_found) return Sizes{};
    if (!text) return base::fail(std::move(text).error().wrap("cannot list " + path()));
    Sizes sizes;
    for_each_entry(*text, [&](std::string_view digits, std::string_view name) {
      sizes.emplace(name, base::leading_integer<uint64_t>(digits).value_or(kUnknownSize));  // rclone prints -1
    });
    return sizes;
  }

  base::Result<Checksums> checksums(const Names& names) override {
    Checksums found;
    TRY_ASSIGN(const auto offered, names.empty() ? RemoteFeatures{} : features());
    if (offered.hash.empty()) return found;
    const auto listing = run_on(names, {"lsf", target(), "--format=hp", "--separator=;", "--hash=" + offered.hash});
    if (!listing) return base::fail(base::Error(listing.error()).wrap("cannot list the checksums in " + path()));
    TRY_ASSIGN(const auto text, listing->read(0, std::min<uint64_t>(listing->size, kListingBytesMax)));
    for_each_entry(text, [&](std::string_view hash, std::string_view name) {
      // For an object without one, rclone prints nothing or a word such as UNSUPPORTED.
      if (!hash.empty() && hash.find_first_not_of("0123456789abcdef") == std::string_view::npos)
        found.emplace(name, hash);
    });
    return found;
  }

  base::Status remove(const Names& names) override {
    if (names.empty()) return base::ok();
    TRY(renew_lock());
    auto removed = run_on(names, {"delete", target()});
    if (removed || removed.error().code == base::Code::not_found) return base::ok();
    return base::fail(std::move(removed).error().wrap("cannot remove objects from " + path()));
  }

  StoragePtr folder(const std::string& name) override {
    return std::make_shared<RemoteStorage>(path_of(name), this, session_);
  }

  // The lease of the first folder that is locked covers the folders in it.
  base::Result<Lock> lock() override {
    if (Lock held = session_->lease.lock()) return held;
    const auto& options = session_->options;
    auto* loop = &options.loop;
    // Its own requests fail quickly, so that it notices in time when it expires.
    const auto lease = std::make_shared<Lease>(
        std::make_shared<RemoteStorage>(path_of(".locks"), nullptr,
                                        std::make_shared<RemoteSession>(RemoteSession{options})),
        Lease::Options{lease_holder(), path(), [loop] { return loop->refresh_now(); },
                       [loop](base::Duration pause) { loop->run_for(pause, [] { return false; }); }, options.notify});
    TRY(retry([&] { return lease->acquire(); }, base::ok));
    session_->lease = lease;
    return Lock(lease);
  }

  base::Status renew_lock() override {
    const auto lease = session_->lease.lock();
    if (!lease) return base::ok();
    // An upload must not continue while this waits without the lease.
    return session_->processes > 0 ? lease->hold() : retry([&] { return lease->hold(); }, base::ok);
  }

  bool remote() const override { return true; }

 private:
  std::string target(const std::string& name = "") const {
    return (name.empty() ? path() : path_of(name)).substr(path().find(':') + 1);
  }

  base::Result<RemoteFeatures> features() {
    if (!session_->features) {
      TRY_ASSIGN(const auto json, output_of({"backend", "features", target()}));
      session_->features = parse_features(json);
    }
    return session_->features.value_or(RemoteFeatures{});
  }

  // Object stores publish an upload atomically. Remotes that can rename, such as SFTP, show it while it is partial.
  base::Status upload(const std::string& name, const Descriptor& spool, uint64_t size) {
    TRY_ASSIGN(const auto offered, size == 0 ? RemoteFeatures{} : features());
    const bool staged = offered.has_rename;
    const auto first = staged ? std::string(kPartialPrefix) + std::to_string(base::SystemRandom().u64()) : name;
    TRY(renew_lock());
    TRY(run({"copyto", "/proc/self/fd/0", target(first), "--copy-links", "--ignore-times"}, spool));
    TRY(renew_lock());
    if (staged) TRY(run({"moveto", target(first), target(name), "--ignore-times"}, spool));
    return renew_lock();
  }

  base::Result<std::string> output_of(const Names& arguments) {
    TRY_ASSIGN(const auto nothing, open_descriptor("/dev/null", O_RDONLY));
    TRY_ASSIGN(const auto output, run(arguments, nothing));
    if (output.size > kListingBytesMax)
      return base::fail(base::Code::too_large, "too many objects (limit 64 MiB of names); use another directory");
    return output.read(0, output.size);
  }

  // Selects objects by name, without listing the folder.
  base::Result<Object> run_on(const Names& names, Names arguments) {
    std::string lines;
    for (const auto& name : names) lines.append(name).push_back('\n');
    TRY_ASSIGN(const auto input, open_scratch_file(temporary_directory()));
    TRY(file_writer(*input, "a temporary file in " + temporary_directory())(0, lines));
    arguments.insert(arguments.end(), {"--files-from-raw=-", "--no-traverse"});
    return run(arguments, input);
  }

  base::Result<Object> run(const Names& arguments, const Descriptor& input) {
    const Tick ticker = [this] { return tick(); };
    Object output;
    const auto attempt = [&]() -> base::Status {
      ++session_->processes;
      auto result = run_rclone(arguments, input, session_->options, ticker);
      --session_->processes;
      // An upload that was corrupted on its way is repeated.
      if (!result && result.error().code == base::Code::corrupt && arguments.front() == "copyto")
        result.error().code = base::Code::io_error;
      TRY_ASSIGN(output, std::move(result));
      return base::ok();
    };
    TRY(retry(attempt, ticker));
    return output;
  }

  // The time limit counts from the first failure, because a transfer can take longer than that.
  base::Status retry(const std::function<base::Status()>& attempt, const Tick& before_retry) {
    auto status = attempt();
    if (status) return status;
    auto& loop = session_->options.loop;
    const auto deadline = loop.refresh_now() + session_->retry_for;
    base::Backoff backoff(std::chrono::milliseconds(200), std::chrono::seconds(5));
    while (!status && status.error().code == base::Code::io_error) {
      const bool futile = loop.refresh_now() >= deadline || is_refusal(status.error().text);
      if (futile && backoff.failures() >= kRcloneRetriesMin) break;
      if (backoff.failures() == kRcloneRetriesMin)
        session_->options.notify("warning: " + path() + ": " + status.error().text + "; retrying until --timeout");
      loop.run_for(backoff.next(), [] { return false; });
      TRY(before_retry());
      status = attempt();
    }
    return status;
  }

  std::shared_ptr<RemoteSession> session_;
  std::map<std::string, Object> fetched_;
};

}  // namespace

StoragePtr open_remote(const std::string& path, const RemoteOptions& options) {
  return std::make_shared<RemoteStorage>("rclone:" + path, nullptr,
                                         std::make_shared<RemoteSession>(RemoteSession{options, options.timeout}));
}

}  // namespace cantle::storage
