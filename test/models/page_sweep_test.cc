// respgate's staged writes and its sweeper, on one tree. See lib/design/redis.md.
//
// The head is at one of two keys and has two inner pages, which refer to leaves. A writer stages a leaf and commits it.
// Other clients delete or rename the key, or move leaves between the inner pages. The key can expire and reappear, and
// a restore can bring back the first state, record by record. The writer and the sweepers can fail at every step.
//
// In every state, a head has its owner and all its leaves, and two undisturbed sweeps would leave no garbage. If the
// head is gone, they do so without a put, as on a full server.
#include <gtest/gtest.h>

#include <array>
#include <cstdlib>
#include <utility>

#include "test/models/explore.h"

namespace cantle::models::page_sweep {
namespace {

enum class SweepRule : uint8_t {
  none,
  owner_before_staging,
  commit_checks_owner,
  commit_checks_head,
  creation_rewrites_owner,
  retries_use_new_ids,
  rename_rewrites_owner,
  list_before_fence,
  fence,
  head_after_fence,
  walk_checks_tags,
  owner_delete_checks_owner,
  owner_delete_checks_head,
  page_delete_checks_owner,
  delete_expired_head,
  closed_table_refuses_fence,
  sweep_ownerless_pages,
  dead_trees_need_no_put,
  sweep_pageless_owners,
};

constexpr const char* kMissingRecord = "a head lacks a page or its owner";
constexpr const char* kLeakedRecord = "garbage survives the sweeper";

// Sets of leaves are bit masks. Versions never repeat, so an actor has a flag for each record that it read, which a
// write to that record sets.
struct SweepState {
  enum class Write : uint8_t { idle, create, read_owner, stage, commit };
  enum class Sweep : uint8_t { idle, read_owner, fence, read_head, left, right, delete_owner, delete_pages };
  struct Stager {
    Write at{};
    uint8_t leaf = 0, kept = 0;
    bool creates = false, head_changed = false, owner_changed = false;
  };
  struct Collector {
    Sweep at{};
    uint8_t unmarked = 0, key = 0;  // key 0: no owner
    bool fenced = false, owner_changed = false, inner_changed = false, saw_absent = false;
  };

  uint8_t head = 0, owner = 0;  // a key, or 0 if absent
  std::array<uint8_t, 2> inner{};
  uint8_t stored = 0, next_leaf = 2;
  bool unborn = false, expired = false, closed = false, restorable = false;
  Stager writer;
  std::array<Collector, 2> sweepers;

  uint8_t visible() const { return expired ? 0 : head; }
  uint8_t reachable() const { return inner[0] | inner[1]; }
  void write_owner(uint8_t key) {
    owner = key;
    writer.owner_changed = writer.at >= Write::stage;
    for (auto& c : sweepers) c.owner_changed = c.at >= Sweep::fence && c.key != 0;
  }
  void write_head(uint8_t key, std::array<uint8_t, 2> leaves) {
    // A deleted head leaves its inner pages as they are.
    for (auto& c : sweepers) c.inner_changed |= leaves != inner && (c.at == Sweep::left || c.at == Sweep::right);
    head = key, inner = leaves, expired = false;
    writer.head_changed = writer.at != Write::idle;
  }
};

struct SweepModel {
  using Write = SweepState::Write;
  using Sweep = SweepState::Sweep;

  bool has(SweepRule rule) const { return rule != disabled; }

  void operator()(const SweepState& s, Explorer<SweepState>::Out& out) const {
    if (!s.closed && s.visible() != 0 && (s.owner == 0 || (s.reachable() & ~s.stored) != 0))
      return out.violation("a client reads the key", kMissingRecord);
    if (!s.closed && leaks(s)) return out.violation("a sweeper runs alone", kLeakedRecord);
    const auto act = [&](const auto& step) {
      auto next = s;
      if (const char* name = step(next)) out.go(next, name);
    };
    act([&](auto& n) { return write(n); });
    act([&](auto& n) { return abort_write(n); });
    for (size_t i = 0; i < sweepers; ++i) {
      act([&](auto& n) { return sweep(n, n.sweepers[i]); });
      act([&](auto& n) { return n.sweepers[i] = {}, "sweeper fails"; });
      if (s.sweepers[i].at == Sweep::delete_owner && !s.sweepers[i].fenced)
        act([&](auto& n) { return n.sweepers[i].at = Sweep::fence, "the key is too busy to check"; });
    }
    for (int choice = 0; choice < 6; ++choice)
      act([&](auto& n) { return n.closed ? fill(n, choice) : disturb(n, choice); });
  }

