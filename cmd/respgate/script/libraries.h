// Libraries: the function libraries of the table, as one command sees them. Changes reach the view only with save(), so
// a command that fails changes nothing. Errors are whole replies.
#pragma once

#include "cmd/respgate/data/view.h"
#include "cmd/respgate/script/library_index.h"
#include "cmd/respgate/script/script.h"

namespace cantle::respgate {

// With these limits, one transaction can replace all libraries.
constexpr size_t kLibrariesMax = 1000;
constexpr size_t kLibraryBytesMax = size_t{1} << 20;  // of all code together

class Libraries {
 public:
  static base::Result<Libraries> read(View& view);
  // Starts without libraries, even if the stored ones are damaged.
  static Libraries flushed(View& view) { return {view, {}}; }

  const LibraryIndex& index() const { return index_; }
  const LibraryEntry* find_function(std::string_view name) const;  // null if there is none
  base::Result<std::string> code(const LibraryEntry& entry) const;
  base::Result<ScriptPtr> compiled(const LibraryEntry& entry) const;

  base::Status add(std::span<const std::string> codes, bool replace);
  bool erase(const std::string& name) { return index_.erase(name) > 0; }
  void save();

 private:
  Libraries(View& view, LibraryIndex entries) : view_(view), index_(std::move(entries)) {}
  base::Status add_new(const std::string& source);

  View& view_;
  LibraryIndex index_;
  std::map<std::string, std::string> added_;  // code by digest
};

}  // namespace cantle::respgate
