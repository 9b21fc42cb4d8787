#!/bin/sh
# Runs runc with the placeholders of its input replaced. The first line of the file "values" is a delimiter. A
# placeholder is a line number between two delimiters. The values are escaped for JSON, and never evaluated.
set -eu
dir=${0%/*}

fill() {
  LC_ALL=C awk '
    NR == FNR { line[NR] = $0; next }
    { n = split($0, part, line[1]); for (i = 1; i <= n; i++) printf "%s", (i % 2 ? part[i] : line[part[i]]) }
  ' "$dir/values" "$1" >"$2"
}

flag=
for arg; do
  case $flag in
  --bundle)
    fill "$arg/config.json" "$dir/config.json"
    ln -sf "$dir/config.json" "$arg/config.json"
    ;;
  --process)
    # Pass an unlinked file, because nothing could remove it after the exec below.
    fill "$arg" "$dir/process.$$"
    exec 9<"$dir/process.$$"
    rm "$dir/process.$$"
    ln -sf /proc/self/fd/9 "$arg"
    ;;
  esac
  flag=$arg
done
runtime=
[ ! -f "$dir/runtime" ] || IFS= read -r runtime <"$dir/runtime"
exec "${runtime:-runc}" "$@"
