# Functions for the scripts that drive the docker command.

# prints PATTERN COMMAND...: the command succeeds, and its output matches the shell
# pattern. Its lines are sorted and joined by commas first.
prints() (
  pattern=$1 && shift
  out=$("$@") || exit
  matches "$pattern" "$(echo "$out" | sort | paste -sd,)" "$*"
)

# fails TEXT COMMAND...: the command fails with a message that contains the text.
fails() (
  text=$1 && shift
  if out=$("$@" 2>&1); then
    echo "$*: succeeded, want an error with '$text'" >&2
    exit 1
  fi
  matches "*$text*" "$out" "$*"
)

# matches PATTERN OUTPUT WHAT
matches() {
  case $2 in $1) return 0 ;; esac
  echo "$3: printed '$2', want '$1'" >&2
  return 1
}

# eventually COMMAND...: the command succeeds within a minute.
eventually() (
  deadline=$(($(date +%s) + 60))
  while [ "$(date +%s)" -lt $deadline ]; do
    if "$@" 2>/dev/null; then exit 0; fi
    sleep 0.1
  done
  "$@"
)

# running SERVICE FORMAT: the tasks that should run, as muster's own client sees them.
running() { muster service ps --no-trunc --filter desired-state=running --format "$2" "$1"; }

# container SERVICE: the id of the service's container on this node.
container() { docker ps --quiet --filter "label=com.docker.swarm.service.name=$1"; }
