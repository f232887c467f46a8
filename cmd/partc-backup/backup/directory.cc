#include "cmd/partc-backup/backup/directory.h"

#include <algorithm>

#include "cmd/partc-backup/backup/ranges/range_reader.h"
#include "cmd/partc-backup/backup/segment.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/newer_format.h"

namespace cantle::backup {

constexpr std::string_view kManifestSuffix = ".manifest", kDataSuffix = ".zst", kProgressSuffix = ".progress";

static std::map<uint64_t, std::set<std::string>> range_files_in(const storage::Names& names) {
  std::map<uint64_t, std::set<std::string>> files;
  for (const auto& name : names) {
    std::string_view rest = name;
    const auto number = base::take_integer<uint32_t>(rest).value_or(0);
    const auto id = rest.empty() ? 0 : base::leading_integer<uint64_t>(rest.substr(1)).value_or(0);
    if (number != 0 && (name == range_file_name({number, id}) || name == numbered_name(number, kProgressSuffix)))
      files[number].insert(name);
  }
  return files;
}

base::Error as_damage(base::Error error) {
  if (is_damage(error)) error.code = base::Code::corrupt;
  return error;
}

Directory::Directory(StoragePtr folder, const storage::Names& names)
    : folder_(std::move(folder)),
      backups_(numbers_in(names, kManifestSuffix)),
      data_(numbers_in(names, kDataSuffix)),
      range_files_(range_files_in(names)) {}

base::Result<Directory> Directory::open(const StoragePtr& folder) {
  TRY_ASSIGN(auto sizes, folder->list_sizes());
  const auto names = storage::names_in(sizes);
  Directory directory(folder, names);
  directory.sizes_ = std::move(sizes);
  if (!directory.backups_.empty()) return directory;
  if (const auto lost = directory.lost_backups(); !lost.empty())
    return base::fail(directory.manifest(*lost.rbegin()).error());
  return base::fail(base::Code::not_found,
                    "no complete backup in " + folder->path() +
                        (names.empty() ? ": it is empty or does not exist" : ": it has no manifest") +
                        wrong_password_hint(*folder));
}

base::Result<Directory> Directory::open_for_writing(const StoragePtr& folder) {
  TRY_ASSIGN(auto lock, folder->lock());
  TRY_ASSIGN(auto sizes, folder->list_sizes());
  const auto names = storage::names_in(sizes);
  if (!numbers_in(names, kSegmentSuffix).empty())
    return base::fail(base::Code::conflict,
                      folder->path() + " holds an archive of several tables; use another directory");
  TRY(folder->remove_partial(names));
  Directory directory(folder, names);
  directory.lock_ = std::move(lock);
  directory.sizes_ = std::move(sizes);
  return directory;
}

uint64_t Directory::highest_number() const {
  return std::max(
      {newest(), data_.empty() ? 0 : *data_.rbegin(), range_files_.empty() ? 0 : range_files_.rbegin()->first});
}

std::set<uint64_t> Directory::lost_backups() const {
  // In format 1, the backup after an interrupted one took the next number.
  std::set<uint64_t> lost(data_.upper_bound(newest()), data_.end());
  const uint64_t oldest = backups_.empty() ? 0 : *backups_.begin();
  for (const auto& [number, files] : range_files_)
    if (number > oldest && !backups_.contains(number) && !is_unfinished(number)) lost.insert(number);
  return lost;
}

bool Directory::is_unfinished(uint64_t number) const {
  const auto files = range_files_.find(number);
  return files != range_files_.end() && files->second.contains(numbered_name(number, kProgressSuffix));
}

std::string Directory::data_path(uint64_t number) const { return folder_->path_of(numbered_name(number, kDataSuffix)); }
std::string Directory::manifest_path(uint64_t number) const {
  return folder_->path_of(numbered_name(number, kManifestSuffix));
}

uint64_t Directory::data_bytes(uint64_t number) const { return size_of(numbered_name(number, kDataSuffix)); }

base::Status Directory::require_files(uint64_t number) const {
  if (backups_.contains(number) && data_.contains(number)) return base::ok();
  TRY_ASSIGN(const auto backup, manifest(number));
  if (backup.has_ranges()) return require_range_files(backup);
  return base::fail(base::Code::not_found, data_path(number) + " is missing");
}

base::Status Directory::require_range_files(const Manifest& backup) const {
  for (const auto& range : backup.ranges) TRY(require_range(range));
  return base::ok();
}

base::Status Directory::require_range(const Range& range) const {
  for (const auto& file : range.files) {
    const auto name = range_file_name(file);
    if (const auto listed = range_files_.find(file.backup);
        listed == range_files_.end() || !listed->second.contains(name))
      return base::fail(base::Code::corrupt, folder_->path_of(name) + " is missing");
    if (const auto size = size_of(name); size != storage::kUnknownSize && size != file.data.bytes)
      return base::fail(base::Code::corrupt, folder_->path_of(name) + " is damaged: it has " + std::to_string(size) +
                                                 " bytes instead of " + std::to_string(file.data.bytes));
  }
  return base::ok();
}

uint64_t Directory::size_of(const std::string& name) const {
  const auto listed = sizes_.find(name);
  return listed == sizes_.end() ? storage::kUnknownSize : listed->second;
}

base::Result<Manifest> Directory::load(const std::string& name) const {
  TRY_ASSIGN(const auto file, folder_->get(name));
  TRY_ASSIGN(const auto text, file.read(0, std::min(file.size, kRangeManifestBytesMax)));
  return parse_manifest(text).transform_error([&](base::Error e) { return std::move(e).wrap(folder_->path_of(name)); });
}

base::Status Directory::store(const std::string& name, const Manifest& manifest) {
  const auto text = manifest_text(manifest);
  if (text.size() <= kRangeManifestBytesMax) return folder_->put_bytes(name, text);
  return base::fail(base::Code::too_large, "table " + manifest.table.name +
                                               " has too many ranges for a manifest (limit 256 MiB); raise "
                                               "--backup-range-mib and take a full backup in a new directory");
}

base::Result<Manifest> Directory::manifest(uint64_t number) const {
  const auto name = manifest_path(number);
  if (!backups_.contains(number))
    return lost_backups().contains(number)
               ? base::fail(base::Code::corrupt, name + " is missing, although that backup has data files")
               : base::fail(base::Code::not_found, name + " is missing");
  auto parsed = load(numbered_name(number, kManifestSuffix));
  if (!parsed) return parsed;
  if (!parsed->unread.empty()) return base::fail(base::Code::corrupt, name + " describes an incomplete backup");
  if (parsed->number != number)
    return base::fail(base::Code::corrupt, name + " was renamed; it must be " + manifest_path(parsed->number));
  return parsed;
}

base::Result<Directory::Link> Directory::open_link(const Manifest& backup) const {
  const auto file = folder_->get(numbered_name(backup.number, kDataSuffix));
  if (!file) return base::fail(as_damage(file.error()));
  return Link{backup.id, backup.base_id, backup.base, DataReader(data_path(backup.number), file->read, backup.data)};
}

base::Result<std::vector<uint64_t>> Directory::open_chain(const Manifest& last) const {
  if (last.has_ranges()) {
    TRY(require_range_files(last));
    return std::vector{last.number};
  }
  std::vector<uint64_t> numbers;
  auto id = last.id;
  for (auto number = last.number; number != 0;) {
    if (numbers.size() == kChainMax)
      return base::fail(base::Code::corrupt,
                        "the chain of backups is too long (limit " + std::to_string(kChainMax) + ")");
    if (!chain_.contains(number)) {
      TRY_ASSIGN(const auto backup,
                 number == last.number ? base::Result<Manifest>(last) : manifest(number).transform_error(as_damage));
      TRY_ASSIGN(auto opened, open_link(backup));
      chain_.emplace(number, std::move(opened));
    }
    const auto& link = chain_.at(number);
    if (link.id != id)
      return base::fail(base::Code::corrupt, manifest_path(number) + " belongs to another series of backups");
    numbers.push_back(number);
    number = link.base;
    id = link.base_id;
  }
  std::erase_if(chain_, [&](const auto& link) { return std::ranges::count(numbers, link.first) == 0; });
  return numbers;
}

base::Status Directory::for_each(const Manifest& last, std::vector<DataReader> changes, const RecordSink& sink) const {
  if (last.has_ranges()) {
    TRY_ASSIGN(auto later, ChainReader::open(std::move(changes), true));
    return read_ranges(*folder_, last, std::move(later), sink);
  }
  TRY_ASSIGN(const auto numbers, open_chain(last));
  for (const auto number : numbers) changes.push_back(chain_.at(number).data);
  TRY_ASSIGN(auto chain, ChainReader::open(std::move(changes)));
  return chain.for_each(sink);
}

base::Status Directory::verify(const Manifest& last, const RecordSink& sink) const {
  uint64_t records = 0;
  const auto count = [&](const Record& record) -> base::Status {
    if (++records % 16 == 0) TRY(folder_->tick());
    return sink(record);
  };
  TRY(for_each(last, {}, count));
  if (records == last.records) return base::ok();
  return base::fail(base::Code::corrupt, manifest_path(last.number) + " lists " + std::to_string(last.records) +
                                             " records, but the data files hold " + std::to_string(records));
}

base::Status Directory::mark_unfinished(uint64_t number) {
  if (is_unfinished(number)) return base::ok();
  const auto name = numbered_name(number, kProgressSuffix);
  TRY(folder_->put_bytes(name, ""));
  range_files_[number].insert(name);
  return base::ok();
}

base::Status Directory::commit(const Manifest& next, bool stays_unfinished) {
  if (stays_unfinished) TRY(mark_unfinished(next.number));
  TRY(store(numbered_name(next.number, kManifestSuffix), next));
  TRY_ASSIGN(auto unused, unused_files(next.number, next.ranges));
  if (stays_unfinished) unused.erase(numbered_name(next.number, kProgressSuffix));
  return folder_->remove({unused.begin(), unused.end()});
}

base::Status Directory::mark_finished(storage::Storage& folder, uint64_t number) {
  return folder.remove({numbered_name(number, kProgressSuffix)});
}

// An incremental backup builds on the one before it. A backup with a damaged manifest counts as incremental.
base::Result<std::vector<uint64_t>> Directory::unused_below(uint64_t number) const {
  std::set<uint64_t> stored = backups_;
  stored.insert(data_.begin(), data_.end());
  for (const auto& files : range_files_) stored.insert(files.first);
  auto next = backups_.lower_bound(number);
  for (; next != backups_.end() && *next != *stored.begin(); --next) {
    const auto link = manifest(*next);
    if (!link && !is_damage(link.error())) return base::fail(link.error());
    if (link && link->base == 0) break;
    // The manifest of the full backup is lost. In format 2, later backups still restore from its files.
    if (next == backups_.begin()) return std::vector<uint64_t>();
  }
  if (next != backups_.end()) stored.erase(stored.find(*next), stored.end());
  return std::vector(stored.rbegin(), stored.rend());
}

// One manifest at a time, so that every remaining backup keeps its base if this is interrupted.
base::Status Directory::remove(const std::vector<uint64_t>& numbers) {
  storage::Names data;
  for (const auto number : numbers) {
    TRY(folder_->tick());
    TRY(folder_->remove({numbered_name(number, kManifestSuffix)}));
    data.push_back(numbered_name(number, kDataSuffix));
    if (const auto files = range_files_.find(number); files != range_files_.end())
      data.insert(data.end(), files->second.begin(), files->second.end());
  }
  return folder_->remove(data);
}

uint64_t Directory::next_range_number() const {
  const auto highest = highest_number();
  return highest != newest() && is_unfinished(highest) ? highest : highest + 1;
}

base::Result<std::optional<Manifest>> Directory::progress() const {
  const auto number = next_range_number();
  if (!is_unfinished(number)) return std::nullopt;
  auto saved = load(numbered_name(number, kProgressSuffix));
  if (!saved && !is_damage(saved.error()) && saved.error().code != base::Code::invalid &&
      !base::is_newer_format(saved.error()))
    return base::fail(saved.error());
  if (!saved || saved->number != number || !saved->has_ranges() || !require_range_files(*saved)) return std::nullopt;
  return std::move(*saved);
}

base::Status Directory::save_progress(const Manifest& next) {
  return store(numbered_name(next.number, kProgressSuffix), next);
}

base::Result<std::set<std::string>> Directory::unused_files(uint64_t number, const std::vector<Range>& used) const {
  TRY_ASSIGN(const auto names, folder_->list());
  auto unused = std::move(range_files_in(names)[number]);
  for (const auto& range : used)
    for (const auto& file : range.files) unused.erase(range_file_name(file));
  return unused;
}

base::Status Directory::remove_unused_files(uint64_t number, const std::vector<Range>& used) {
  TRY_ASSIGN(const auto unused, unused_files(number, used));
  return folder_->remove({unused.begin(), unused.end()});
}

}  // namespace cantle::backup
