package spec

import (
	"cmp"
	"fmt"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// HookCommands returns the commands of both hooks of a container.
func HookCommands(c *clusterpb.ContainerSpec) []*clusterpb.HookCommand {
	return slices.Concat(c.GetPostStart().GetCommands(), c.GetPreStop().GetCommands())
}

func validateHook(field string, h *clusterpb.Hook) error {
	switch hasCommands := len(h.GetCommands()) > 0; {
	case hasCommands && (h.GetAction() != nil || h.GetSleep() != nil):
		return invalid("the %s hook has commands, so it cannot have an action or a time to sleep", field)
	case !hasCommands && h != nil && (h.GetAction() == nil) == (h.GetSleep() == nil):
		return invalid("the %s hook needs commands, or either an action or a time to sleep", field)
	}
	for i, c := range h.GetCommands() {
		if len(c.GetCommand()) == 0 || c.GetCommand()[0] == "" {
			return invalid("%s command %d is empty", field, i+1)
		}
		if err := cmp.Or(validateProcess(c.GetEnv(), c.GetDir()), validateProcessUser(c.GetUser())); err != nil {
			return fmt.Errorf("%s command %d: %w", field, i+1, err)
		}
	}
	return cmp.Or(validateOwnCheck(field, h.GetAction()), validateDurations(field+" ", longest, namedDuration{"sleep", h.GetSleep()}))
}