  bool leaks(SweepState s) const {
    s.sweepers = {};
    for (int pass = 0; pass < 2; ++pass) {
      do {
        if (s.visible() == 0 && s.sweepers[0].at == Sweep::fence) return true;
        sweep(s, s.sweepers[0]);
      } while (s.sweepers[0].at != Sweep::idle);
    }
    return s.visible() == 0 ? s.stored != 0 || s.owner != 0 : (s.stored & ~s.reachable()) != 0;
  }

  const char* abort_write(SweepState& s) const {
    if (!has(SweepRule::retries_use_new_ids) && s.writer.at != Write::idle) s.next_leaf = s.writer.leaf;
    s.writer = {};
    return "write aborts";
  }

  const char* write(SweepState& s) const {
    auto& w = s.writer;
    if (s.closed) return nullptr;
    switch (w.at) {
      case Write::idle:
        if (s.next_leaf > last_leaf || (!s.unborn && s.visible() == 0)) return nullptr;
        w = {s.unborn ? Write::create : Write::read_owner, s.next_leaf, s.inner[1], s.unborn};
        s.unborn = false;
        s.next_leaf = static_cast<uint8_t>(2 * s.next_leaf);
        if (!has(SweepRule::owner_before_staging)) s.stored |= w.leaf;
        return "write begins";
      case Write::create:
        s.write_owner(1);
        w.at = Write::read_owner;
        return "create owner";
      case Write::read_owner:
        if (s.owner == 0) return nullptr;
        w.at = has(SweepRule::owner_before_staging) ? Write::stage : Write::commit;
        return "note owner";
      case Write::stage:
        s.stored |= w.leaf;
        w.at = Write::commit;
        return "stage leaf";
      case Write::commit: break;
    }
    if (w.owner_changed && has(SweepRule::commit_checks_owner)) return nullptr;
    if (!w.creates && (w.head_changed || s.expired) && has(SweepRule::commit_checks_head)) return nullptr;
    s.write_head(s.owner != 0 ? s.owner : 1, {w.leaf, w.kept});
    if (w.creates && has(SweepRule::creation_rewrites_owner)) s.write_owner(1);
    w = {};
    return "commit";
  }

  const char* disturb(SweepState& s, int choice) const {
    if (choice == 0 && s.restorable) {
      s.write_head(0, {});
      s.write_owner(0);
      s.stored = 0, s.closed = true, s.restorable = false;
      return "restore begins";
    }
    if (choice == 1 && s.head != 0) return (s.expired = !s.expired) ? "key expires" : "key reappears";
    if (s.visible() == 0 || choice < 2) return nullptr;
    if (choice == 2) return s.write_head(0, s.inner), "DEL";
    if (choice == 4) {
      s.stored &= static_cast<uint8_t>(~s.reachable());
      s.write_head(0, {});
      return s.write_owner(0), "DEL frees the tree";
    }
    if (choice == 3) return s.write_head(s.head, {s.inner[1], s.inner[0]}), "leaves move";
    s.write_head(s.head == 1 ? 2 : 1, s.inner);
    if (has(SweepRule::rename_rewrites_owner)) s.write_owner(s.head);
    return "RENAME";
  }

  static const char* fill(SweepState& s, int choice) {
    if (choice == 0 && s.head == 0) return s.write_head(1, {1, 0}), "restore head";
    if (choice == 1 && s.owner == 0) return s.write_owner(1), "restore owner";
    if (choice == 2 && s.stored == 0) return s.stored = 1, "restore leaf";
    if (choice != 3 || s.head == 0 || s.owner == 0 || s.stored == 0) return nullptr;
    s.closed = false;
    return "table opens";
  }

