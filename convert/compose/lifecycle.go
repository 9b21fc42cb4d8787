package compose

import (
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// readLifecycleHook reads the post_start or pre_stop key of a container. The specification has these keys only for
// services, so jobs and sidecars have them in the extension.
func readLifecycleHook(p *project, container value, key string) *clusterpb.Hook {
	h := &clusterpb.Hook{}
	for _, v := range slices.Concat(container.Get(key).Items(), container.Get(extension, key).Items()) {
		h.Commands = append(h.Commands, &clusterpb.HookCommand{
			Command:    readWords(v.Get("command")),
			User:       v.Get("user").Text(),
			Dir:        v.Get("working_dir").Text(),
			Env:        slices.Sorted(slices.Values(readVariables(p, v).Values())),
			Privileged: get(v.Get("privileged"), flags.Bool),
		})
	}
	return orNil(h)
}

func exportLifecycleHooks(c *clusterpb.ContainerSpec) mapping {
	command := func(c *clusterpb.HookCommand) mapping {
		return mapping{
			"command": c.GetCommand(), "user": c.GetUser(), "working_dir": c.GetDir(), "privileged": c.GetPrivileged(),
			"environment": map[string]string(types.NewMapping(c.GetEnv())),
		}
	}
	return mapping{"post_start": each(c.GetPostStart().GetCommands(), command), "pre_stop": each(c.GetPreStop().GetCommands(), command)}
}
