package complete

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/contextcmd"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/proto/file"
)

var (
	services     = from(plain(command.ServiceNames))
	targets      = from(plain(command.TargetNames))
	tasks        = from(slotNames)
	nodes        = from(plain(command.NodeNames))
	nodesAndSelf = from(plain(command.NodeNamesAndSelf))
	networks     = from(plain(command.NetworkNames))
	volumes      = from(plain(command.VolumeNames))
	secrets      = from(plain(command.FileNames(file.Secret)))
	configs      = from(plain(command.FileNames(file.Config)))
	images       = from(imageNames)
	stacks       = from(stackNames)
	users        = from(userNames)
	roles        = from(roleNames)
	copyPaths    = files.or(from(suffixed(plain(command.TargetNames), ":")))
)

// placeholders has an entry for each placeholder in a usage line. See [lookup] for the keys.
var placeholders = map[string]source{
	"BACKUP": from(backupIDs), "CONFIG": configs, "CONTEXT": from(plain(contextcmd.Names)), "IMAGE": images, "JOB": from(jobNames),
	"NETWORK": networks, "NODE": nodesAndSelf, "ROLE": roles, "SECRET": secrets, "SERVICE": services, "SNAPSHOT": from(snapshotNames),
	"STACK": stacks, "STANDBY": from(standbyIDs), "TARGET": targets, "TASK": tasks, "USER": users, "VOLUME": volumes,

	"DESTINATION": files, "DIRECTORY": files, "FILE": files,

	"ADDRESS": freeText, "ARG": freeText, "COMMAND": freeText, "GROUP": freeText, "USER@HOST": freeText,

	"auth can-i KIND": from(permissionKinds), "auth can-i VERB": from(permissionVerbs),
	"backup fetch PATH": freeText, "backup files PATH": freeText,
	"backup restore COPY": from(backupIDs).or(from(snapshotNames)),
	"cp DESTINATION":      copyPaths, "cp SOURCE": copyPaths,
	"findings CODE": freeText, "findings ID": freeText, "findings SUBJECT": services.or(nodes).or(volumes).or(from(routeHosts)),
	"image NAME": images, "image PATTERN": images, "images PATTERN": images, "pull NAME": images, "push NAME": images, "tag NAME": images,
	"inspect NAME": targets.or(services).or(nodes).or(networks).or(volumes).or(secrets).or(configs).or(images), "inspect ID": freeText,
	"kill TASK": targets, "pause TASK": targets, "restart TASK": targets, "unpause TASK": targets,
	"migrate NAME":       freeText, // an object of Docker
	"network trace NAME": services,
	"node demote NODE":   nodes, "node promote NODE": nodes, "node rm NODE": nodes, "node update NODE": nodes,
	"notify NAME":           from(receiverNames),
	"route HOST":            from(routeHosts),
	"service scale SERVICE": from(suffixed(plain(command.ServiceNames), "=")),
	"stack SERVICE":         from(stackMembers),
	"swarm join HOST":       freeText,
	"swarm join-token ID":   freeText,
	"timeline NODE":         nodes,
	"user trust NAME":       freeText,
	"token ID":              from(credentialIDs),

	"system update-key KEYRING": files, "system update-key STORE": files, "system update-key VERSION": freeText,

	// These commands take the name of a new object.
	"config create CONFIG": freeText, "context create CONTEXT": freeText, "context import CONTEXT": freeText,
	"network create NETWORK": freeText, "notify add NAME": freeText, "secret create SECRET": freeText,
	"user create USER": freeText, "volume create VOLUME": freeText,
}

// Arguments makes cmd and all commands below it complete their arguments, unless they already do.
func Arguments(env *command.Env, cmd *cobra.Command) {
	if cmd.ValidArgsFunction == nil && !command.IsGroup(cmd) {
		cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
			s, given := argumentAfter(cmd, args)
			return s.offer(env, cmd, args, given, toComplete)
		}
	}
	for _, c := range cmd.Commands() {
		Arguments(env, c)
	}
}

// parameter is a positional argument in a usage line, such as "[SERVICE|TASK...]".
type parameter struct {
	// alternatives are placeholders in upper case, or literal words.
	alternatives []string
	repeats      bool
}

// leadingWord matches the start of an alternative. It finds TASK in "TASK[:CONTAINER]...".
var leadingWord = lazyregexp.New(`^[A-Za-z][A-Za-z_@-]*`)

// parameters parses a usage line. It merges "NODE [NODE...]" into one parameter.
func parameters(use string) (all []parameter) {
	for _, field := range strings.Fields(use)[1:] {
		p := parameter{repeats: strings.Contains(field, "...")}
		for alternative := range strings.SplitSeq(field, "|") {
			if word := leadingWord().FindString(strings.TrimLeft(alternative, "[")); word != "" && word != "OPTIONS" {
				p.alternatives = append(p.alternatives, word)
			}
		}
		switch last := len(all) - 1; {
		case len(p.alternatives) == 0:
		case p.repeats && last >= 0 && strings.HasSuffix(strings.Join(all[last].alternatives, "|"), strings.Join(p.alternatives, "|")):
			all[last].repeats = true
		default:
			all = append(all, p)
		}
	}
	return all
}

// argumentAfter returns the source of the next argument, and the earlier arguments of the same parameter.
func argumentAfter(cmd *cobra.Command, args []string) (s source, given []string) {
	all := parameters(cmd.Use)
	i := min(len(args), len(all)-1)
	if i < 0 || i < len(args) && !all[i].repeats {
		return freeText, nil
	}
	for _, name := range all[i].alternatives {
		found, _ := placeholder(cmd, name)
		s = s.or(found)
	}
	return s, args[i:]
}

func placeholder(cmd *cobra.Command, name string) (s source, known bool) {
	if name == strings.ToLower(name) {
		return words(name), true
	}
	return lookup(placeholders, cmd, name)
}
