#include "cmd/respgate/script/libraries.h"

#include <algorithm>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/script/interpreter.h"
#include "cmd/respgate/script/script_cache.h"

namespace cantle::respgate {

namespace {

constexpr std::string_view kLibraryIndexName = "functions";

std::string library_record(const std::string& digest) { return "library:" + digest; }

auto damaged_libraries() {
  return refuse("the stored function libraries are damaged; run FUNCTION FLUSH and load them again");
}

}  // namespace

base::Result<Libraries> Libraries::read(View& view) {
  auto entries = decode_library_index(view.internal(kLibraryIndexName));
  if (!entries) return damaged_libraries();
  return Libraries(view, std::move(*entries));
}

const LibraryEntry* Libraries::find_function(std::string_view name) const {
  const auto wanted = lower(name);
  for (const auto& [library, entry] : index_)
    if (std::ranges::contains(entry.functions, wanted)) return &entry;
  return nullptr;
}

base::Result<std::string> Libraries::code(const LibraryEntry& entry) const {
  const auto& stored = view_.internal(library_record(entry.digest));
  if (script_digest(stored) != entry.digest) return damaged_libraries();
  return stored;
}

base::Result<ScriptPtr> Libraries::compiled(const LibraryEntry& entry) const {
  auto* cache = view_.script.cache;
  if (auto known = cache != nullptr ? cache->libraries.find(entry.digest) : nullptr) return known;
  TRY_ASSIGN(auto library, code(entry).and_then(compile_library));
  if (cache != nullptr) cache->libraries.insert(library);
  return library;
}

base::Status Libraries::add(std::span<const std::string> codes, bool replace) {
  // The old versions go first, because a function may move from one of these libraries to another.
  for (const auto& source : codes) {
    TRY_ASSIGN(const auto name, library_name(source));
    if (replace) erase(name);
  }
  for (const auto& source : codes) TRY(add_new(source));
  return base::ok();
}

base::Status Libraries::add_new(const std::string& source) {
  TRY_ASSIGN(const auto name, library_name(source));
  if (index_.contains(name)) return refuse("Library '" + name + "' already exists");
  size_t bytes = source.size();
  for (const auto& [other, stored] : index_) bytes += stored.bytes;
  if (bytes > kLibraryBytesMax || index_.size() >= kLibrariesMax)
    return refuse("library '" + name + "' does not fit: a table holds 1000 libraries with 1 MiB of code together; " +
                  "remove one with FUNCTION DELETE");
  TRY_ASSIGN(const auto library, compile_library(source));
  TRY_ASSIGN(const auto functions, functions_of(view_, *library));
  if (functions.empty()) return refuse("No functions registered");
  LibraryEntry entry{library->digest, source.size()};
  for (const auto& [key, function] : functions) {
    view_.check_time();
    if (find_function(key) != nullptr) return refuse("Function " + function.name + " already exists");
    entry.functions.push_back(key);
  }
  added_[entry.digest] = source;
  index_[name] = std::move(entry);
  return base::ok();
}

void Libraries::save() {
  const std::string before = view_.internal(kLibraryIndexName);
  if (before.empty() && index_.empty()) return;
  for (const auto& [name, old] : decode_library_index(before).value_or(LibraryIndex()))
    if (const auto kept = index_.find(name); kept == index_.end() || kept->second.digest != old.digest)
      view_.put_internal(library_record(old.digest), "");
  for (const auto& [digest, source] : added_) view_.put_internal(library_record(digest), source);
  view_.put_internal(kLibraryIndexName, encode_library_index(index_));
}

}  // namespace cantle::respgate
