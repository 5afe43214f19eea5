#!/bin/sh
# Tests peerq serve --http. Usage: http.sh PEERQ STEP
# steps: renewal alone configuration refusals indented_credentials impossible_port many_groups
. "$(dirname "$0")/common.sh"

# get PATH: prints the response of the server's http:// address.
get() {
  python3 -c 'import http.client, sys
connection = http.client.HTTPConnection("127.0.0.1", int(sys.argv[1]))
connection.request("GET", sys.argv[2])
print(connection.getresponse().read().decode())' "$(sed -n 's|^listening on http://.*:||p' served)" "$1"
}

# scrape_https [CERTIFICATE]: compares the certificate of the https:// address with the metric of its expiry.
scrape_https() {
  python3 -c 'import http.client, re, ssl, sys
context = ssl.create_default_context(cafile="cluster.public.pem")
if sys.argv[2:]: context.load_cert_chain(sys.argv[2])
connection = http.client.HTTPSConnection("127.0.0.1", int(sys.argv[1]), context=context)
connection.connect()
shown = ssl.cert_time_to_seconds(connection.sock.getpeercert()["notAfter"])
connection.request("GET", "/metrics")
page = connection.getresponse().read().decode()
metric = float(re.search(r"^peerq_certificate_expiry_timestamp_seconds (.*)", page, re.M)[1])
print("the same expiry" if shown == metric else f"{metric}, not {shown}")' \
    "$(sed -n 's|^listening on https://.*:||p' served)" "$@" 2>&1
}

# The certificate of a credentials file expires while https:// uses it.
renewal() {
  "$tool" cluster credentials lasting.pem 127.0.0.1 >/dev/null
  mv lasting.public.pem cluster.public.pem
  cp lasting.pem cluster.pem
  "$tool" cluster credentials --renew cluster.pem --valid-for 4s >/dev/null
  start_server '^listening on https' data --http https://127.0.0.1:0 --insecure --require-client-cert \
    --cert-file cluster.pem --cert-key-file ./cluster.pem --client-ca-file cluster.public.pem
  sleep 5 # the interval at which the metric is updated
  soon 0 'the same expiry' scrape_https lasting.pem
  # The client's certificate is checked as before the renewal.
  expect 1 'ssl.SSL\|Connection' scrape_https
  expect 1 'ssl.SSL\|Connection' scrape_https cluster.pem
  soon 0 'TLS handshake.*did not return a certificate' cat log
  ! grep 'in its chain' log || fail 'a warning about a certificate that renews itself'
}

# The first page has only groups whose messages are delayed. The 300 after them wait for their retries.
many_groups() {
  options='--http http://127.0.0.1:0 --insecure'
  run_server --listen "shm://$work/socket" data $options
  soon 0 '^2$' count_listeners
  export PEERQ_SERVER="shm://$work/socket"
  message='{"type":"message","queue":"q","body":"job","group":'
  {
    echo '{"type":"peerq-export","version":1}'
    echo '{"type":"queue","queue":"q","options":{"type":"fifo"}}'
    seq -f "$message"'"a%g","deliver_at":"'"$(date -ud tomorrow +%FT%TZ)"'"}' 1000
    seq -f "$message"'"b%g"}' 300
    echo '{"type":"end"}'
  } | "$tool" import - >/dev/null
  "$tool" nack q --delay 1h --reason outage \
    $("$tool" --json receive q -n 300 --keep --visibility-timeout 1h | field receipt) >/dev/null
  requests() { get /metrics | sed -n 's/^peerq_requests_total //p'; }
  before=$(requests)
  [ "$("$tool" group list q | grep -c ' outage$')" = 300 ] || fail "some reasons are missing"
  calls=$(($(requests) - before))
  [ $calls -ge 2 ] && [ $calls -le 6 ] || fail "two pages took $calls calls"
  expect 0 ' group retry$' "$tool" stats q
}

indented_credentials() {
  "$tool" cluster credentials cluster.pem 127.0.0.1 >/dev/null
  (umask 077 && sed 's/^/    /' cluster.pem >indented.pem)
  start_server '^listening on https' data --http https://127.0.0.1:0 --insecure --require-client-cert \
    --cert-file indented.pem --cert-key-file indented.pem --client-ca-file indented.pem
  soon 0 'the same expiry' scrape_https cluster.pem
  expect 1 'ssl.SSL\|Connection' scrape_https
  stop TERM
  sed -i '$d' indented.pem
  expect 2 'credentials file indented.pem is incomplete' "$tool" serve data --log-level error --insecure \
    --http https://127.0.0.1:0 --cert-file indented.pem --cert-key-file indented.pem
}

alone() {
  ulimit -S -n 256
  start_server '^listening on http://127.0.0.1:[1-9]' data --http http://127.0.0.1:0 --insecure
  soon 0 '^dashboard at http://127.0.0.1:[1-9][0-9]*/ui/$' cat served
  expect 0 "^Max open files  *$(ulimit -H -n) " cat "/proc/$server/limits"
  expect 0 '/orders</QueueUrl>' get '/?Action=CreateQueue&QueueName=orders'
  stop TERM
  expect 0 ' stopped$' cat log
  expect 0 orders "$tool" --dir data queue list
}

configuration() {
  certify
  printf '%s\n' 'dir = data' 'http = http://127.0.0.1:0' 'http = https://127.0.0.1:0' 'insecure = yes' \
    'cert-file = certificate' 'cert-key-file = key' 'http-public-url = https://queues.invalid/' >conf
  start_server '^listening on https://127.0.0.1:[1-9]' --config conf
  expect 0 '>https://queues.invalid/[0-9]*/orders<' get '/?Action=CreateQueue&QueueName=orders'
  stop TERM
  ! grep 'certificate options' log || fail "https:// uses the certificate"
}

impossible_port() {
  for port in 99999 0 65535; do
    start_server '^listening on http' data --http http://127.0.0.1:0 \
      --http-public-url "http://localhost:$port"
    stop TERM
    sed -n 's/.*warning.*--http-public-url) has the port \([0-9]*\),.*/\1/p' log >>ports
  done
  expect 0 '^99999 0$' paste -sd' ' ports
}

refusals() {
  refused() {
    text=$1
    shift
    expect 2 "$text" "$tool" serve data --log-level error "$@"
  }
  expect 4 'config_insecure.*--plain-http' "$tool" serve data --log-level error --http http://0.0.0.0:0
  refused 'set --cert-file and --cert-key-file' --http https://127.0.0.1:0
  refused 'write http://host:port' --http 127.0.0.1:0
  refused '--http-public-url must be' --http http://127.0.0.1:0 --http-public-url queues
  refused 'add --http' --listen "shm://$work/a" --plain-http
  refused 'add --http' --listen "shm://$work/a" --sqs-topics
  refused '--listen is required' --http http://127.0.0.1:0 --peer "shm://$work/a"
}

"$step"
