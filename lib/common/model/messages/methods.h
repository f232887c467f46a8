// Every RPC method, with its request, reply, daemons, roles, auditing, admission and traits (method.h).
//
//   rpc::serve(server, kRpc.storage_purge, [](const PurgeRequest& request, const auto& reply) { ... });
//   TRY_ASSIGN(const StorageUsage usage, rpc::ask(tool, server, kRpc.storage_purge, {.accept_loss = true}, timeout));
//
// Authorization, auditing, overload control, lanes and the slow-request log all follow these rows. A method for readers
// or writers must keep the rule in access/rules.h. The message types are only named here, so that including this header
// stays cheap.
#pragma once

#include "lib/common/model/messages/method.h"

namespace cantle::model {

using access::kAnyone, access::kAnyReader, access::kOperator, access::kReader, access::kServer, access::kWriter;

// Only Method members: all_methods() reads it as an array.
// clang-format off
struct Methods {
  // Records. A server forwards a client's request under its own identity, after it has authorized the client.
  Method<struct GetRequest, struct GetReply> get{
      "get", kOnPartd, kReader | kServer, Audit::no, Admit::get, {.via = Via::read, .slow_log = true}};
  Method<struct ScanRequest, struct ScanReply> scan{
      "scan", kOnPartd, kReader | kServer, Audit::no, Admit::scan, {.via = Via::bulk, .slow_log = true}};
  Method<struct ScanKeepRequest> scan_keep{"scan.keep", kOnPartd, kReader, Audit::no, Admit::always};
  // Watches have limits of their own.
  Method<struct WatchRequest, struct WatchReply> watch{"watch", kOnPartd, kReader | kServer, Audit::no, Admit::always};
  Method<struct PutRequest, struct WriteReply> put{
      "put", kOnPartd, kWriter | kServer, Audit::no, Admit::write, {.via = Via::forward, .slow_log = true}};
  Method<struct DeleteRequest, struct WriteReply> del{
      "delete", kOnPartd, kWriter | kServer, Audit::no, Admit::write, {.via = Via::forward, .slow_log = true}};
  Method<struct BatchRequest, struct WriteReply> batch{
      "batch", kOnPartd, kWriter | kServer, Audit::no, Admit::batch, {.via = Via::forward, .slow_log = true}};
  Method<struct CasRequest, struct WriteReply> cas{
      "cas", kOnPartd, kWriter | kServer, Audit::no, Admit::write, {.via = Via::forward, .slow_log = true}};
  Method<struct AppendRequest, struct WriteReply> append{
      "append", kOnPartd, kWriter | kServer, Audit::no, Admit::write, {.via = Via::forward, .slow_log = true}};
  Method<struct IncrRequest, struct WriteReply> incr{
      "incr", kOnPartd, kWriter | kServer, Audit::no, Admit::write, {.via = Via::forward, .slow_log = true}};
  Method<struct UpdateRequest, struct WriteReply> update{
      "update", kOnPartd, kWriter | kServer, Audit::no, Admit::write, {.via = Via::forward, .slow_log = true}};
  Method<struct UpdateRequest, struct WriteReply> touch{
      "touch", kOnPartd, kWriter | kServer, Audit::no, Admit::write, {.via = Via::forward, .slow_log = true}};

  // A suffix makes a server that does not know the feature refuse the request. It is handled like the plain method.
  Method<struct PutRequest, struct WriteReply> put_ttl{
      "put.ttl", kOnPartd, kWriter | kServer, Audit::no, Admit::write, {.via = Via::forward}};
  Method<struct BatchRequest, struct WriteReply> batch_ttl{
      "batch.ttl", kOnPartd, kWriter | kServer, Audit::no, Admit::batch, {.via = Via::forward}};
  Method<struct CasRequest, struct WriteReply> cas_ttl{
      "cas.ttl", kOnPartd, kWriter | kServer, Audit::no, Admit::write, {.via = Via::forward}};
  Method<struct AppendRequest, struct WriteReply> append_ttl{
      "append.ttl", kOnPartd, kWriter | kServer, Audit::no, Admit::write, {.via = Via::forward}};
  Method<struct IncrRequest, struct WriteReply> incr_ttl{
      "incr.ttl", kOnPartd, kWriter | kServer, Audit::no, Admit::write, {.via = Via::forward}};
  Method<struct BatchRequest, struct WriteReply> batch_fenced{
      "batch.fenced", kOnPartd, kWriter, Audit::no, Admit::batch, {.via = Via::forward}};

