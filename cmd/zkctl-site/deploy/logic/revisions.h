// The revisions of a site directory. The cluster and each host record the last one that changed them, and a copy of
// the directory may be deployed only if it descends from all of those.
#pragma once

#include <cstddef>
#include <set>
#include <sstream>
#include <string>
#include <tuple>

namespace cantle::deploy {

struct Revision {
  size_t number = 0;  // 0: none
  std::string digest{};
  size_t permanent_changes = 0;  // see setup::Plan

  bool operator==(const Revision&) const = default;
  bool operator<(const Revision& other) const {
    return std::tie(number, digest) < std::tie(other.number, other.digest);
  }
  std::string text() const { return std::to_string(number) + " " + digest + " " + std::to_string(permanent_changes); }
  static Revision parse(const std::string& text) {
    Revision revision;
    std::istringstream words(text);
    return words >> revision.number >> revision.digest >> revision.permanent_changes ? revision : Revision();
  }
};

struct Revisions {
  static constexpr size_t kKnownMax = 10000;
  std::set<Revision> known{};

  Revision current() const { return known.empty() ? Revision() : *known.rbegin(); }
  bool descends_from(const Revision& other) const {
    return other.number == 0 || known.contains(other) || other.digest == current().digest;
  }
  void advance(const std::string& digest, size_t permanent_changes) {
    if (digest != current().digest) known.insert({current().number + 1, digest, permanent_changes});
    known.erase(Revision());
    while (known.size() > kKnownMax) known.erase(known.begin());
  }
  // Makes the present files a successor of `other`.
  void adopt(const Revision& other) {
    const auto own = current();
    known.insert(other);
    advance(own.digest, own.permanent_changes);
  }
};

}  // namespace cantle::deploy
