// Service: replpush itself: a mover between the data directory, the own partd and the targets.
//
//   Service service(host, config);
//   service.start([&] { life.ready(); }, [&](base::Error e) { life.fail(e); });
//
// It waits for the partd's first start before it does anything, pauses while the partd does not answer, and opens
// everything anew when another life of it answers.
//
// Threads: the loop's. Ownership: destroy it before the loop.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "cmd/replpush/links.h"
#include "cmd/replpush/source.h"
#include "lib/common/io/task.h"
#include "lib/common/io/timer.h"
#include "cmd/replpush/logic/mover.h"
#include "lib/common/rpc/server.h"
#include "lib/common/wire/map_delta.h"

namespace cantle::replpush {

struct Config {
  model::ServerId id;  // none: the one that the data directory names
  std::string data_dir, index_dir;
  std::string partd;  // address; empty: looked up
  std::string coord, cluster, token;
  size_t batch_bytes_max = model::kBlockMax;  // a batch must fit in a journal segment of the target
};

class Service {
 public:
  Service(host::Host& host, Config config);
  ~Service();
  Service(const Service&) = delete;
  Service& operator=(const Service&) = delete;

  void start(std::function<void()> ready, std::function<void(base::Error)> failed);
  void add_methods(rpc::Server& server);
  void stop(std::function<void()> done);  // positions are durable then

  std::string status_line() const;
  bool check_threads() { return source_.check_threads(); }
  bool all_done() const { return attached_ && mover_.all_done(); }
  const mv::Mover& mover() const { return mover_; }
  std::string trouble() const;  // why nothing moves at all; empty: it does

 private:
  // service.cc
  void attach_soon();
  base::Status attach();
  void refresh_view();
  void view_answered(base::Result<std::string_view> answer);
  base::Status take_view(std::string_view bytes);
  io::Task<> attach_and_show(mv::View view);
  void lost(const base::Error& error);
  void report_long_wait();
  void show(mv::View view);
  void moved();
  void look_at_logs();
  void show_live();
  void tick();

  // service_perform.cc
  void feed(mv::Input input);
  void feed_now(mv::Input input);  // sets its time first
  void perform(mv::LoadMark& e);
  void perform(mv::RecordMark& e);
  void perform(mv::ForgetMark& e);
  void perform(mv::Measure& e);
  void perform(mv::RefreshView& e);
  void perform(mv::ReadLog& e);
  void perform(mv::OpenSnapshot& e);
  void perform(mv::ReadSnapshot& e);
  void perform(mv::SendBegin& e);
  void perform(mv::SendBlock& e);
  void perform(mv::SendDigest& e);
  void perform(mv::SendEnd& e);
  void perform(mv::ReadProof& e);
  void perform(mv::AskProof& e);
  void perform(mv::Drop& e);
  void perform(mv::Note& e);
  void request_repair(const model::PartitionId& partition, const std::string& from, int pages);
  io::Task<model::DigestReply> digest(model::ServerId to, model::Digest message, bool consecutive);

  // service_rpc.cc
  std::string status() const;
  base::Result<std::string> list(std::string_view params) const;
  base::Result<std::string> asked(mv::Verb verb, std::string_view params);

  io::Loop& loop_;
  Config config_;
  mv::Mover mover_;
  Source source_;
  PartdLink partd_;
  TargetLinks targets_;
  io::Timer tick_, view_timer_, attach_timer_, look_timer_;
  std::function<void()> ready_;
  std::function<void(base::Error)> failed_;
  base::Instant started_;

  bool opened_ = false;    // identity and positions
  bool attached_ = false;  // journal, index and page of attached_to_
  bool attaching_ = false;
  model::Incarnation attached_to_;
  std::string waits_for_, reported_wait_;
  store::Identity identity_;
  model::ClusterUuid cluster_;

  bool asking_view_ = false, ask_view_again_ = false;
  int view_failures_ = 0;
  std::map<std::string, wire::MetadataFile> maps_;  // as shown last
  model::ServerNumber number_;
  std::shared_ptr<const HeldLogs> held_ = std::make_shared<const HeldLogs>();
  uint64_t view_serial_ = 0;
  base::Instant next_view_at_;  // no view is requested earlier
  uint64_t live_streams_ = 0;   // Counters::streams when all live marks were last shown

  bool looking_ = false, look_again_ = false;
  std::set<model::PartitionId> to_measure_;
  uint64_t measure_ = 0;
  base::Instant looked_at_, live_at_, all_live_at_, release_at_;
  std::deque<mv::Input> inputs_;
  bool stepping_ = false;
  io::Tasks tasks_;
};

}  // namespace cantle::replpush
