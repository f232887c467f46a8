#!/bin/bash
# example_config.sh DIR ADDRESS: enables every example in DIR/cantle.conf, with ADDRESS as this host's address, and
# creates the token, roles and certificates that the examples name.
set -euo pipefail
cd "$1"
umask 027
CANTLE_CONFIG=$PWD/cantle.conf zkctl --roles-file roles.conf token create servers --server >./token
openssl req -x509 -newkey ed25519 -nodes -subj /CN=ca -keyout ca.key -out ca.pem 2>/dev/null
openssl req -x509 -newkey ed25519 -nodes -subj /CN=host -CA ca.pem -CAkey ca.key -keyout host.key -out host.pem \
  -addext "subjectAltName=IP:$2" -addext basicConstraints=CA:FALSE 2>/dev/null
chmod 640 host.key roles.conf
sed -Ei -e 's/^#([a-z-]+ = )/\1/' -e "s/(10|127)\.0\.0\.[0-9]+/$2/g" cantle.conf
