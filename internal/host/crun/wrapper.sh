#!/bin/sh
# Written by muster. "crun exec" ignores the oomScoreAdj of its process file, so this script sets the value on itself,
# and the new process inherits it. An argument or variable cannot match the pattern, because JSON escapes its quotes.
set -eu
flag=
for arg; do
  if [ "$flag" = --process ]; then
    score=$(LC_ALL=C sed -En 's/.*"oomScoreAdj":(-?[0-9]+).*/\1/p' "$arg")
    echo "${score:-0}" >/proc/self/oom_score_adj
  fi
  flag=$arg
done
exec '@CRUN@' "$@"
