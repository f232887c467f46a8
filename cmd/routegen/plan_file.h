// Plan files (routegen(1), PLAN FILES).
//
// A file is never executed. It names the inputs of a plan; routegen computes the plan again and proceeds only if the
// result equals the file. Whitespace and the order of object members do not matter.
#pragma once

#include <memory>

#include "lib/control/route/goals.h"

namespace cantle::routegen {

constexpr size_t kPlanBytesMax = size_t{64} << 20;

// A plan with the inputs it was computed from.
struct Proposal {
  std::shared_ptr<const model::Metadata> map;
  route::PlanOptions options;
  route::TablePlan plan;
};

struct PlanHeader {
  std::string table, table_uuid, base_txnid, input_hash, checksum;
  uint64_t base_txnseq = 0;
  route::PlanOptions options;
};

std::string plan_text(const Proposal& proposal, bool one_line);
// invalid: empty, truncated, edited, not a plan, or from another version.
base::Result<PlanHeader> parse_plan(std::string_view text);
// conflict: the table or the servers have changed since the plan was made.
base::Status check_current(const PlanHeader& header, const Proposal& recomputed);

std::string_view state_name(const route::Server& server);

}  // namespace cantle::routegen
