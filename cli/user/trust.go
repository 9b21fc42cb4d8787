package user

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/api/trust"
	accesspb "github.com/muster/muster/proto/access/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/oidc"
)

func newTrustCommand(env *command.Env) *cobra.Command {
	return command.Group("trust", "Manage the CI jobs that may log in as a user",
		newTrustAddCommand(env), newTrustListCommand(env), newTrustRemoveCommand(env),
	)
}

func newTrustAddCommand(env *command.Env) *cobra.Command {
	t := &clusterpb.Trust{Claims: make(map[string]string)}
	var claims [][2]string
	cmd := &cobra.Command{
		Use:   "add [OPTIONS] USER NAME",
		Short: "Let CI jobs log in as a user with their ID tokens",
		Long: `Let CI jobs log in as a user with "muster auth login --ci". A job's ID token must come from the issuer, have the cluster's ID as its audience, and match every claim exactly.

One claim must identify your project, such as repository_id on GitHub or project_id on GitLab. A slash in a claim's name selects a member of an object.`,
		Example: `  muster user trust add shop-ci main --issuer https://gitlab.com \
    --claim project_id=4711 --claim ref_path=refs/heads/main`,
		Args: command.ExactArgs(2),
	}
	fs := cmd.Flags()
	flags.Var(fs, "issuer", "", "https URL of the issuer (required)", flags.Name, flags.Into(&t.Issuer))
	flags.Repeatable(flags.Var(fs, "claim", "", "required claim, as NAME=VALUE", flags.Pair, flags.Append(&claims)))
	caFile := flags.Kind[[]byte]{Name: "file", Parse: readCA}
	flags.Var(fs, "ca", "", "PEM CA certificates to verify the issuer with, instead of the system roots", caFile, flags.Into(&t.Ca))
	flags.Default(flags.Var(fs, "ttl", "", "lifetime of a login", flags.AtLeast(time.Minute), flags.Into(&t.Ttl)), "1h")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if t.GetIssuer() == "" {
			return command.Misusef("--issuer is required")
		}
		for _, claim := range claims {
			name, value := claim[0], claim[1]
			if _, repeated := t.GetClaims()[name]; repeated {
				return command.Misusef("--claim %.64q is repeated: add a trust for each value", name)
			}
			t.Claims[name] = value
		}
		t.Name = args[1]
		return forEach(env, func(ctx context.Context, users userClient, _ string) error {
			_, err := users.AddTrust(ctx, &accesspb.AddTrustRequest{User: args[0], Trust: t})
			return err
		})(cmd, args[1:])
	}
	return cmd
}

// readCA rejects an empty file, which would select the system roots.
func readCA(path string) ([]byte, error) {
	ca, err := command.ReadTextFile(path, oidc.MaxCA)
	if err == nil && len(ca) == 0 {
		return nil, errors.New("the file is empty")
	}
	return ca, err
}

func newTrustListCommand(env *command.Env) *cobra.Command {
	return noun.List[userClient, *clusterpb.User]{
		Connect: connect(env),
		Table: func() render.Table {
			return render.Table{
				{Field: "User", Header: "USER"},
				{Field: "Name", Header: "NAME"},
				{Field: "Issuer", Header: "ISSUER"},
				{Field: "TTL", Header: "TTL"},
				{Field: "Claims", Header: "CLAIMS"},
			}
		},
		Find: owners,
		Rows: func(all []*clusterpb.User) (rows []render.Row) {
			for _, u := range all {
				for _, t := range u.GetTrusts() {
					if warning := trust.Warning(t); warning != "" {
						env.Warn("user " + u.GetName() + ", trust " + t.GetName() + ": " + warning)
					}
					rows = append(rows, render.Row{
						"User": u.GetName(), "Name": t.GetName(), "Issuer": t.GetIssuer(), "TTL": trust.TTL(t).String(), "Claims": trust.FormatClaims(t),
					})
				}
			}
			return rows
		},
	}.Command(env, &cobra.Command{
		Use:     "ls [OPTIONS] [USER]",
		Aliases: []string{"list"},
		Short:   "List trusts (of all users, for an admin)",
		Args:    command.MaxArgs(1),
	})
}

func newTrustRemoveCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "rm USER NAME [NAME...]",
		Aliases: []string{"remove"},
		Short:   "Remove trusts and revoke their logins",
		Args:    command.MinArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return forEach(env, func(ctx context.Context, users userClient, name string) error {
				_, err := users.RemoveTrust(ctx, &accesspb.RemoveTrustRequest{User: args[0], Name: name})
				return err
			})(cmd, args[1:])
		},
	}
}
