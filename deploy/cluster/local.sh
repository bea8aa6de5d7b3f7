#!/bin/sh
# A cluster on one machine, to try things out: three NATS servers and three brokers, at http://127.0.0.1:7001, :7002 and :7003.
# Ctrl-C ends it. Started again, it goes on with its data, which lies in the folder lanemq-cluster (or the one that you name).
set -eu
umask 077

folder=${1:-lanemq-cluster}
lanemq=${LANEMQ:-lanemq}
nats=nats://127.0.0.1:4221,nats://127.0.0.1:4222,nats://127.0.0.1:4223

command -v nats-server >/dev/null || {
  echo "local.sh: nats-server is missing: https://github.com/nats-io/nats-server/releases, or go install github.com/nats-io/nats-server/v2@v2.15.4" >&2
  exit 1
}
mkdir -p "$folder"
test -f "$folder/token" || od -An -N24 -tx1 /dev/urandom | tr -d ' \n' >"$folder/token"
started=
trap 'trap - INT TERM EXIT; kill $started 2>/dev/null || true; wait; exit' INT TERM EXIT

for i in 1 2 3; do
  cat >"$folder/nats-$i.conf" <<CONF
server_name: n$i
listen: 127.0.0.1:422$i
jetstream { store_dir: "$folder/nats-$i", sync_interval: always }
cluster { name: lanemq, listen: 127.0.0.1:522$i, routes: [nats://127.0.0.1:5221, nats://127.0.0.1:5222, nats://127.0.0.1:5223] }
CONF
  nats-server -c "$folder/nats-$i.conf" >"$folder/nats-$i.log" 2>&1 &
  started="$started $!"
done

if ! test -f "$folder/created"; then
  # The three servers need some seconds to find each other.
  until $lanemq cluster create --cluster "$nats" --assume-sync 2>"$folder/create.log"; do
    if grep -q exists "$folder/create.log"; then break; fi
    sleep 1
  done
  touch "$folder/created"
fi

for i in 1 2 3; do
  $lanemq serve --data "$folder/broker-$i" --port 700$i --node b$i --advertise http://127.0.0.1:700$i \
    --cluster "$nats" --cluster-token-file "$folder/token" 2>"$folder/broker-$i.log" &
  started="$started $!"
done
wait
