package stack

import (
	"context"
	"slices"
	"strings"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/compose"
)

// checkStackName rejects the argument of a deploy if it probably means a service, as in "compose up web". A stack may
// still be named after its main service, as in "stack deploy -c traefik.yml traefik". inProject is set if the files are
// the working directory's.
func checkStackName(ctx context.Context, env *command.Env, loaded *compose.Stack, inProject bool) error {
	word := loaded.Options.Name
	var services []string
	for _, svc := range loaded.Objects.GetServices() {
		services = append(services, strings.TrimPrefix(svc.GetSpec().GetName(), word+"_"))
	}
	isService := slices.Contains(services, word)
	if !isService && !inProject {
		return nil
	}
	var project string
	if m, _ := loadProject(ctx, env, "*"); m != nil {
		project = m.ProjectName()
		isService = isService || m.Root().Get("services").Has(word) // its profile is not active
	}
	if !isService || word == project || hasServices(ctx, env, word, services...) || hasServices(ctx, env, word, word) {
		return nil
	}
	deploysOthers := slices.ContainsFunc(services, func(name string) bool { return name != word })
	original := ""
	switch {
	case inProject && deploysOthers, project != "" && hasServices(ctx, env, project, word):
		original = project
	case deploysOthers:
		original = stackWith(ctx, env, services)
	}
	if original == "" {
		return nil
	}
	return command.Misusef(`%s is a service, but the argument names the stack: a deploy covers all services, and changes only those that differ; `+
		`use "--stack %s" for the application's stack, or "--stack %[1]s" to deploy all services as the stack %[1]s`, word, original)
}

// stackWith returns a stack that has all the services, or "".
func stackWith(ctx context.Context, env *command.Env, services []string) string {
	stacks, err := connect(env)
	if err != nil {
		return "" // the deploy reports the error
	}
	all, _ := client.ListStacks(ctx, stacks)
	for _, v := range all {
		if name := v.GetStack().GetId(); int(v.GetServices()) >= len(services) && hasServices(ctx, env, name, services...) {
			return name
		}
	}
	return ""
}
