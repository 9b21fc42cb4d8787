# Plans muster's additions to the filter table. The input has the format of iptables-save. The variable mode selects
# the output:
#   closed      the built-in chains that reject traffic by default
#   restricted  the ports, out of 80 and 443, that the administrator admits only under conditions
#   file        the input with the missing rules
#   commands    the missing rules, for iptables-restore --noflush
# $RULES has the desired rules, one per line, for the chains MUSTER-INPUT and MUSTER-FORWARD. $RESTRICTED lists the
# ports to omit. family is 4 or 6.

function target(rule) { return match(rule, / -[jg] [^ ]+/) ? substr(rule, RSTART + 4, RLENGTH - 4) : "" }

# Reports whether a rule applies to new connections from every client, to every port.
function is_general(rule) {
  sub(/^-[AI] [^ ]+/, "", rule)
  gsub(/ -m (tcp|udp|multiport|state|conntrack)| -p (tcp|udp)| --syn| --tcp-flags FIN,SYN,RST,ACK SYN/, "", rule)
  gsub(/ --(ct)?state [A-Z,]*NEW[A-Z,]*/, "", rule)
  return rule ~ /^ -[jg] /
}

# Returns the position of the first rule that rejects the remaining traffic of a chain, or 0. Oracle's images end with
# such a rule, and users often append more rules after it. A rule for some devices counts unless all_devices is set.
function closing(chain, depth, all_devices,    i, rule, to) {
  for (i = 1; i <= count[chain] && depth < 16; i++) {
    rule = rules[chain, i]
    to = target(rule)
    if (chain == "INPUT" && !all_devices) sub(/( !)? -i [^ ]+/, "", rule)
    if (to == "RETURN" && depth > 0) return 0 # the chain is a rate limit or a list of exceptions
    if (is_general(rule) && (to == "DROP" || to == "REJECT" || closing(to, depth + 1))) return i
  }
  return 0
}

# The daemon handles the policy that Docker sets.
function is_closed(chain) { return closing(chain, 0) || policy[chain] == "DROP" && !(chain == "FORWARD" && "DOCKER-USER" in policy) }

function restricts(chain, port, depth,    i, last, rule, to, names_port) {
  last = closing(chain, depth, 1)
  for (i = 1; i <= (last ? last : count[chain]) && depth < 16; i++) {
    rule = rules[chain, i]
    to = target(rule)
    if (to ~ /^(f2b-|MUSTER-|LOG$)/) continue
    names_port = sub(" --dports? ([0-9:]+,)*" port "(,[0-9:]+)* ", " ", rule)
    if (names_port ? to != "ACCEPT" || !is_general(rule) : restricts(to, port, depth + 1)) return 1
  }
  return 0
}

function is_wanted(rule, own,    word) {
  split(rule, word, " ")
  if (word[3] == "-s" && (word[4] ~ /:/) != (family == 6)) return 0
  if (word[3] == "-p" && index(" " ENVIRON["RESTRICTED"] " ", " " word[8] " ")) return 0
  return word[2] == own && !(rule in present)
}

# Adds muster's chain for a built-in chain. The jump follows the administrator's own rules, such as a block list.
function plan(chain,    own, wanted, n, i, missing, at) {
  own = "MUSTER-" chain
  n = split(ENVIRON["RULES"], wanted, "\n")
  for (i = 1; i <= n; i++) if (is_wanted(wanted[i], own)) missing = missing wanted[i] "\n"
  if (!is_closed(chain) || missing == "" && !count[own]) return
  if (!(own in policy)) {
    before[body] = ":" own " - [0:0]\n" before[body]
    commands = commands "-N " own "\n"
  }
  if (!(("-A " chain " -j " own) in present)) {
    at = closing(chain, 0)
    if (!at) at = count[chain] + 1
    while (target(rules[chain, at - 1]) == "LOG") at--
    i = at > count[chain] ? commit : line_of[chain, at]
    before[i] = before[i] "-A " chain " -j " own "\n"
    commands = commands "-I " chain " " at " -j " own "\n"
  }
  before[commit] = before[commit] missing
  commands = commands missing
}

{
  lines[NR] = $0
  sub(/^\[[0-9]+:[0-9]+\]/, "")
  gsub(/ -m comment --comment ("([^"\\]|\\.)*"|[^ ]+)/, "")
  $1 = $1
}
/^\*/ { in_filter = $1 == "*filter" }
!in_filter || /^([*#]|$)/ { next }
/^:/ { policy[substr($1, 2)] = $2; next }
!body { body = NR }
$1 == "-P" || $1 == "-N" { policy[$2] = $3 }
$1 == "-A" || $1 == "-I" { rules[$2, ++count[$2]] = $0; line_of[$2, count[$2]] = NR; present[$0] = 1 }
$1 == "COMMIT" { commit = NR }

END {
  if (mode == "closed") {
    if (is_closed("INPUT")) print "INPUT"
    if (is_closed("FORWARD")) print "FORWARD"
  } else if (mode == "restricted") {
    if (restricts("INPUT", 80, 0)) print 80
    if (restricts("INPUT", 443, 0)) print 443
  } else {
    plan("INPUT")
    plan("FORWARD")
    if (mode == "file") for (n = 1; n <= NR; n++) printf "%s%s\n", before[n], lines[n]
    else if (commands != "") printf "*filter\n%sCOMMIT\n", commands
  }
}
