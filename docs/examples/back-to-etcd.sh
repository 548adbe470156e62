#!/bin/bash
# Copies the table that Regatta serves through etcd's API into a data directory of etcd, by way of an empty etcd.
# Usage: bash back-to-etcd.sh REGATTA_URL EMPTY_ETCD_URL
# It revokes all leases of the table. See "Go back to etcd" in docs/etcd.md.
set -euo pipefail
regatta=${1:?the URL of the etcd port of a node is required}
etcd=${2:?the URL of an empty etcd is required}
field() { etcdctl --endpoints="$1" get --prefix --count-only --write-out=fields "" | sed -n "s/^\"$2\" : //p"; }

# Leases are not copied, so their keys would never expire.
for lease in $(etcdctl --endpoints="$regatta" lease list | tail -n +2); do
  etcdctl --endpoints="$regatta" lease revoke -- "$lease" || true
done

# The mirror copies all keys, and then keeps running.
etcdctl --endpoints="$regatta" make-mirror "$etcd" & mirror=$!
until [ "$(field "$etcd" Count)" = "$(field "$regatta" Count)" ]; do kill -0 $mirror; sleep 1; done
kill $mirror

# Continue above the table's revision, so that watches start over and lock tokens keep rising.
etcdctl --endpoints="$etcd" snapshot save back.db
etcdutl snapshot restore back.db --bump-revision="$(field "$regatta" Revision)" --mark-compacted
