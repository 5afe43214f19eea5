#!/bin/bash
# The worker of cases.py that uses the tool. That file describes its arguments.
set -euo pipefail
queue=${PEERQ_TEST_QUEUE:-jobs}
place=(--dir "$3")
if [ "$2" = client ]; then place=(--insecure --server "$3"); fi

# Only `serve` has --max-disk. The other commands run out of space if the largest file cannot grow.
if [ "$2" = host ] && [ "$4" != 0 ]; then
  largest=$(stat -c %s "$3"/*/data.mdb | sort -n | tail -n 1)
  ulimit -f $((largest / 1024 + 128))
fi

peerq() { "$PEERQ_TEST_TOOL" "${place[@]}" "$@"; }

# Takes the receipt and the JSON of a job.
run_until_cancelled() {
  local id='"id":"([^"]*)"'
  [[ $2 =~ $id ]]
  peerq cancel "$queue" "${BASH_REMATCH[1]}" --running
  while peerq extend "$queue" "$1" --for 1m &>/dev/null; do sleep 1; done
}

consume_jobs() {
  local job fields='"receipt":"([^"]*)".*"body":"([^"]*)"'
  while true; do
    job=$(peerq receive "$queue" --keep --json --wait 1h)
    [[ $job =~ $fields ]]
    echo "job ${BASH_REMATCH[2]}"
    if [ "${BASH_REMATCH[2]}" = bad ]; then
      peerq fail "$queue" "${BASH_REMATCH[1]}" --reason broken
    elif [ "${BASH_REMATCH[2]}" = invalid ]; then
      peerq reject "$queue" "${BASH_REMATCH[1]}" --reason broken
    elif [ "${BASH_REMATCH[2]}" = later ]; then
      peerq release "$queue" "${BASH_REMATCH[1]}" --delay 1h
    elif [ "${BASH_REMATCH[2]}" = early ]; then
      peerq nack "$queue" "${BASH_REMATCH[1]}" --reason broken --delay 1h
    elif [ "${BASH_REMATCH[2]}" = endless ]; then
      run_until_cancelled "${BASH_REMATCH[1]}" "$job"
    else
      peerq delete "$queue" "${BASH_REMATCH[1]}"
    fi
  done
}

# A pipeline stops when its reader ends.
stop_during_job() {
  exec 3<&0
  peerq receive "$queue" --follow | {
    read -r body
    echo "job $body"
    read -r <&3
  }
}

publish_pages() {
  peerq topic create pages
  peerq topic subscribe pages jobs
  for mode in keep_first keep_last; do
    peerq queue create $mode --deduplication-mode $mode
    peerq topic subscribe pages $mode --subject edit.
  done
  for event in edit.1 edit.2 view.3; do
    peerq publish pages $event --subject $event --deduplication-id page
  done
}

echo ready
case $1 in
  consume) consume_jobs ;;
  follow) peerq receive "$queue" --follow | sed -u 's/^/job /' ;;
  stop) stop_during_job ;;
  send) seq 2000 | peerq send "$queue" ;;
  publish) publish_pages ;;
  idle) peerq send "$queue" good && consume_jobs ;;
esac
