#include "cmd/partc/backup/directory.h"

namespace cantle::backup {

base::Result<Directory> Directory::open(const std::string& path) {
  Directory directory(path);
  TRY(directory.list());
  if (directory.backups_.empty())
    return base::fail(base::Code::not_found, "no complete backup in " + path + ": it has no manifest");
  return directory;
}

base::Result<Directory> Directory::open_for_writing(const std::string& path) {
  Directory directory(path);
  TRY_ASSIGN(directory.lock_, lock_directory(path));
  TRY(directory.list());
  return directory;
}

base::Status Directory::list() {
  TRY_ASSIGN(backups_, list_numbered(path_, ".manifest"));
  TRY_ASSIGN(const auto data, list_numbered(path_, ".zst"));
  highest_ = std::max(newest(), data.empty() ? 0 : *data.rbegin());
  return base::ok();
}

std::string Directory::data_path(uint64_t number) const { return numbered_path(path_, number, ".zst"); }
std::string Directory::manifest_path(uint64_t number) const { return numbered_path(path_, number, ".manifest"); }

base::Result<Manifest> Directory::manifest(uint64_t number) const {
  const auto path = manifest_path(number);
  if (!backups_.contains(number)) return base::fail(base::Code::not_found, path + " is missing");
  TRY_ASSIGN(const auto text, read_file(path, kManifestBytesMax));
  auto parsed = parse_manifest(text);
  if (!parsed) return base::fail(std::move(parsed).error().wrap(path));
  if (parsed->number != number)
    return base::fail(base::Code::corrupt, path + " was renamed; it must be " + manifest_path(parsed->number));
  return parsed;
}

base::Result<ChainReader> Directory::read(const Manifest& last, std::vector<DataReader> files) const {
  const size_t limit = files.size() + kChainMax;
  for (auto link = last; files.size() < limit;) {
    TRY_ASSIGN(auto read_at, file_reader(data_path(link.number)));
    files.emplace_back(data_path(link.number), std::move(read_at), link.data);
    if (link.base == 0) return ChainReader::open(std::move(files));
    const auto base_id = link.base_id;
    TRY_ASSIGN(link, manifest(link.base));
    if (link.id != base_id)
      return base::fail(base::Code::corrupt, manifest_path(link.number) + " belongs to another series of backups");
  }
  return base::fail(base::Code::corrupt, "the chain of backups is too long (limit " + std::to_string(kChainMax) + ")");
}

// Newest first, so that every remaining backup keeps its base if this is interrupted.
base::Status Directory::remove_below(uint64_t number) const {
  auto first = highest_ + 1;
  for (auto it = backups_.lower_bound(number); it != backups_.end(); ++it) {
    TRY_ASSIGN(auto link, manifest(*it));
    while (link.base != 0 && link.base < first) {
      TRY_ASSIGN(link, manifest(link.base));
    }
    first = std::min(first, link.number);
  }
  TRY_ASSIGN(const auto data, list_numbered(path_, ".zst"));
  for (auto it = std::make_reverse_iterator(data.lower_bound(first)); it != data.rend(); ++it) {
    TRY(remove_file(manifest_path(*it)));
    TRY(remove_file(data_path(*it)));
  }
  return base::ok();
}

base::Status Directory::verify(const Manifest& last, const RecordSink& sink) const {
  TRY_ASSIGN(auto chain, read(last));
  uint64_t records = 0;
  TRY(chain.for_each([&](const Record& record) {
    records++;
    return sink(record);
  }));
  if (records == last.records) return base::ok();
  return base::fail(base::Code::corrupt, manifest_path(last.number) + " lists " + std::to_string(last.records) +
                                             " records, but the data files hold " + std::to_string(records));
}

}  // namespace cantle::backup
