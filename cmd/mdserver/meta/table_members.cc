// Metadata servers that join and leave a table: performs what proto::MetadataMember decides.

#include "cmd/mdserver/meta/table_agent.h"

namespace cantle::meta {

using namespace proto::member;

namespace {
constexpr base::Duration kMemberTime = std::chrono::seconds(10);
constexpr size_t kMembersAtOnce = 8;
}  // namespace

void TableAgent::join(Done<model::MdMembersReply> done) { start_member(Kind::join, host_.self(), std::move(done)); }
void TableAgent::leave(const model::ServerId& server, Done<model::MdMembersReply> done) {
  start_member(Kind::leave, server, std::move(done));
}

void TableAgent::restore(std::string_view map, Done<model::MdStoreReply> done) {
  auto decoded = wire::decode_whole_map(map);
  if (!decoded) return done(base::fail(std::move(decoded).error()));
  reader_.read([this, file = std::move(*decoded), done = std::move(done)](const proto::ConfigAnswer& answer) {
    if (!answer) return done(base::fail(answer.error()));
    if (!*answer || live_ == nullptr) return done(base::fail(base::Code::no_such_table, "no such table"));
    if ((*answer)->config.metadata_hash != file.hash())
      return done(base::fail(base::Code::conflict, "this is not the current map of table " + name_));
    if (current() == nullptr) live_->supply(wire::encode_next(nullptr, file.map));
    live_->load(file.map->txnid, kLoadWithin, [done](const base::Result<wire::MetadataFile>& loaded) {
      done(loaded.transform([](const wire::MetadataFile& f) { return model::MdStoreReply{f.map->txnid}; }));
    });
  });
}

void TableAgent::start_member(Kind kind, const model::ServerId& server, Done<model::MdMembersReply> done) {
  if (members_.size() >= kMembersAtOnce)
    return done(base::fail(base::Code::overloaded, "too many membership changes in progress (limit " +
                                                       std::to_string(kMembersAtOnce) + "); retry later"));
  auto member = std::make_shared<Member>();
  member->request = {kind, server, now() + kMemberTime};
  member->done = std::move(done);
  member->machine = std::make_unique<proto::MetadataMember>(member->request);
  members_.push_back(member);
  feed_member(member, Asked{now()});
}

void TableAgent::feed_member(const std::shared_ptr<Member>& member, Input input) {
  act([this, member, input = std::move(input)] {
    for (const auto& e : member->machine->step(input)) std::visit([&](const auto& x) { perform(member, x); }, e);
  });
}

void TableAgent::perform(const std::shared_ptr<Member>& member, const Read&) {
  read_checked_config([this, member](const auto& answer) { feed_member(member, ConfigRead{now(), answer}); });
}

void TableAgent::perform(const std::shared_ptr<Member>& member, const Load& e) {
  load_map(e.txnid, [this, member](auto map) { feed_member(member, Loaded{now(), std::move(map)}); });
}

// The current file, to a server that shall have it: without operations it fetches what it lacks from here.
void TableAgent::perform(const std::shared_ptr<Member>& member, const Store& e) {
  const auto* file = current();
  if (file == nullptr || file->map->txnid != e.txnid)
    return feed_member(
        member,
        Stored{now(), e.at, e.txnid, base::fail(base::Code::conflict, "the current METADATA file has changed; retry")});
  model::MdStore request;
  request.table = name_;
  request.table_uuid = file->map->table;
  request.base_txnseq = {file->map->txnseq.value - 1};
  request.txnid = e.txnid;
  request.hash = file->hash();
  request.proposer = host_.self();
  request.incarnation = host_.incarnation();
  store_at(e.at, request, lifetime_.guard([this, member, at = e.at, txnid = e.txnid](base::Status status) {
    feed_member(member, Stored{now(), at, txnid, std::move(status)});
  }));
}

void TableAgent::perform(const std::shared_ptr<Member>& member, const Swap& e) {
  auto to = e.to;
  to.writer = writer_token();
  host_.session().set(host_.layout().config(distribution_), to_text(to), e.version,
                      lifetime_.guard([this, asked = now(), member, to](base::Result<coord::Stat> done) {
                        if (done) swapped(to, done->version, asked);
                        feed_member(member, Swapped{now(), proto::swap_result(done)});
                      }));
}

void TableAgent::perform(const std::shared_ptr<Member>& member, const Reply& e) {
  std::erase(members_, member);
  if (!e.outcome) return member->done(base::fail(e.outcome.error()));
  member->done(model::MdMembersReply{e.outcome->servers, e.outcome->txnseq});
}

}  // namespace cantle::meta