  // Transactions. Checks and gets need only the reader role, on their own tables.
  Method<struct TxnRequest, struct TxnReply> txn{"txn", kOnPartd, kWriter | kServer, Audit::no, Admit::txn};
  Method<struct TxnRequest, struct TxnReply> txn_add{
      "txn.add", kOnPartd, kWriter | kServer, Audit::no, Admit::txn_piece};
  Method<struct TxnGetRequest, struct TxnGetReply> txn_get{
      "txn.get", kOnPartd, kReader | kServer, Audit::no, Admit::get};
  Method<struct TxnPartRequest, struct TxnPartReply> txn_prepare{
      "txn.prepare", kOnPartd, kServer, Audit::no, Admit::always};
  Method<struct TxnPartRequest, struct TxnPartReply> txn_resolve{
      "txn.resolve", kOnPartd, kServer, Audit::no, Admit::always};
  Method<struct TxnPartRequest, struct TxnPartReply> txn_read{"txn.read", kOnPartd, kServer, Audit::no, Admit::always};
  Method<struct TxnPartRequest, struct TxnPartReply> txn_status{
      "txn.status", kOnPartd, kServer, Audit::no, Admit::always};
  Method<OwnEncoding> txn_full{"txn.full", kOnPartd, kServer, Audit::no, Admit::always, {.notification = true}};
  Method<struct TxnDrainRequest, struct TxnDrainReply> txn_drain{
      "txn.drain", kOnPartd, kOperator | kServer, Audit::no, Admit::always};

  // Marks, fences and jobs. The handlers check the tables of callers that are not operators.
  Method<struct MarkRequest, struct Mark> mark{"mark", kOnPartd, kAnyReader | kOperator, Audit::no, Admit::always};
  Method<struct MarkRequest, struct Mark> fence{"fence", kOnPartd, kOperator, Audit::yes, Admit::always};
  // A cancel must not overtake the step that begins the pause.
  Method<struct MarkStepRequest, struct Mark> mark_step{
      "mark.step", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::small}};
  Method<NoFields, struct FencedTables> fence_list{
      "fence.list", kOnPartd, kOperator | kServer, Audit::no, Admit::always};
  Method<struct Job> job_report{"job.report", kOnPartd | kAtStartup, kAnyReader | kOperator, Audit::no, Admit::always};

  // Discovery.
  Method<struct RouteRequest, struct RouteReply> route{
      "route", kOnPartd, kReader | kOperator | kServer, Audit::no, Admit::always};
  Method<struct TableAccessRequest, struct TableAccess> table_access{
      "table.access", kOnPartd, kReader | kOperator | kServer, Audit::no, Admit::always};
  Method<struct ServersRequest, struct ServersReply> servers{
      "servers", kOnPartd, kAnyReader | kOperator | kServer, Audit::no, Admit::always};
  Method<NoFields, struct TablesReply> tables{
      "tables", kOnPartd, kAnyReader | kOperator | kServer, Audit::no, Admit::always};
  Method<struct GatewayReport> gateway_report{
      "gateway.report", kOnPartd, kAnyReader | kOperator | kServer, Audit::no, Admit::always};
  // A gateway has no token of its own.
  Method<NoFields> gateway_ready{"gateway.ready", kOnPartd, kAnyone, Audit::no, Admit::always};

  // Creating and dropping tables.
  Method<struct TableFindRequest, struct TableFindReply> table_find{
      "table.find", kOnPartd, kReader | kOperator | kServer, Audit::no, Admit::always};
  Method<struct TableCreateRequest> table_create{"table.create", kOnPartd, kOperator, Audit::yes, Admit::always};
  Method<struct TableDropRequest> table_drop{"table.drop", kOnPartd, kOperator, Audit::yes, Admit::always};