  const char* sweep(SweepState& s, SweepState::Collector& c) const {
    const auto restart = [&] { return c = {Sweep::read_owner, c.unmarked}, "check fails"; };
    switch (c.at) {
      case Sweep::idle:
        if (s.stored == 0 && (s.owner == 0 || !has(SweepRule::sweep_pageless_owners))) return nullptr;
        c = {Sweep::read_owner, s.stored};
        return "list";
      case Sweep::read_owner:
        c = {s.owner != 0 ? Sweep::read_head : Sweep::delete_pages, c.unmarked, s.owner};
        if (s.owner == 0 && !has(SweepRule::sweep_ownerless_pages)) c = {};
        return "read owner";
      case Sweep::fence:
        if (s.closed && has(SweepRule::closed_table_refuses_fence)) return nullptr;
        if (c.owner_changed) return restart();
        if (has(SweepRule::fence)) s.write_owner(s.owner);
        c = {has(SweepRule::head_after_fence) || s.visible() == 0 ? Sweep::read_head : Sweep::delete_pages, c.unmarked,
             c.key, true};
        return "touch owner";
      case Sweep::read_head:
        if (!has(SweepRule::list_before_fence)) c.unmarked = s.stored;
        // Unless the head has expired, the key may hold another value, which is not checked after a fence.
        c.saw_absent = s.expired && s.head == c.key;
        c.at = s.visible() == c.key ? Sweep::left : Sweep::delete_owner;
        if (c.at == Sweep::delete_owner && !c.fenced && !has(SweepRule::dead_trees_need_no_put)) c.at = Sweep::fence;
        return "read head";
      case Sweep::left:
      case Sweep::right: return walk(s, c);
      case Sweep::delete_owner:
        if (s.closed) return nullptr;
        if (c.owner_changed && has(SweepRule::owner_delete_checks_owner)) return restart();
        if (c.saw_absent && s.visible() == c.key) return restart();
        if (!c.fenced && s.visible() == c.key && has(SweepRule::owner_delete_checks_head)) return restart();
        // An expired head passes only a check for absence.
        if ((c.saw_absent || (!c.fenced && s.expired)) && s.head == c.key && has(SweepRule::delete_expired_head))
          s.write_head(0, s.inner);
        s.write_owner(0);
        c = {Sweep::delete_pages, c.unmarked};
        return "delete owner";
      case Sweep::delete_pages: break;
    }
    if (s.closed) return nullptr;
    if ((c.key == 0 ? s.owner != 0 : c.owner_changed) && has(SweepRule::page_delete_checks_owner)) return restart();
    s.stored &= static_cast<uint8_t>(~c.unmarked);
    c = {};
    return "delete pages";
  }

  const char* walk(const SweepState& s, SweepState::Collector& c) const {
    if (std::exchange(c.inner_changed, false) && has(SweepRule::walk_checks_tags))
      return c.at = Sweep::read_head, "wrong tag";
    c.unmarked &= static_cast<uint8_t>(~s.inner[c.at == Sweep::left ? 0 : 1]);
    c.at = c.at == Sweep::left ? Sweep::right : c.fenced ? Sweep::delete_pages : Sweep::fence;
    if (c.unmarked == 0) c = {};
    return "read inner page";
  }

  SweepRule disabled;
  size_t sweepers;
  uint8_t last_leaf;
};

// Starts with a tree that is yet to be created, and then with one that has a backup.
Found explore_sweeps(const SweepModel& model) {
  constexpr size_t kStatesMax = 50'000'000;
  SweepState empty, existing;
  empty.unborn = existing.restorable = true;
  existing.head = existing.owner = existing.stored = existing.inner[0] = 1;
  auto found = Explorer<SweepState>(model).run(empty, kStatesMax);
  if (!found.exhausted || !found.violation.empty()) return found;
  return Explorer<SweepState>(model).run(existing, kStatesMax);
}

TEST(PageSweepModel, no_page_is_lost_or_leaked) {
  const char* size = std::getenv("MODELS");
  std::vector<SweepModel> configurations{{SweepRule::none, 1, 8}};
  if (size != nullptr && std::string_view(size) == "long") configurations.push_back({SweepRule::none, 2, 2});
  for (const auto& model : configurations) {
    const auto found = explore_sweeps(model);
    EXPECT_TRUE(found.exhausted && found.violation.empty()) << text_of(found);
  }
}

TEST(PageSweepModel, every_rule_is_needed) {
  for (int number = 1; number <= static_cast<int>(SweepRule::sweep_pageless_owners); ++number) {
    const auto rule = static_cast<SweepRule>(number);
    const auto found = explore_sweeps({rule, 1, 4});
    EXPECT_EQ(found.violation, rule >= SweepRule::sweep_ownerless_pages ? kLeakedRecord : kMissingRecord)
        << "rule " << number << ": " << text_of(found);
  }
}

}  // namespace
}  // namespace cantle::models::page_sweep
