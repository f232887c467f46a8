#include "lib/control/coord/governments.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/integer.h"
#include "lib/common/base/log.h"

namespace cantle::coord {

using base::Code;
using base::ok;
using base::Result;

namespace {

using Nodes = std::vector<Result<Node>>;

// Reads the znodes in parallel. The results are in the order of `paths`.
void get_all(Session& session, const std::vector<std::string>& paths, std::function<void(const Nodes&)> then) {
  if (paths.empty()) return then({});
  const auto done = std::make_shared<decltype(then)>(std::move(then));
  const auto nodes = std::make_shared<Nodes>(paths.size());
  const auto left = std::make_shared<size_t>(paths.size());
  for (size_t i = 0; i < paths.size(); i++)
    session.get(paths[i], nullptr, [nodes, left, i, done](Result<Node> node) {
      (*nodes)[i] = std::move(node);
      if (--*left == 0) (*done)(*nodes);
    });
}

Result<std::optional<Governments::Read>> government_in(const Result<Node>& node) {
  if (!node && node.error().code == Code::not_found) return std::nullopt;
  if (!node) return base::fail(node.error());
  TRY_ASSIGN(auto government, parse_government(node->value));
  return Governments::Read{std::move(government), node->stat.version};
}

base::Error asked_again() { return {Code::cancelled, "superseded by a later request"}; }

}  // namespace

void read_governments(Session& session, const Layout& layout, const std::string& d, const PartitionRegions& wanted,
                      Done<GovernmentsRead> done) {
  std::vector<std::string> paths;
  for (const auto& [id, region] : wanted) paths.push_back(layout.government(d, region));
  get_all(session, paths, [wanted, done = std::move(done)](const Nodes& nodes) {
    GovernmentsRead found;
    auto node = nodes.begin();
    for (const auto& [id, region] : wanted) {
      auto read = government_in(*node++);
      if (!read) return done(base::fail(read.error()));
      if (*read) found[id] = std::move(**read);
    }
    done(std::move(found));
  });
}

template <class Answer>
void Governments::ask(Line<Answer>& line, const std::string& path, typename Line<Answer>::Question question) {
  const auto alive = lifetime_.token();
  auto& at = line.waiting[path];
  const auto older = std::exchange(at, std::move(question)).done;
  if (!older) line.order.push_back(path);
  ask_more(line);
  if (older && alive) older(base::fail(asked_again()));
}

template <class Answer>
void Governments::ask_more(Line<Answer>& line) {
  const auto alive = lifetime_.token();
  while (alive && line.out < line.most && !line.order.empty()) {
    auto next = line.waiting.extract(line.order.front());
    line.order.pop_front();
    auto& [wanted, done] = next.mapped();
    if (wanted && !wanted()) {
      done(base::fail(Code::cancelled, "the request is no longer needed"));
      continue;
    }
    ++line.out;
    start(next.key(), [this, alive, &line, done = std::move(done)](Result<Answer> answer) {
      if (!alive) return;
      --line.out;
      done(std::move(answer));
      if (alive) ask_more(line);
    });
  }
}

void Governments::start(const std::string& path, Done<std::optional<Read>> done) {
  session_.get(path, nullptr, [done = std::move(done)](const Result<Node>& node) { done(government_in(node)); });
}

void Governments::read(const std::string& d, model::Region region, Done<std::optional<Read>> done) {
  auto& at = reads_[layout_.government(d, region)];
  const auto older = std::exchange(at, std::move(done));
  if (!std::exchange(syncing_, true)) sync_reads();
  if (older) older(base::fail(asked_again()));
}

// What is asked for while one is under way began after it, and waits for the next.
void Governments::sync_reads() {
  auto reads = std::make_shared<decltype(reads_)>(std::exchange(reads_, {}));
  const auto path = reads->begin()->first;
  session_.sync(path, [this, alive = lifetime_.token(), reads](const Result<base::Nothing>& synced) {
    if (!alive) return;
    syncing_ = !reads_.empty();
    if (syncing_) sync_reads();
    for (auto& [of, done] : *reads) {
      if (synced)
        ask(reading_, of, {nullptr, std::move(done)});
      else
        done(base::fail(synced.error()));
      if (!alive) return;
    }
  });
}

Governments::Changes& Governments::changes(const std::string& d) {
  auto& of = changes_[d];
  if (of) return *of;
  of = std::make_unique<Changes>(session_, layout_.ring_prefix(d));
  // Whoever does not listen would keep them for ever.
  const auto own = [this, d](const std::string& path) {
    if (const auto bell = bells_.find(d); bell != bells_.end() && bell->second.rung) bell->second.own.insert(path);
  };
  of->votes.on_rung = own;
  of->governments.on_rung = own;
  return *of;
}

void Governments::swap(const std::string& d, model::Region region, int32_t version, const model::Government& to,
                       Done<int32_t> done) {
  const auto path = layout_.government(d, region);
  const Op set = OpSet{path, government_text(to), version};
  // In an election of thousands the others swap some of them, too: those are found all at once.
  const auto look = [this, path, version, set](Done<Multis::Ops> seen) {
    session_.exists(path, nullptr, [version, set, seen = std::move(seen)](Result<Stat> there) {
      if (!there) return seen(base::fail(std::move(there).error()));
      if (there->version != version) return seen(base::fail(Code::conflict, "the leader record has changed"));
      seen(Multis::Ops({set}));
    });
  };
  changes(d).governments.add(
      {{set}, ring_line(region), look, [done = std::move(done)](Result<std::vector<OpResult>> r) {
         if (r) return done(r->front().stat.version);
         auto error = std::move(r).error();
         if (error.code == Code::not_found) error.code = Code::conflict;
         done(base::fail(std::move(error)));
       }});
}

// Each server writes a node of its own, so that those who vote at the same time do not refuse each other.
void Governments::put_vote(const std::string& d, model::Region region, const model::Vote& vote,
                           Done<base::Nothing> done) {
  const auto path = layout_.vote(d, region, vote.token, vote.server);
  forgotten_.erase(path);
  give_up_waiting(path);
  if (const auto it = removing_.find(path); it != removing_.end()) {
    it->second.put_done = std::move(done);
    it->second.put = [this, d, region, vote, path] {
      put_vote(d, region, vote, std::exchange(removing_.extract(path).mapped().put_done, nullptr));
    };
    return;
  }
  if (!budget_.fits(path, session_.ephemeral_bytes(path))) return refuse_vote(std::move(done));
  budget_.add(path, session_.ephemeral_bytes(path), session_.last_confirmed());
  const Op make = OpCreate{path, vote_text(vote), CreateMode::ephemeral};
  const auto look = [this, path, make](Done<Multis::Ops> seen) {
    session_.exists(path, nullptr, [path, make, seen = std::move(seen)](Result<Stat> there) {
      if (there) return seen(Multis::Ops({OpRemove{path}, make}));
      if (there.error().code == Code::not_found) return seen(Multis::Ops({make}));
      seen(base::fail(std::move(there).error()));
    });
  };
  changes(d).votes.add(
      {{make}, ring_line(region, vote), look, [this, path, done = std::move(done)](Result<std::vector<OpResult>> r) {
         // A removal may have overtaken the vote and released its share.
         budget_.add(path, session_.ephemeral_bytes(path), session_.last_confirmed());
         done(r ? ok() : base::fail(std::move(r).error()));
       }});
}

void Governments::refuse_vote(Done<base::Nothing> done) {
  const auto now = session_.last_confirmed();
  if (budget_gate_.open(now)) base::log(base::Level::warn, "votes-delayed", {{"limit_bytes", VoteBudget::kBytesMax}});
  if (const auto old = budget_.evict(now)) {
    forgotten_.insert(*old);
    forget(*old);
  }
  refused_.push_back(std::move(done));
  if (refused_.size() > 1) return;
  // One read for all refusals, so that their callbacks come from the loop and retries do not flood ZooKeeper.
  session_.exists(layout_.root(), nullptr, [this, alive = lifetime_.token()](const Result<Stat>&) {
    if (!alive) return;
    for (const auto& each : std::exchange(refused_, {}))
      if (alive) each(base::fail(Code::overloaded, "too many votes in one ZooKeeper session; retry later"));
  });
}

void Governments::remove_vote(const std::string& d, model::Region region, const model::LogToken& token,
                              const model::ServerId& server, Done<base::Nothing> done) {
  const auto path = layout_.vote(d, region, token, server);
  const auto look = [this, path](Done<Multis::Ops> seen) {
    session_.exists(path, nullptr, [path, seen = std::move(seen)](Result<Stat> there) {
      if (there) return seen(Multis::Ops({OpRemove{path}}));
      if (there.error().code == Code::not_found) return seen(std::nullopt);
      seen(base::fail(std::move(there).error()));
    });
  };
  give_up_waiting(path);
  ++removing_[path].left;
  changes(d).removals.add(
      {{OpRemove{path}}, "", look, [this, path, done = std::move(done)](Result<std::vector<OpResult>> r) {
         if (r) budget_.remove(path);
         removed(path);
         done(r ? ok() : base::fail(std::move(r).error()));
       }});
}

void Governments::give_up_waiting(const std::string& path) {
  const auto it = removing_.find(path);
  if (it == removing_.end() || !it->second.put_done) return;
  it->second.put = nullptr;
  std::exchange(it->second.put_done, nullptr)(base::fail(asked_again()));
}

void Governments::removed(const std::string& path) {
  const auto it = removing_.find(path);
  if (--it->second.left > 0) return;
  if (const auto put = std::move(it->second.put))
    put();
  else
    removing_.erase(it);
}

void Governments::forget_vote(const std::string& d, model::Region region, const model::LogToken& token,
                              const model::ServerId& server) {
  const auto path = layout_.vote(d, region, token, server);
  give_up_waiting(path);
  forgotten_.insert(path);
  forget(path);
}

// At once, and by itself: it is before whatever vote is cast there later.
void Governments::forget(const std::string& path) {
  session_.remove(path, kAnyVersion, lifetime_.guard([this, path](const Result<base::Nothing>& gone) {
    if ((gone || gone.error().code == Code::not_found) && forgotten_.erase(path) != 0) budget_.remove(path);
  }));
}

void Governments::read_votes(const std::string& d, model::Region region, std::function<bool()> wanted,
                             Done<std::vector<model::Vote>> done) {
  ask(reading_votes_, layout_.quorums(d, region), {std::move(wanted), std::move(done)});
}

void Governments::start(const std::string& path, Done<std::vector<model::Vote>> done) {
  const auto read = lifetime_.guard([done = std::move(done)](const Nodes& nodes) {
    std::vector<model::Vote> votes;
    for (const auto& node : nodes) {
      auto vote = node ? parse_vote(node->value) : base::fail(node.error());
      // A vote may be removed between the two reads.
      if (!vote && vote.error().code != Code::not_found) return done(base::fail(vote.error()));
      if (vote) votes.push_back(std::move(*vote));
    }
    done(std::move(votes));
  });
  session_.children(path, nullptr, lifetime_.guard([this, path, read](Result<Children> names) {
    if (!names) return read(Nodes{base::fail(names.error())});
    for (auto& name : names->names) name.insert(0, path + "/");
    get_all(session_, names->names, read);
  }));
}

// --- the bell --------------------------------------------------------------------------------------

// A null callback stops listening.
void Governments::listen(const std::string& d, std::function<void(const Ring&)> rung) {
  auto& bell = bells_[d];
  bell.rung = std::move(rung);
  bell.next.reset();
  bell.own.clear();
  arm(d);
}

void Governments::forget_table(const std::string& d) {
  bells_.erase(d);
  // Idle queues are created again on demand. A busy one is freed by a later call.
  std::erase_if(changes_, [](const auto& entry) {
    const auto& queues = *entry.second;
    return queues.votes.idle() && queues.governments.idle() && queues.removals.idle();
  });
}

bool Governments::listens(const std::string& d) const {
  const auto bell = bells_.find(d);
  return bell != bells_.end() && bell->second.rung;
}

void Governments::connected() {
  for (auto& [d, bell] : bells_) {
    bell.next.reset();
    arm(d);
  }
  for (const auto& path : std::set(forgotten_)) forget(path);
}

void Governments::arm(const std::string& d) {
  const auto number = bells_[d].watch = ++last_watch_;
  if (!bells_[d].rung) return;
  auto watch = lifetime_.guard([this, d, number] {
    if (listens(d) && bells_[d].watch == number) arm(d);
  });
  session_.children(layout_.bell(d), std::move(watch), lifetime_.guard([this, d](Result<Children> rings) {
    if (!listens(d)) return;
    if (rings) return hear(d, rings->names);
    // Told or not, it may have been rung; what cannot be read now is armed again at the next connection.
    auto& bell = bells_[d];
    bell.next.reset();
    bell.rung({});
  }));
}

namespace {
std::optional<uint64_t> number_of(std::string_view ring) {
  return base::parse_integer<uint64_t>(ring.substr(std::min(ring.size(), ring.rfind('-') + 1)));
}
}  // namespace

// Rings are numbered without gaps, and swept when they are old: who finds one missing has to ask for everything, as
// does who finds too many.
void Governments::hear(const std::string& d, const std::vector<std::string>& rings) {
  auto& bell = bells_[d];
  const auto last = rings.empty() ? std::nullopt : number_of(rings.back());
  const auto from = bell.next;
  bell.next = last ? *last + 1 : rings.empty() ? from.value_or(0) : from;
  if (!from || !bell.next || *bell.next < *from || *bell.next - *from > kRingsRead) {
    bell.own.clear();
    return bell.rung({});
  }
  std::vector<std::string> paths;
  size_t came = 0;
  for (auto ring = rings.rbegin(); ring != rings.rend() && number_of(*ring) >= from; ++ring, ++came)
    if (auto path = layout_.bell(d) + "/" + *ring; bell.own.erase(path) == 0) paths.push_back(std::move(path));
  if (came < *bell.next - *from) return bell.rung({});
  if (!paths.empty()) read_rings(d, paths);
}

void Governments::read_rings(const std::string& d, const std::vector<std::string>& paths) {
  get_all(session_, paths, lifetime_.guard([this, d](const Nodes& nodes) {
    if (!listens(d)) return;
    Ring all;
    for (const auto& node : nodes) {
      const auto ring = node ? parse_ring(node->value) : base::fail(node.error());
      if (!ring || ring->any()) return bells_[d].rung({});
      all.votes.insert(all.votes.end(), ring->votes.begin(), ring->votes.end());
      all.governments.insert(all.governments.end(), ring->governments.begin(), ring->governments.end());
    }
    bells_[d].rung(all);
  }));
}

}  // namespace cantle::coord
