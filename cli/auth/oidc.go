package auth

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/oidc"
)

func newOIDCCommand(env *command.Env) *cobra.Command {
	return command.Group("oidc", "Manage logins through an OpenID Connect provider",
		newGroupCommand(env, "grant", "Grant roles to the members of a provider group", grant),
		newInspectCommand(env),
		newGroupCommand(env, "revoke", "Revoke roles from the members of a provider group", ungrant),
		newRemoveCommand(env),
		newSetCommand(env),
	)
}

func newSetCommand(env *command.Env) *cobra.Command {
	given := new(clusterpb.OIDC)
	cmd := &cobra.Command{
		Use:   "set [OPTIONS]",
		Short: "Set the identity provider or update its settings",
		Long: `Set the identity provider or update its settings. Settings that are not specified are unchanged.

Changing the issuer, the client ID or a claim revokes all logins.`,
		Example: `  muster auth oidc set --issuer https://login.example.com --client-id muster`,
		Args:    command.NoArgs,
	}
	fs := cmd.Flags()
	flags.Var(fs, "issuer", "", "https URL of the provider", flags.Name, flags.Into(&given.Issuer))
	flags.Var(fs, "client-id", "", "ID of the public client registered with the provider for this cluster", flags.Name, flags.Into(&given.ClientId))
	flags.Var(fs, "client-secret", "", `secret of that client if the provider requires one; it is not confidential; "" for none`, flags.Text, flags.Into(&given.ClientSecret))
	flags.Var(fs, "ca", "", `PEM CA certificates to verify the provider with; "" for the system roots`, flags.Kind[[]byte]{Name: "file", Parse: readCA}, flags.Into(&given.Ca))
	flags.Repeatable(flags.Var(fs, "scope", "", "scope to request instead of email and profile", flags.Name, flags.Append(&given.Scopes)))
	flags.Default(flags.Var(fs, "username-claim", "", "claim that contains the user name", flags.Name, flags.Into(&given.UsernameClaim)), oidc.UsernameClaim(nil))
	flags.Default(flags.Var(fs, "groups-claim", "", "claim that lists the user's groups", flags.Name, flags.Into(&given.GroupsClaim)), oidc.GroupsClaim(nil))
	flags.Default(flags.Var(fs, "ttl", "", "lifetime of a login", flags.AtLeast(time.Minute), flags.Into(&given.TokenTtl)), "8h")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if proto.Size(given) == 0 && !fs.Changed("ca") && !fs.Changed("client-secret") {
			return command.Misusef(`nothing to change: see "muster auth oidc set --help" for the settings`)
		}
		return update(cmd.Context(), env, "The identity provider is set.", func(o *clusterpb.OIDC) (*clusterpb.OIDC, error) { return set(o, given, fs) })
	}
	return cmd
}

func readCA(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	return command.ReadTextFile(path, oidc.MaxCA) // oidc.Validate rejects a longer file
}

func set(o, given *clusterpb.OIDC, fs *pflag.FlagSet) (*clusterpb.OIDC, error) {
	if o == nil && (given.GetIssuer() == "" || given.GetClientId() == "") {
		return nil, command.Misusef("the cluster has no identity provider yet: --issuer and --client-id are required")
	}
	o = cmp.Or(o, new(clusterpb.OIDC))
	// Clear the fields that the flags replace. Otherwise proto.Merge would combine old and new values, or keep an old
	// value when the new value is empty.
	if fs.Changed("ca") {
		o.Ca = nil
	}
	// Also clear the secret if the issuer changes, so that the secret is never sent to another provider.
	if fs.Changed("client-secret") || fs.Changed("issuer") && given.GetIssuer() != o.GetIssuer() {
		o.ClientSecret = ""
	}
	if fs.Changed("scope") {
		o.Scopes = nil
	}
	if fs.Changed("ttl") {
		o.TokenTtl = nil
	}
	proto.Merge(o, given)
	return o, nil
}

func newRemoveCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "rm",
		Aliases: []string{"remove"},
		Short:   "Remove the provider and its groups, and revoke all logins",
		Args:    command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return update(cmd.Context(), env, "The identity provider is removed, and all logins are revoked.", func(o *clusterpb.OIDC) (*clusterpb.OIDC, error) {
				if o == nil {
					return nil, oidc.ErrNoProvider
				}
				return nil, nil
			})
		},
	}
}

func newGroupCommand(env *command.Env, verb, short string, edit func(*clusterpb.OIDC, *clusterpb.GroupGrant) error) *cobra.Command {
	return &cobra.Command{
		Use:     verb + " GROUP ROLE [ROLE...]",
		Short:   short,
		Long:    short + ", including users who are already logged in.\n\nRoles have the same syntax as in \"muster role grant\".",
		Example: "  muster auth oidc " + verb + " shop-team deployer,stack=shop",
		Args:    command.MinArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return update(cmd.Context(), env, args[0], func(o *clusterpb.OIDC) (*clusterpb.OIDC, error) {
				if o == nil {
					return nil, oidc.ErrNoProvider
				}
				for _, role := range args[1:] {
					g, err := access.ParseGrant(role)
					if err == nil {
						err = edit(o, &clusterpb.GroupGrant{Group: args[0], Grant: g})
					}
					if err != nil {
						return nil, err
					}
				}
				return o, nil
			})
		},
	}
}

func grant(o *clusterpb.OIDC, g *clusterpb.GroupGrant) error {
	if index(o, g) < 0 {
		o.Groups = append(o.Groups, g)
	}
	return nil
}

func ungrant(o *clusterpb.OIDC, g *clusterpb.GroupGrant) error {
	if index(o, g) < 0 {
		return fmt.Errorf(`group %s does not have the role %s: see "muster auth oidc inspect": %w`,
			text.Quote(g.GetGroup()), access.FormatGrant(g.GetGrant()), errdefs.ErrNotFound)
	}
	o.Groups = slices.DeleteFunc(o.GetGroups(), func(other *clusterpb.GroupGrant) bool { return proto.Equal(other, g) })
	return nil
}

func index(o *clusterpb.OIDC, g *clusterpb.GroupGrant) int {
	return slices.IndexFunc(o.GetGroups(), func(other *clusterpb.GroupGrant) bool { return proto.Equal(other, g) })
}

// update calls edit with the cluster's current provider, or with nil if there is none, and stores the result as the new
// provider. It then prints the done message.
func update(ctx context.Context, env *command.Env, done string, edit func(*clusterpb.OIDC) (*clusterpb.OIDC, error)) error {
	cluster, err := command.Client(env, controlpb.NewClusterServiceClient)()
	if err != nil {
		return err
	}
	err = client.Update(ctx,
		func() (*controlpb.GetClusterResponse, error) {
			return cluster.GetCluster(ctx, &controlpb.GetClusterRequest{})
		},
		func(r *controlpb.GetClusterResponse) (err error) {
			s := cmp.Or(r.GetCluster().GetSpec(), new(clusterpb.ClusterSpec))
			if s.Oidc, err = edit(s.GetOidc()); err != nil {
				return err
			}
			_, err = cluster.UpdateCluster(ctx, &controlpb.UpdateClusterRequest{Version: r.GetCluster().GetVersion(), Spec: s})
			return err
		})
	if err == nil {
		fmt.Fprintln(env.Out, done)
	}
	return err
}
