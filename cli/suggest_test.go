package cli_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/clitest"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/helptext"
)

// suggested returns the commands that an error message suggests, without the binary's name.
func suggested(message string) []string {
	found := regexp.MustCompile(`did you mean "(.*)"\?`).FindStringSubmatch(message)
	if found == nil {
		return nil
	}
	return strings.Split(strings.ReplaceAll(found[1], "muster ", ""), `" or "`)
}

func TestGuessesNameTheCommandForTheTask(t *testing.T) {
	for want, guesses := range map[string]string{
		"backup restore":             "restore, pg:backups:restore, stack restore",
		"backup status":              "backups, pg:backups, backup list",
		"context use":                "ctx use prod, config use-context prod",
		"findings":                   "status, problems, doctor, alerts",
		"node add":                   "machine add root@a, add server, server bootstrap",
		"node ls":                    "get nodes, machines list, servers",
		"node update --availability": "cordon n1, node drain n1",
		"notify add":                 "alert add, webhooks:add",
		"rm":                         "stack destroy shop, service delete app",
		"route ls":                   "cert, domains, get ingress",
		"secret create":              "secrets set A=b",
		"service create --schedule":  "job, cron add",
		"service pause --to-zero":    "stack stop, app stop, maintenance:on",
		"service scale":              "ps:scale web=2, stack scale, scale count 3",
		"service update --env-add":   "config:set A=b, set env, stack env",
		"service update --route-add": "route add, domains:add a.org, certs add a.org",
		"stack deploy":               "up -d, deplyo, apply -f a.yaml, apps create, stack pull",
		"stack exec":                 "shell, ssh console, app exec, service exec web",
		"stack rollback":             "undo, rollout undo, releases:rollback",
		"swarm upgrade":              "upgrade, cluster upgrade",
		"stack ps":                   "get pods -A, delete pod web",
		"user create":                "users add, members:add",
		"volume snapshot rm":         "volume delete snapshot",
	} {
		for guess := range strings.SplitSeq(guesses, ", ") {
			r := clitest.Nobody().Run(t, strings.Fields(guess)...)
			inGroup := strings.TrimPrefix(want, strings.Fields(guess)[0]+" ")
			if got := suggested(r.Err); r.Status != command.ExitMisuse || !slices.Contains(got, want) && !slices.Contains(got, inGroup) {
				t.Errorf("%s: status %d, %q, want the suggestion %q", guess, r.Status, r.Err, want)
			}
		}
	}
}

func TestUnrelatedWordsGetNoSuggestion(t *testing.T) {
	for _, line := range []string{"tax2x", "mob", ":", "volume run", "task delete", "swarm rm", "auth rm", "stack foo delete"} {
		if r := clitest.Nobody().Run(t, strings.Fields(line)...); r.Status != command.ExitMisuse || suggested(r.Err) != nil {
			t.Errorf("%s: status %d, %q", line, r.Status, r.Err)
		}
	}
}

func TestTyposNeverSuggestDestructiveCommands(t *testing.T) {
	walkCommands(newRoot(), func(cmd *cobra.Command) {
		if !helptext.IsDestructive(cmd.CommandPath()) || !command.IsGroup(cmd.Parent()) {
			return
		}
		group, name := cmd.Parent(), cmd.Name()
		for _, typo := range []string{name + "s", name[:1], name[1:], name[:len(name)-1] + "x", "run", "stop", "undo", "reset"} {
			if err := group.RunE(group, []string{typo}); slices.ContainsFunc(suggested(err.Error()), helptext.IsDestructive) {
				t.Error(err)
			}
		}
	})
}

func TestSuggestedCommandsAndFlagsExist(t *testing.T) {
	root := newRoot()
	for _, task := range helptext.Tasks() {
		for _, suggestion := range task.Commands {
			path, flag, hasFlag := strings.Cut(suggestion, " --")
			cmd, _, err := root.Find(strings.Fields(path))
			if err != nil || cmd.CommandPath() != "muster "+path || hasFlag && cmd.Flags().Lookup(flag) == nil {
				t.Errorf("%q does not exist: %v", suggestion, err)
			}
		}
	}
}

func TestCommandsWithoutTargetMentionStacks(t *testing.T) {
	for _, verb := range []string{"exec", "logs", "restart"} {
		if r := clitest.Nobody().Run(t, verb); r.Status != command.ExitMisuse || !strings.Contains(r.Err, `use "muster stack `+verb+`"`) {
			t.Errorf("%s: status %d, %q", verb, r.Status, r.Err)
		}
	}
}
