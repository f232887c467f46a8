#include "lib/control/zkctl/command_line.h"

#include "lib/common/base/bytes.h"
#include "lib/common/base/text.h"
#include "lib/common/daemon/access/access_control.h"
#include "lib/common/daemon/help.h"

namespace cantle::zkctl {
namespace {

cli::App* add_cert_verbs(cli::App& app, setup::CertFlags& f) {
  auto* cert = app.add_subcommand("cert", "TLS certificates: ca, issue, renew, list")->require_subcommand(1);
  auto* ca = cert->add_subcommand("ca", "Create a certificate authority in ca.pem and ca.key");
  ca->footer("example: zkctl cert ca --dir certs");
  auto* issue = cert->add_subcommand("issue", "Create a certificate in NAME.pem and NAME.key");
  issue->add_option("name", f.name, "Common name, as used in the roles file")->required();
  issue->add_option("--host", f.hosts, "Host name or IP address of a server; repeatable. Omit it for a client")
      ->delimiter(',')
      ->allow_extra_args(false);
  issue->footer("example: zkctl cert issue db1 --host db1.example.com --dir certs");
  auto* renew = cert->add_subcommand("renew", "Extend certificates and keep their keys");
  auto* names = renew->add_option("name", f.names, "Certificates to renew; default: those that expire soon");
  renew->add_option("--within", f.within, "Renew the certificates that expire within this time")
      ->capture_default_str()
      ->excludes(names);
  renew->footer("example: zkctl cert renew --dir certs");
  auto* list = cert->add_subcommand("list", "List the certificates and their expiry times");
  list->footer("example: zkctl cert list --dir certs");
  for (auto* sub : {ca, issue, renew})
    sub->add_option("--valid", f.valid, "Period of validity; default: 365d, or 3650d for the CA");
  for (auto* sub : {ca, issue, renew, list})
    sub->add_option("--dir", f.directory, "Directory of the CA and its certificates")->capture_default_str();
  return cert;
}

cli::App* add_setup_verb(cli::App& app, setup::SetupFlags& f) {
  auto* sub = app.add_subcommand("setup", "Write each host's configuration, certificate and roles");
  sub->add_option("directory", f.directory, "Where to keep the files; name it again to add hosts or update them")
      ->required();
  sub->add_option("host", f.hosts, "Host name or IP address, optionally as HOST=RACK");
  sub->add_flag("--mirror", f.mirror, "Also write the credentials of a mirror to or from this cluster");
  sub->add_flag("--zookeeper", f.zookeeper, "Run ZooKeeper on the hosts; the default for a new site without --coord");
  sub->add_flag("--http", f.http, "Run the HTTP gateway on every host");
  sub->add_flag("--resp", f.resp, "Run the Redis gateway on every host");
  auto* metrics = sub->add_flag("--metrics", f.metrics, "Turn on every daemon's metrics; the default for a new site");
  sub->add_flag("--no-metrics", f.no_metrics, "Leave the metrics of a new site off")->excludes(metrics);
  sub->add_option("--name", f.names, "Add a name, such as a load balancer's, to every host's certificate; repeatable")
      ->delimiter(',')
      ->allow_extra_args(false);
  sub->add_option("--backup", f.backup, "Host that runs the daily backup and the archiver");
  auto* application = sub->add_option("--app", f.app, "Write the certificate and token of this application");
  sub->add_option("--reader", f.reads, "Tables it may read, comma-separated")->join(',')->needs(application);
  sub->add_option("--writer", f.writes, "Tables it may read and write")->join(',')->needs(application);
  sub->add_option("--revoke", f.revoke, "Delete this application's roles, tokens and certificate");
  sub->add_option("--rotate", f.rotate, "Give this application a new token; its earlier ones stay valid");
  sub->add_option("--finish-rotation", f.finish_rotation, "Revoke all but this application's newest token");
  sub->add_option("--config-dir", f.config_dir, "Where the hosts will keep their files; default: /etc/cantle");
  sub->add_option("--user", f.user, "User that runs the servers; default: cantle");
  sub->add_option("--servers", f.servers, "Partition servers on each named host, or on all")
      ->check(cli::Range(size_t{1}, setup::kHostServersMax));
  sub->add_option("--gateways", f.gateways, "Gateways of each kind on those hosts")
      ->check(cli::Range(size_t{1}, setup::kHostGatewaysMax));
  sub->add_option("--disks", f.disks, "Mount points of their data disks, comma-separated")->join(',');
  sub->add_option("--memory-mib", f.memory_mib, "Memory that each host's partition servers share; 0: as in cantle.conf")
      ->check(cli::Range(0, 1 << 24));
  auto* replace = sub->add_option("--replace", f.replace, "Host, running or lost, whose place the new host takes");
  sub->add_option("--remove", f.remove, "Host to take out of the cluster")->excludes(replace);
  sub->add_option("--replace-disk", f.replace_disk, "Mount point of the named host whose disk was lost");
  sub->add_flag("--undo", f.undo, "Undo the last change that has not been deployed");
  daemon::group_options(*sub, "Host options", "--config-dir --user --servers --gateways --disks --memory-mib");
  daemon::group_options(*sub, "Options for changing hosts", "--replace --remove --replace-disk --undo");
  daemon::group_options(*sub, "Application options", "--app --reader --writer --revoke --rotate --finish-rotation");
  sub->footer(
      "example: zkctl setup site db1 db2 db3 --resp --name kv.example --backup db1\n"
      "example: zkctl setup site --app shop --writer orders");
  return sub;
}

cli::App* add_deploy_verb(cli::App& app, deploy::DeployFlags& f) {
  auto* sub = app.add_subcommand("deploy", "Apply a setup directory to its hosts over ssh");
  sub->add_option("directory", f.directory, "Directory written by zkctl setup")->required();
  sub->add_option("--package", f.package, "Debian package of cantle to install or upgrade to");
  sub->add_flag("--dry-run", f.dry_run, "Check the hosts and print the steps; exit with status 2 if there are any");
  sub->add_flag("--allow-downtime", f.allow_downtime, "Restart a host even if tables are unavailable without it");
  sub->add_flag("--plaintext-zookeeper", f.plaintext_zookeeper,
                "Allow a ZooKeeper that does not use TLS; exposes its password");
  sub->add_option("--skip", f.skip, "Leave out these unreachable hosts, comma-separated")->join(',');
  sub->add_flag("--force", f.force, "Overwrite changes from another copy of the directory, and stop its deploy");
  sub->add_option("--reset-zookeeper", f.reset_zookeeper, "Replace this host's damaged ZooKeeper data from the others");
  sub->add_flag("--accept-loss", f.accept_loss, "Rebuild the cluster from the surviving hosts if most are lost");
  sub->add_option("--recover-from", f.recover_from, "Recreate a lost directory from this host and its peers")
      ->excludes("--dry-run", "--skip");
  sub->add_option("--ssh-option", f.ssh_options, "Option for ssh -o, such as User=admin; repeatable")
      ->allow_extra_args(false);
  sub->add_option("--timeout", f.timeout, "Time limit for each step, except moving replicas")->capture_default_str();
  daemon::group_options(*sub, "Recovery options", "--force --reset-zookeeper --accept-loss --recover-from");
  sub->footer(
      "The cluster's settings come from admin.conf in the directory.\n"
      "example: zkctl deploy site --package cantle_*.deb");
  return sub;
}

}  // namespace

void add_site_commands(cli::App& app, SharedFlags& f) {
  // These open no connection themselves, and must work while the configured certificate is missing or expired.
  for (auto* sub : {add_cert_verbs(app, f.cert), add_setup_verb(app, f.setup), add_deploy_verb(app, f.deploy)})
    sub->callback([&f] { f.global.tls.mode = "off"; });
}

std::vector<std::string> split_list(const std::string& text) {
  std::vector<std::string> words;
  for (const auto word : base::split(text, ','))
    if (const auto trimmed = base::trim_blanks(word); !trimmed.empty()) words.emplace_back(trimmed);
  return words;
}

std::string random_secret(base::Random& random) {
  std::string bytes;
  while (bytes.size() < 32) base::put_u64_be(bytes, random.u64());
  return base::to_hex(bytes);
}

}  // namespace cantle::zkctl