  // Status and administration.
  Method<struct StatusRequest, OwnEncoding> status{
      "status", kOnPartd | kOnMdserver | kOnReplpush, kOperator | kServer, Audit::no, Admit::always};
  Method<NoFields, OwnEncoding> access_status{
      "access.status", kOnPartd | kOnMdserver | kOnReplpush | kAtStartup, kOperator | kServer, Audit::no,
      Admit::always};
  Method<NoFields, struct LoadReply> partition_load{
      "partition.load", kOnPartd | kAtStartup, kOperator | kServer, Audit::no, Admit::always};
  Method<NoFields, struct ProcessesReply> processes{
      "processes", kOnPartd, kOperator | kServer, Audit::no, Admit::always};
  Method<struct LinkCheck, struct LinkCheckReply> link_check{
      "link.check", kOnPartd, kOperator | kServer, Audit::no, Admit::always};
  Method<struct HashRequest, struct HashReply> hash{
      "hash", kOnPartd, kReader | kOperator | kServer, Audit::no, Admit::always};
  Method<struct SampleRequest, struct SampleReply> sample{
      "sample", kOnPartd, kOperator | kServer, Audit::no, Admit::always};
  Method<struct QuorumReportRequest, struct QuorumReportReply> quorum_report{
      "quorum.report", kOnPartd, kOperator | kServer, Audit::no, Admit::always};
  Method<struct DrainRequest, struct DrainReply> drain{"drain", kOnPartd, kOperator, Audit::yes, Admit::always};
  Method<struct RepairCheck, struct RepairCheckReply> repair_check{
      "repair.check", kOnPartd, kOperator | kServer, Audit::yes, Admit::always};
  Method<NoFields, struct StorageUsage> storage_usage{
      "storage.usage", kOnPartd, kOperator | kServer, Audit::no, Admit::always};
  Method<struct PurgeRequest, struct StorageUsage> storage_purge{
      "storage.purge", kOnPartd, kOperator, Audit::yes, Admit::always};
  Method<NoFields, struct StorageUsage> storage_compact{
      "storage.compact", kOnPartd, kOperator, Audit::yes, Admit::always};
  Method<struct TrashListRequest, struct TrashListReply> trash_list{
      "trash.list", kOnPartd, kOperator, Audit::no, Admit::always};
  Method<struct TrashReadRequest, struct TrashReadReply> trash_read{
      "trash.read", kOnPartd, kReader, Audit::no, Admit::always};

