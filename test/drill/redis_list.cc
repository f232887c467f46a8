#include "test/drill/redis_list.h"

#include "cmd/respgate/server/executor.h"
#include "cmd/respgate/sweep/sweeper.h"
#include "lib/client/await.h"
#include "lib/redis/keys.h"
#include "test/drill/runner.h"
#include "test/support/redis_trees.h"

namespace cantle::drill {

bool is_redis_record(std::string_view key) {
  return key.starts_with(kRedisList) || key.starts_with(respgate::kReservedPrefix);
}

std::vector<WriteId> redis_write_ids(std::string_view value) { return test::element_numbers(value); }

std::vector<WriteId> read_redis_list(const std::map<std::string, std::string>& records, bool torn) {
  if (!records.contains(kRedisList) && !torn) return {};
  auto tree = records.contains(kRedisList) ? test::follow_redis_tree(records, kRedisList) : test::RedisTree{{}, false};
  if (!tree.intact && !torn) return {};
  count("checked: pages of Redis lists", tree.intact ? tree.keys.size() : 0);
  tree.keys.insert(kRedisList);
  std::vector<WriteId> ids;
  for (const auto& [key, value] : records)
    if (!tree.intact || tree.keys.contains(key))
      for (const auto id : redis_write_ids(value))
        if (tree.intact || std::ranges::count(ids, id) == 0) ids.push_back(id);
  return ids;
}

struct RedisList::Gateway {
  Gateway(io::Loop& loop, const gateway::Discovery& discovery, const std::string& token)
      : session(loop, discovery, token), sweeper(loop, discovery, {kRedisTable, 5s, 2s}) {
    sweeper.offer(token);
  }

  void run(const respgate::Args& args, base::Duration timeout,
           const std::function<void(const respgate::Reply&)>& done) {
    run_on(executor, kRedisTable, args, timeout, done);
  }

  void run_on(respgate::Executor& runner, const std::string& name, const respgate::Args& args, base::Duration timeout,
              const std::function<void(const respgate::Reply&)>& done) {
    const auto unit = std::make_shared<respgate::Unit>();
    unit->steps.push_back({respgate::find_command(args.front()), args});
    const respgate::Table table(session, name, timeout);
    table.verify([=, &runner](const base::Status& verified) {
      if (!verified) return done(respgate::Reply::null());
      runner.submit(table, {unit.get()}, [=] { done(unit->finished ? unit->reply : respgate::Reply::null()); });
    });
  }

  gateway::Session session;
  respgate::Sweeper sweeper;
  respgate::Executor executor, cold;
};

RedisList::RedisList(io::Loop& loop, const gateway::Discovery& discovery, const std::string& token)
    : gateway_(std::make_unique<Gateway>(loop, discovery, token)) {
  count("checked: pages of Redis lists", 0);
}

RedisList::~RedisList() = default;

respgate::Reply RedisList::run_cold(const std::string& table, const std::vector<std::string>& command) {
  gateway_->cold.resources.page_cache.clear();
  const auto begin = [&](const auto& done) { gateway_->run_on(gateway_->cold, table, command, 30s, done); };
  const auto reply = client::await<respgate::Reply>(gateway_->session.client().loop(), 120s, begin);
  if (!reply) throw Violation(command.front() + " outlasts its deadline");
  return *reply;
}

void RedisList::append(WriteId last, base::Duration timeout, const client::Done<bool>& done) {
  constexpr int64_t kPaddingElements = 20;
  const respgate::Args push{"rpush", kRedisList, test::numbered_element(last - 1, 100),
                            test::numbered_element(last, 100)};
  gateway_->run(push, timeout, [=, this](const respgate::Reply& reply) {
    if (reply.text.starts_with("OUTCOMEUNKNOWN")) return done(base::fail(base::Code::outcome_unknown, reply.text));
    done(reply.number > 0);
    if (reply.number == 0 || (reply.number > kPaddingElements && reply.number % 16 != 0)) return;
    respgate::Args next{"copy", kRedisList, kRedisList + "-copy", "replace"};
    if (reply.number <= kPaddingElements) {
      next = {"lpush", kRedisList};
      next.insert(next.end(), kPaddingElements, std::string(900, '.'));
    }
    gateway_->run(next, timeout, [](const respgate::Reply&) {});
  });
}

}  // namespace cantle::drill
