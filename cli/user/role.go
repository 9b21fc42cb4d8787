package user

import (
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const roleHelp = `A role is viewer, deployer, operator or admin. All but admin can be limited to
the objects that match every part of a scope; * matches any characters:

  deployer,stack=shop
  deployer,stack=preview-*
  viewer,label=team=payments
  operator,name=db-*,label=env=test

A name with a slash selects the images under that path, in any registry:

  deployer,name=acme/shop

The role network-user lets a deployer connect services to a shared network:

  network-user,name=proxy`

// NewRole returns the role command.
func NewRole(env *command.Env) *cobra.Command {
	return command.Group("role", "Manage the roles of users",
		newGrantCommand(env, "grant", "Grant roles to a user", func(r *accesspb.UpdateUserRequest, g *clusterpb.Grant) {
			r.AddGrants = append(r.AddGrants, g)
		}),
		newRoleInspectCommand(env),
		newRoleListCommand(env),
		newGrantCommand(env, "revoke", "Revoke roles from a user", func(r *accesspb.UpdateUserRequest, g *clusterpb.Grant) {
			r.RemoveGrants = append(r.RemoveGrants, g)
		}),
	)
}

func newGrantCommand(env *command.Env, verb, short string, add func(*accesspb.UpdateUserRequest, *clusterpb.Grant)) *cobra.Command {
	return &cobra.Command{
		Use:   verb + " USER ROLE [ROLE...]",
		Short: short,
		Long:  short + ".\n\n" + roleHelp,
		Args:  command.MinArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			request := &accesspb.UpdateUserRequest{Name: args[0]}
			for _, arg := range args[1:] {
				g, err := access.ParseGrant(arg)
				if err != nil {
					return err
				}
				add(request, g)
			}
			return forEach(env, func(ctx context.Context, users userClient, _ string) error {
				response, err := users.UpdateUser(ctx, request)
				for _, warning := range response.GetWarnings() {
					env.Warn(warning)
				}
				return err
			})(cmd, args[:1])
		},
	}
}

// connectNothing is a Connect function that connects to nothing. Roles are built in, so listing and
// inspecting them needs no cluster.
func connectNothing() (struct{}, error) { return struct{}{}, nil }

func newRoleListCommand(env *command.Env) *cobra.Command {
	return noun.List[struct{}, clusterpb.Role]{
		Connect: connectNothing,
		Table: func() render.Table {
			return render.Table{{Field: "Name", Header: "NAME"}, {Field: "Description", Header: "DESCRIPTION"}}
		},
		Find: func(context.Context, struct{}, []string, filter.Values) ([]clusterpb.Role, error) {
			return access.AllRoles(), nil
		},
		Rows: noun.Each(func(r clusterpb.Role) render.Row {
			return render.Row{"Name": access.RoleName(r), "Description": human.Role(r)}
		}),
	}.Command(env, &cobra.Command{
		Use:     "ls [OPTIONS]",
		Aliases: []string{"list"},
		Short:   "List the roles",
		Args:    command.NoArgs,
	})
}

func newRoleInspectCommand(env *command.Env) *cobra.Command {
	return noun.Inspect[struct{}, clusterpb.Role]{
		Connect: connectNothing,
		Get: func(_ context.Context, _ struct{}, name string) (clusterpb.Role, error) {
			return access.ParseRole(name)
		},
		Shape: func(r clusterpb.Role) any {
			return map[string]any{"Name": access.RoleName(r), "Description": human.Role(r), "Permissions": access.Verbs(r), "OnlyUnscoped": access.UnscopedVerbs(r)}
		},
		Pretty: func(w io.Writer, r clusterpb.Role, _ time.Time) {
			line, verbs := render.Fields(w), access.Verbs(r)
			line("Name", access.RoleName(r))
			for _, kind := range slices.Sorted(maps.Keys(verbs)) {
				line(kind, strings.Join(verbs[kind], " "))
			}
			line("Only unscoped", strings.Join(permissions(access.UnscopedVerbs(r)), ", "))
		},
	}.Command(env, &cobra.Command{
		Use:   "inspect [OPTIONS] ROLE [ROLE...]",
		Short: "Show the permissions of roles",
		Args:  command.MinArgs(1),
	})
}

// permissions returns verbs by object kind as a sorted list of "VERB KIND".
func permissions(verbs map[string][]string) (all []string) {
	for kind, list := range verbs {
		for _, verb := range list {
			all = append(all, verb+" "+kind)
		}
	}
	slices.Sort(all)
	return all
}