  // Between partition servers.
  Method<struct HealthProbe, struct HealthReply> health{
      "health", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::control}};
  Method<struct LinkDelay> link_delay{
      "link.delay", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::control, .notification = true}};
  Method<NoFields, struct ActivityReply> activity{"activity", kOnPartd, kServer, Audit::no, Admit::always};
  Method<struct TableSizeRequest, struct TableSizeReply> table_size{
      "table.size", kOnPartd, kServer, Audit::no, Admit::always};
  Method<struct HorizonSync, struct HorizonSyncReply> horizon_sync{
      "horizon.sync", kOnPartd, kServer, Audit::no, Admit::always};
  Method<struct RepairRead, struct RepairReadReply> repair_read{
      "repair.read", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::bulk, .transfer = true}};
  Method<struct MapChanged> map_changed{
      "map.changed", kOnPartd | kOnReplpush, kServer, Audit::no, Admit::always, {.notification = true}};

  // Push replication.
  Method<struct PushWrite, struct PushWriteReply> push_write{
      "push.write", kOnPartd, kServer, Audit::no, Admit::always, {.transfer = true}};
  Method<struct PushRead, struct PushReadReply> push_read{
      "push.read", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::read, .transfer = true}};
  Method<struct PushReadBatch, struct PushReadBatchReply> push_reads{
      "push.reads", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::read, .transfer = true}};
  Method<struct PushScan, struct PushScanReply> push_scan{
      "push.scan", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::bulk, .transfer = true}};
  Method<struct Beacon> beacon{
      "beacon", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::control, .notification = true}};
  Method<struct Epochs, struct EpochsReply> epochs{"epochs", kOnPartd, kServer, Audit::no, Admit::always};
  Method<struct BulkBegin, struct BulkBeginReply> bulk_begin{"bulk.begin", kOnPartd, kServer, Audit::no, Admit::always};
  Method<struct BulkBlock, struct BulkBlockReply> bulk_block{"bulk.block", kOnPartd, kServer, Audit::no, Admit::move};
  Method<struct BulkEnd, struct BulkEndReply> bulk_end{"bulk.end", kOnPartd, kServer, Audit::no, Admit::always};
  Method<struct Digest, struct DigestReply> digest{"digest", kOnPartd, kServer, Audit::no, Admit::always};
  Method<struct DropRequest, struct DropReply> drop{"drop", kOnPartd, kServer, Audit::yes, Admit::always};
  Method<struct MoverViewRequest, struct MoverView> mover_view{
      "mover.view", kOnPartd, kServer, Audit::no, Admit::always};

  // Quorum replication.
  Method<struct QuorumBeacon, struct QuorumBeaconReply> quorum_beacon{
      "quorum.beacon", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::control}};
  Method<struct QuorumSuspect, struct QuorumSuspectReply> quorum_suspect{
      "quorum.suspect", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::control}};
  Method<struct QuorumRelease> quorum_release{
      "quorum.release", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::control, .notification = true}};
  Method<struct QuorumOutside> quorum_outside{
      "quorum.outside", kOnPartd, kServer, Audit::no, Admit::always, {.notification = true}};
  Method<struct QuorumRetain> quorum_retain{
      "quorum.retain", kOnPartd, kServer, Audit::no, Admit::always, {.notification = true}};
  Method<struct QuorumSnapshot, struct QuorumSnapshotPart> quorum_snapshot{
      "quorum.snapshot", kOnPartd, kServer, Audit::no, Admit::move, {.via = Via::bulk, .transfer = true}};
  Method<struct QuorumBlocks, struct QuorumBlocksReply> quorum_blocks{
      "quorum.blocks", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::bulk, .transfer = true}};
  Method<struct QuorumLend, struct QuorumLendReply> quorum_lend{
      "quorum.lend", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::bulk, .transfer = true}};
  Method<struct PipeOpen, struct PipeOpenReply> pipe_open{
      "pipe.open", kOnPartd, kServer, Audit::no, Admit::always, {.transfer = true}};
  Method<struct PipeCut, struct PipeOpenReply> pipe_cut{
      "pipe.cut", kOnPartd, kServer, Audit::no, Admit::always, {.transfer = true}};
  Method<struct PipeRelay, struct PipeRelayReply> pipe_relay{
      "pipe.relay", kOnPartd, kServer, Audit::no, Admit::move, {.via = Via::bulk, .transfer = true}};
  Method<struct PipeBlock> pipe_block{
      "pipe.block", kOnPartd, kServer, Audit::no, Admit::always, {.notification = true}};
  Method<struct PipePart> pipe_part{"pipe.part", kOnPartd, kServer, Audit::no, Admit::always, {.notification = true}};
  Method<struct PipeCommit> pipe_commit{
      "pipe.commit", kOnPartd, kServer, Audit::no, Admit::always, {.notification = true}};
  Method<struct PipeAck> pipe_ack{"pipe.ack", kOnPartd, kServer, Audit::no, Admit::always, {.notification = true}};
  // Each entry is small.
  Method<OwnEncoding> pipe_batch{
      "pipe.batch", kOnPartd, kServer, Audit::no, Admit::always, {.via = Via::small, .notification = true}};

  // mdserver.
  Method<struct MdGet, struct MdGetReply> md_get{
      "md.get", kOnMdserver, kReader | kOperator | kServer, Audit::no, Admit::always, {.slow_log = true}};
  Method<struct MdFetch, struct MdFetchReply> md_fetch{
      "md.fetch", kOnMdserver, kReader | kOperator | kServer, Audit::no, Admit::always};
  Method<struct MdFind, struct MdFindReply> md_find{
      "md.find", kOnMdserver, kReader | kOperator | kServer, Audit::no, Admit::always, {.slow_log = true}};
  Method<struct MdChange, struct MdChangeReply> md_change{
      "md.change", kOnMdserver, kOperator | kServer, Audit::yes, Admit::always, {.slow_log = true}};
  Method<struct MdOutcome, struct MdOutcomeReply> md_outcome{
      "md.outcome", kOnMdserver, kOperator | kServer, Audit::no, Admit::always};
  Method<struct MdDiscover, struct MdDiscoverReply> md_discover{
      "md.discover", kOnMdserver, kOperator | kServer, Audit::no, Admit::always};
  Method<struct MdJoin, struct MdMembersReply> md_join{"md.join", kOnMdserver, kOperator, Audit::yes, Admit::always};
  Method<struct MdLeave, struct MdMembersReply> md_leave{"md.leave", kOnMdserver, kOperator, Audit::yes, Admit::always};
  Method<struct MdRestore, struct MdStoreReply> md_restore{
      "md.restore", kOnMdserver, kOperator, Audit::yes, Admit::always};
  Method<struct MdStore, struct MdStoreReply> md_store{
      "md.store", kOnMdserver, kServer, Audit::no, Admit::always, {.slow_log = true}};
  Method<struct MdAbort> md_abort{"md.abort", kOnMdserver, kServer, Audit::no, Admit::always, {.notification = true}};

  // replpush.
  Method<struct PushListRequest, struct PushList> list{
      "list", kOnReplpush, kOperator | kServer, Audit::no, Admit::always};
  Method<struct PushAsk, struct PushAsked> wake{
      "wake", kOnReplpush, kOperator | kServer, Audit::no, Admit::always, {.notification = true}};
  Method<struct PushAsk, struct PushAsked> hold{"hold", kOnReplpush, kOperator, Audit::yes, Admit::always};
  Method<struct PushAsk, struct PushAsked> release{"release", kOnReplpush, kOperator, Audit::yes, Admit::always};
  Method<struct PushAsk, struct PushAsked> requeue{"requeue", kOnReplpush, kOperator, Audit::yes, Admit::always};
};
// clang-format on
inline constexpr Methods kRpc{};

}  // namespace cantle::model

namespace cantle {
using model::kRpc;
}
