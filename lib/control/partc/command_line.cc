#include "lib/control/partc/command_line.h"

#include "lib/common/daemon/cli/deferred.h"
#include "lib/common/daemon/help.h"

namespace cantle::partc {
namespace {

void add_job(cli::App* sub, JobFlags& f, const char* max_age) {
  auto* job = sub->add_option("--job", f.name, "Report progress under this name, for zkctl status and the metrics");
  f.max_age = max_age;
  sub->add_option("--max-age", f.max_age, "Age of the newest recoverable state at which the job is overdue")
      ->needs(job)
      ->capture_default_str();
}

void add_reread_within(cli::App* sub, std::string& duration) {
  sub->add_option("--reread-within", duration,
                  "Check only a share of the earlier files, each within this time; 0s: all")
      ->capture_default_str();
}

void add_archive_verb(cli::App& app, backup::ArchiveFlags& f) {
  auto* sub = app.add_subcommand("archive", "Store changes continuously, for restore --at");
  sub->add_option("dir", f.directory, "Archive directory, or rclone:REMOTE:PATH")->required();
  auto* tables = sub->add_option("table", f.tables, "Tables (default: all, including later ones)");
  sub->add_option("--interval", f.interval, "Time between restorable instants")->capture_default_str();
  sub->add_option("--backup-every", f.backup_every, "Time between the backups that a restore starts from")
      ->capture_default_str();
  sub->add_option("--keep", f.keep, "How far back a restore must remain possible, with a unit")->capture_default_str();
  add_reread_within(sub, f.reread_within);
  auto* once = sub->add_flag("--once", f.once, "Catch up, store one instant and exit");
  sub->add_flag("--list", f.list, "List the restorable periods and exit")->excludes(tables, once);
  sub->add_flag("--verify", f.verify, "Like --list, but also check all data")->excludes(tables, once);
  add_job(sub, f.job, "5m");
  add_timeout(sub, f, "60s");
  sub->footer("example: partc archive /backup/cantle --keep 14d --job archive");
}

void add_first_primary(cli::App* sub, mirror::MirrorFlags& f) {
  auto* from =
      sub->add_option("--from", f.from, "Coordination URL of the first primary, at the first start or if it changes");
  sub->add_option("--from-cluster", f.from_cluster, "Its name (default: as --cluster)")->needs(from);
  sub->add_option("--from-token-file", f.from_token_file, "Its token (default: as --token-file)")->needs(from);
  auto* ca =
      sub->add_option("--from-tls-ca", f.from_tls_ca, "Its CA certificates (default: the --tls-* flags)")->needs(from);
  auto* cert = sub->add_option("--from-tls-cert", f.from_tls_cert, "The certificate to present to it")->needs(ca);
  cert->needs(sub->add_option("--from-tls-key", f.from_tls_key, "The private key of --from-tls-cert")->needs(cert));
  daemon::group_options(*sub, "Options for the first primary",
                        "--from-cluster --from-token-file --from-tls-ca --from-tls-cert --from-tls-key");
}

void add_mirror_verbs(cli::App& app, mirror::MirrorFlags& f) {
  auto* all = app.add_subcommand("mirror", "Keep quorum tables current in a standby cluster");
  all->require_subcommand(1);
  const auto add = [&](const std::string& name, const char* says, const char* arguments) {
    auto* sub = all->add_subcommand(name, says);
    sub->callback([&f, name] { f.action = name; });
    sub->footer("example: partc mirror " + name + " " + arguments);
    if (name != "open") sub->add_option("dir", f.directory, "The mirror's directory, at the standby site")->required();
    if (name != "status") add_timeout(sub, f, "30s");
    if (name != "status" && name != "open") add_first_primary(sub, f);
    return sub;
  };
  const char* directory = "/var/lib/cantle/mirror";
  auto* run = add("run", "Copy the primary's tables to this cluster and follow their changes",
                  "/var/lib/cantle/mirror --from zk://east1:2181");
  run->add_option("table", f.tables, "Tables (default: all quorum tables, including later ones)");
  run->add_option("--interval", f.interval, "Time between instants")->capture_default_str();
  run->add_option("--replicas", f.replicas, "Replica count of new tables (default: as in the primary, if possible)")
      ->check(cli::Range(1, 9));
  run->add_flag("--once", f.once, "Catch up, apply one instant and exit");
  add_job(run, f.job, "1m");
  add("status", "Show the roles of the clusters, the lag and the promotable tables", directory);
  add("switchover", "Exchange primary and standby without losing a write",
      "/var/lib/cantle/mirror --to zk://west1:2181")
      ->add_option("--to", f.to, "Coordination URL of the new primary; makes the command safe to repeat");
  auto* failover = add("failover", "Promote the standby when the primary is failing or lost",
                       "/var/lib/cantle/mirror --accept-loss --accept-unfenced");
  failover->add_flag("--accept-loss", f.accept_loss, "Proceed even if the primary's last writes cannot be copied");
  failover->add_flag("--accept-unfenced", f.accept_unfenced, "Proceed even if the primary may go on accepting writes")
      ->needs("--accept-loss");
  add("failback", "After a failover, update the old primary and switch back to it", directory)
      ->add_flag("--no-switch", f.no_switch, "Leave the old primary as the standby");
  auto* resync = add("resync", "Overwrite the standby's copies of stopped tables with the primary's",
                     "/var/lib/cantle/mirror orders --accept-loss");
  resync->add_option("table", f.tables, "Tables")->required();
  resync->add_flag("--accept-loss", f.accept_loss, "Confirm that records which only the standby has will be deleted");
  auto* open = add("open", "Let clients write to standby tables as they are", "orders --accept-loss");
  open->add_option("table", f.tables, "Tables")->required();
  open->add_flag("--accept-loss", f.accept_loss, "Confirm that the tables may be incomplete or inconsistent");
}

void add_backup_verbs(cli::App& app, SharedFlags& f) {
  auto* save = app.add_subcommand("backup", "Back up one table or all to a directory, online");
  add_table(save, f.backup);
  save->add_option("dir", f.backup.directory, "Directory or rclone:REMOTE:PATH; later backups are incremental");
  auto* all = save->add_flag("--all", f.backup.all, "Back up every table at the same instant; give only DIR");
  save->add_option("--keep", f.backup.keep,
                   "With --all: remove backups that are not needed to go back this far, such as 30d")
      ->needs(all);
  add_job(save, f.backup.job, "26h");
  save->add_flag("--full", f.backup.full, "Store all records, independently of earlier backups");
  save->add_flag("--verify", f.backup.verify,
                 "Read all files of the backup; with only DIR, list and check its backups");
  add_reread_within(save, f.backup.reread_within);
  save->add_option("--level", f.backup.level,
                   "Push replicas that must be read (default: majority, or all if write_level is one)")
      ->type_name("TEXT:{one,majority,all}");
  save->add_flag("--progress", f.backup.progress, "Show progress even if stderr is not a terminal");
  add_timeout(save, f.backup, "60s");
  save->footer(
      "--timeout applies to the retries of each partition, and to a remote that fails or makes no progress.\n"
      "example: partc backup orders /backup/orders --verify");

  auto* restore = app.add_subcommand("restore", "Restore a backup or an archived time into new or empty tables");
  restore->add_option("dir", f.restore.directory, "Backup or archive directory, or rclone:REMOTE:PATH")->required();
  restore->add_option("--as", f.restore.table, "Table name (default: as in the backup)");
  restore->add_option("--backup", f.restore.number, "Backup number (default: the newest)")
      ->check(cli::Range(1, INT32_MAX));
  add_optional(restore, "--at", f.restore.at, "Restore the state at this time (2026-03-01T14:05:00Z, '5m ago', now)")
      ->excludes("--backup");
  const auto at_or_before = [&f](const std::string& text) {
    f.restore.at = text;
    f.restore.at_or_before = true;
  };
  restore
      ->add_option_function<std::string>("--at-or-before", at_or_before,
                                         "Restore the newest instant up to this time, however old it is")
      ->excludes("--backup", "--at");
  restore->add_option("--table", f.restore.tables, "Restore this table of an archive; may be repeated (default: all)")
      ->allow_extra_args(false);
  add_optional(restore, "--prefix", f.restore.prefix, "Restore only keys with this prefix");
  restore->add_escaped_flag({"--prefix"});
  restore->add_option("--replicas", f.restore.replicas, "Replica count (default: as in the backup)")
      ->check(cli::Range(1, 9));
  restore->add_option("--replication", f.restore.replication, "Replication mode (default: as in the backup)")
      ->check(cli::IsMember({"push", "quorum"}));
  restore->add_flag("--clear-ttl", f.restore.clear_ttl,
                    "Remove all TTLs, and so restore the records that have expired since");
  restore->add_flag("--verify", f.restore.verify, "Compare the restored table with the backup");
  restore->add_flag("--check", f.restore.check, "Only check that the backup or instant is intact; needs no cluster")
      ->excludes("--verify", "--as", "--replicas", "--replication");
  restore->add_flag("--accept-inconsistent", f.restore.accept_inconsistent,
                    "Restore a state that can hold part of a transaction, such as a standby's");
  restore->add_flag("--accept-unfenced", f.restore.accept_unfenced,
                    "Without the operator role: fill tables that stay open to other clients");
  restore->add_flag("--progress", f.restore.progress, "Show progress even if stderr is not a terminal");
  add_timeout(restore, f.restore, "60s");
  restore->footer("--timeout applies to each request.\nexample: partc restore /backup/orders --as orders_copy");
}

}  // namespace

void add_shared_flags(cli::App& app, SharedFlags& f) {
  app.add_option("--endpoints", f.endpoints, "Comma-separated partd addresses to use instead of --coord")
      ->allow_extra_args(false);
  // Global, so that cantle.conf can set it.
  app.add_option_function<uint32_t>(
         "--backup-range-mib", [&f](uint32_t mib) { f.backup.range_mib = f.archive.range_mib = mib; },
         "Write backups as key ranges of this size (default 128)")
      ->check(cli::Range(0U, backup::kRangeMibMax))
      ->group("Backup options");
}

void add_backup_commands(cli::App& app, SharedFlags& f) {
  cli::defer(app, "backup restore", [&] { add_backup_verbs(app, f); });
  cli::defer(app, "archive", [&] { add_archive_verb(app, f.archive); });
  cli::defer(app, "mirror", [&] { add_mirror_verbs(app, f.mirror); });
}

base::Status apply_endpoints(Tool& tool, const daemon::Program& app, const SharedFlags& f) {
  if (f.endpoints.empty() || app.source("--endpoints") < app.source("--coord")) return base::ok();
  return tool.use_endpoints(f.endpoints, app.count("--cluster") > 0 ? f.global.cluster : "");
}

void add_table(cli::App* sub, CommonFlags& f) { sub->add_option("table", f.table, "Table")->required(); }

void add_timeout(cli::App* sub, CommonFlags& f, const char* preset) {
  f.timeout = preset;
  sub->add_option("--timeout", f.timeout, "Time limit, including retries (250ms, 5s, 2m)")->capture_default_str();
}

cli::Option* add_optional(cli::App* sub, const char* name, std::optional<std::string>& value, const std::string& help) {
  return sub->add_option_function<std::string>(
      name, [&value](const std::string& text) { value = text; }, help);
}

}  // namespace cantle::partc
