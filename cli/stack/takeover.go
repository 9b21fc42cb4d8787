package stack

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/compose"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// warnOfReinterpretedEnv warns about variables whose values will change. This can happen when muster takes over a stack
// from Docker's CLI. The values change only because muster parses an env file, whereas "docker stack deploy" takes the
// file's lines literally.
func warnOfReinterpretedEnv(ctx context.Context, env *command.Env, name string, loaded *compose.Stack) {
	if len(loaded.LiteralEnv) == 0 {
		return
	}
	declared := make(map[string]*clusterpb.ServiceSpec)
	for _, s := range loaded.Objects.GetServices() {
		declared[s.GetSpec().GetName()] = s.GetSpec()
	}
	r, _ := getStack(ctx, env, name) // the stack may be new; the deploy reports other errors
	for _, view := range r.GetServices() {
		live := view.GetService().GetSpec()
		next := pod.Main(declared[live.GetName()].GetTask()).GetEnv()
		var changed []string
		for _, entry := range pod.Main(live.GetTask()).GetEnv() {
			key, _, _ := strings.Cut(entry, "=")
			differs := func(other string) bool { return other != entry && strings.HasPrefix(other, key+"=") }
			if loaded.LiteralEnv[entry] && slices.ContainsFunc(next, differs) {
				changed = append(changed, key)
			}
		}
		if len(changed) > 0 {
			slices.Sort(changed)
			env.Warn(fmt.Sprintf(`service %s: the values of these variables change: %s; "docker stack deploy" reads an env_file literally, `+
				`but muster parses quotes, "$" and comments as "docker compose" does; set "format: raw" to keep the values`,
				live.GetName(), strings.Join(changed, ", ")))
		}
	}
}
