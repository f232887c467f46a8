# Reads the programs' help.

# Prints the programs that users run. The subcommands of partc-backup and zkctl-site belong to partc and zkctl.
user_programs() { basename -a "$BATS_TEST_DIRNAME"/../../cmd/* | grep -vxE 'partc-backup|zkctl-site'; }

# full_help PROGRAM [SUBCOMMAND...]: prints the help that describes every subcommand and flag.
full_help() {
  if [ "$1" = cantle-local ]; then "$@" --help; else "$@" --help-all; fi
}

# Each prints one name per line, from the full help on stdin.
described_subcommands() { sed -n '/^Subcommands:/,/^$/p' | grep -oP '^  \K[a-z][a-z-]*'; }
described_flags() { grep -oP '^ {2,8}\K-[-,\w]+' | tr , '\n'; }
