# Functions for the hosts that restore iptables rules from a file at boot. $planner is the text of iptables.awk. A
# family is 4 or 6. ingress/internal/hostfw/saved.go looks for the same files.

# plan MODE FAMILY filters rules through the planner.
plan() { awk -v mode="$1" -v family="$2" "${planner:?}"; }

# tool FAMILY prints the name of the family's program.
tool() { if [ "$1" = 4 ]; then echo iptables; else echo ip6tables; fi; }

# saved_file FAMILY prints the file of iptables-persistent or iptables-services, if there is one.
saved_file() {
  for candidate in "/etc/iptables/rules.v$1" "/etc/sysconfig/$(tool "$1")"; do
    if [ -f "$candidate" ] && command -v "$(tool "$1")-restore" >/dev/null; then
      readlink -f "$candidate"
      return
    fi
  done
}

saved_rules() { cat "$(saved_file "$1")" 2>/dev/null || true; }
running_rules() { "$(tool "$1")-save" 2>/dev/null || true; }
native_rules() { nft --stateless list ruleset 2>/dev/null | sed '/^table [a-z6]* muster/,/^}/d'; }

has_saved_firewall() { [ -n "$(saved_rules 4 | plan closed 4; saved_rules 6 | plan closed 6)" ]; }

# overrides_ufw succeeds if a saved rule rejects traffic in INPUT itself. ufw appends its chains after such a rule.
overrides_ufw() { running_rules 4 | grep -Eq '^-A INPUT -j (REJECT|DROP)' && has_saved_firewall; }

# other_firewall prints the kind of a firewall that has no front end such as ufw, if there is one.
other_firewall() {
  if has_saved_firewall; then
    echo iptables
    return
  elif { running_rules 4 | plan closed 4; running_rules 6 | plan closed 6; } | grep -q INPUT; then
    kind='unsaved iptables'
  elif native_rules | sed -n '/ hook input /,/^.}/p' | grep -Eq 'policy drop|^\s*(counter )?(log .*)?(drop|reject)'; then
    kind=nftables
  else
    return 0
  fi
  if { running_rules 4; running_rules 6; native_rules; } | grep -qw 7946; then
    kind=prepared
  fi
  echo "$kind"
}

# open_iptables RULES adds rules to the saved files and to the kernel. It only inserts rules, and never reloads or saves
# a table: the running rules include those of Docker, fail2ban and muster, and may be all that admits this login.
open_iptables() {
  RESTRICTED=$(for v in 4 6; do saved_rules $v | plan restricted $v; running_rules $v | plan restricted $v; done | sort -nu | tr '\n' ' ')
  export RULES="$1" RESTRICTED
  families=4
  [ ! -e /proc/sys/net/ipv6 ] || families='4 6'
  for v in $families; do
    file=$(saved_file "$v")
    [ -n "$file" ] || continue
    cp -p "$file" "$file.muster"
    plan file "$v" <"$file" >"$file.muster"
    if ! cmp -s "$file" "$file.muster" && ! "$(tool "$v")-restore" --test <"$file.muster"; then
      rm -f "$(saved_file 4).muster" "$file.muster"
      echo "$file cannot be loaded: correct it"
      return 1
    fi
  done
  for v in $families; do
    file=$(saved_file "$v")
    if [ -n "$file" ]; then
      sync "$file.muster"
      mv "$file.muster" "$file"
    fi
    commands=$(running_rules "$v" | plan commands "$v")
    [ -z "$commands" ] || echo "$commands" | "$(tool "$v")-restore" --wait 10 --noflush
  done
  for port in $RESTRICTED; do
    case $RULES in *"--dport $port "*) echo "restricted=$port" ;; esac
  done
}
